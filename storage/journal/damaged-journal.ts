/** Reads what is intact of a journal, for `check` and `salvage`. Only here is damage skipped, and each gap is reported. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { missingCommits } from "../../actors/thread/store-progress.ts";
import { createTopology, isNamedRow } from "../../base/coordination/topology/topology.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import {
  type JournalBatch,
  nextBatch,
  readBatch,
  SEGMENT_BYTES,
  segmentHeader,
  visitEntries,
} from "../../mailbox/journal-batch.ts";
import {
  ENTRY_DATA,
  ENTRY_DETAIL,
  ENTRY_SUBJECT,
  EntryKind,
  type EntryMemory,
  entryMemory,
  NOTHING_LIVE,
} from "../../mailbox/journal-entry.ts";
import { BatchBuilder } from "./batch-builder.ts";
import { ExtentFile, JournalLossError } from "./journal-extent.ts";
import { JOURNAL_DIRECTORY, type JournalReader, openJournalFiles } from "./journal-files.ts";
import { RUNS } from "./journal-identity.ts";
import { type JournalMesh, textOf } from "./journal-recovery.ts";
import {
  JournalCorruptError,
  readJournal,
  readMemory,
  segmentName,
  segmentNumbers,
} from "./journal-segments.ts";

/** The damage for which a start would refuse the journal; undefined if there is none. */
export function journalFault(dataDir: string): string | undefined {
  const extent = new ExtentFile(dataDir);
  // Before the segments, to which a running mesh keeps adding.
  const recorded = extent.read();
  let id: number | undefined;
  try {
    const read = readJournal(filesOf(dataDir), (memory, word) => {
      if (Frame.kind(memory.words, word) === EntryKind.RUN)
        id = JSON.parse(textOf(memory, word)).id;
    });
    extent.check(read, id, recorded);
    return undefined;
  } catch (error) {
    if (error instanceof JournalCorruptError || error instanceof JournalLossError)
      return error.fault;
    if (Object(error).code === "EIO") return (error as Error).message;
    throw error;
  }
}

/** The intact batches of a stopped mesh's journal, in memory. */
export class DamagedJournal {
  /** Undefined if no entry that describes the mesh is left. */
  mesh: JournalMesh | undefined;
  /** The number of the last intact batch, and the last count of the store's commits; 0 without one. */
  lastBatch = 0;
  storeCommits = 0;
  /** Whether entries are missing that a start would have needed. */
  hasLoss = false;
  readonly #batches: { readonly memory: EntryMemory; readonly batch: JournalBatch }[] = [];
  /** The index of the first batch after the last stop that left nothing live. */
  #firstNeeded = 0;

  /** Throws if a file cannot be opened. */
  constructor(dataDir: string) {
    const files = filesOf(dataDir);
    const recorded = new ExtentFile(dataDir).read();
    const numbers = segmentNumbers(files.list());
    this.hasLoss = recorded !== undefined && recorded.first > 0 && numbers[0] > recorded.first;
    let end = 0;
    for (const number of numbers)
      end = this.#readSegment(readableMemory(files, segmentName(number)));
    const last = numbers.at(-1) ?? 0;
    if (recorded !== undefined)
      this.hasLoss ||= last < recorded.last || (last === recorded.last && end < recorded.bytes);
  }

  /** Returns the offset at which the segment's last intact batch ends. */
  #readSegment(memory: EntryMemory): number {
    const size = memory.bytes.length;
    let end = SEGMENT_BYTES;
    for (let at = nextBatch(memory, end, size); at >= 0; at = nextBatch(memory, end, size)) {
      const batch = readBatch(memory, at, size) as JournalBatch;
      // A batch whose sync failed is written again in the next segment.
      if (batch.sequence === this.lastBatch) this.#batches.pop();
      else if (at > end || (this.lastBatch > 0 && batch.sequence !== this.lastBatch + 1))
        this.hasLoss = true;
      this.#batches.push({ memory, batch });
      this.lastBatch = batch.sequence;
      visitEntries(memory, batch, (word) => this.#note(memory, word));
      end = at + batch.bytes;
    }
    // No later batch would show a gap before the first intact one.
    if (this.lastBatch === 0 && size !== SEGMENT_BYTES) this.hasLoss = true;
    return end;
  }

  #note(memory: EntryMemory, word: number): void {
    const kind = Frame.kind(memory.words, word);
    if (kind === EntryKind.RUN) this.mesh = JSON.parse(textOf(memory, word));
    else if (kind === EntryKind.STORED) this.storeCommits = Number(textOf(memory, word));
    else if (isEmptyStop(memory, word)) {
      this.hasLoss = false;
      this.#firstNeeded = this.#batches.length;
    }
  }

  /**
   * The snapshots of named agents that a store with this count of commits lacks, in groups that have to be saved in
   * order: those that were live at each of its lost commits, and last those that are live now. `nameOf` gives undefined
   * for the snapshot of a fixed agent.
   */
  snapshotsAfter(
    commits: number,
    nameOf: (snapshot: Uint8Array) => string | undefined,
  ): Uint8Array[][] {
    const isNamed = this.#namedRows();
    const groups: Uint8Array[][] = [];
    // By name: if the end of a row is lost, the agent's next snapshot in any row must still replace the old one.
    const unsaved = new Map<string, Uint8Array>();
    const names = new Map<number, string>();
    const rows = new Map<string, number>();
    const endRow = (row: number): void => {
      const name = names.get(row);
      if (name !== undefined && rows.get(name) === row) unsaved.delete(name);
    };
    const setSnapshot = (row: number, snapshot: Uint8Array): void => {
      const name = nameOf(snapshot);
      if (name === undefined) return;
      endRow(row);
      names.set(row, name);
      rows.set(name, row);
      unsaved.set(name, snapshot);
    };
    for (const { memory, batch } of this.#batches)
      visitEntries(memory, batch, (word) => {
        const kind = Frame.kind(memory.words, word);
        const row = memory.words[word + ENTRY_SUBJECT];
        const from = (word + ENTRY_DATA) * 4;
        if (kind === EntryKind.STATE && isNamed(row))
          setSnapshot(row, memory.bytes.subarray(from, from + memory.words[word + ENTRY_DETAIL]));
        else if (kind === EntryKind.ENDED) endRow(row);
        else if (isEmptyStop(memory, word)) unsaved.clear();
        else if (
          kind === EntryKind.STORED &&
          missingCommits(commits, Number(textOf(memory, word))) > 0
        ) {
          groups.push([...unsaved.values()]);
          unsaved.clear();
        }
      });
    return [...groups, [...unsaved.values()]];
  }

  /**
   * Writes a sound journal into a new data directory, without the snapshots of named agents. Writes nothing without
   * {@link mesh}. Throws the file system's errors.
   */
  copyTo(dataDir: string, storeCommits: number): void {
    if (this.mesh === undefined) return;
    // A new id, so that new messages do not get the ids of lost ones.
    const mesh = { ...this.mesh, id: (this.mesh.id ?? 0) + RUNS };
    const isNamed = this.#namedRows();
    const files = openJournalFiles(join(dataDir, JOURNAL_DIRECTORY));
    const file = files.create(segmentName(1));
    const draft = new BatchBuilder();
    let [sequence, ordinal, bytes] = [1, 1, SEGMENT_BYTES];
    const append = (): void => {
      const sealed = draft.seal(sequence++, ordinal);
      file.append(sealed);
      ordinal += draft.count;
      bytes += sealed.length;
      draft.clear();
    };
    try {
      const header = { run: mesh.run, number: 1, sequence, previousBytes: -1 };
      file.append(segmentHeader(header));
      for (const { memory, batch } of this.#batches.slice(this.#firstNeeded)) {
        visitEntries(memory, batch, (word) => {
          const isState = Frame.kind(memory.words, word) === EntryKind.STATE;
          if (!isState || !isNamed(memory.words[word + ENTRY_SUBJECT])) draft.add(memory, word);
        });
        if (draft.count > 0) append();
      }
      draft.addText(EntryKind.RUN, JSON.stringify(mesh));
      if (storeCommits !== 0) draft.addText(EntryKind.STORED, String(storeCommits));
      append();
      file.sync();
    } finally {
      file.close();
    }
    files.syncDirectory();
    new ExtentFile(dataDir).write(mesh.id, { first: 1, last: 1, bytes });
  }

  #namedRows(): (row: number) => boolean {
    const topology = this.mesh && createTopology(this.mesh.topology);
    return (row) => topology === undefined || isNamedRow(topology, row);
  }
}

function isEmptyStop(memory: EntryMemory, word: number): boolean {
  return (
    Frame.kind(memory.words, word) === EntryKind.STOPPED && textOf(memory, word) === NOTHING_LIVE
  );
}

function filesOf(dataDir: string): JournalReader {
  const directory = join(dataDir, JOURNAL_DIRECTORY);
  return existsSync(directory)
    ? openJournalFiles(directory)
    : { list: () => [], read: () => new Uint8Array(0) };
}

/** A segment with a bad sector counts as empty, which shows as a gap. */
function readableMemory(files: JournalReader, name: string): EntryMemory {
  try {
    return readMemory(files, name);
  } catch (error) {
    if (Object(error).code !== "EIO") throw error;
    return entryMemory(new ArrayBuffer(0));
  }
}
