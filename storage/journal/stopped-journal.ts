import { join } from "node:path";
import { MeshError } from "../../api/actor/errors.ts";
import { DEAD_LETTER_REASONS } from "../../api/mesh/dead-letter-reasons.ts";
import { agentOf, isCall } from "../../api/named/call.ts";
import { createTopology, isNamedRow } from "../../coordination/topology/topology.ts";
import {
  DEAD_BYTES,
  type DeadMark,
  ENTRY_BYTES,
  EntryKind,
  entryMemory,
  writeDead,
  writeEntry,
} from "../../mailbox/journal-entry.ts";
import { JOURNAL_CONTROL_WORDS } from "../../mailbox/layout.ts";
import { PayloadCodec } from "../../mailbox/values/payload.ts";
import { SEGMENT_BYTES } from "./journal.ts";
import { ExtentFile } from "./journal-extent.ts";
import { JOURNAL_DIRECTORY, type JournalFolder, openJournalFiles } from "./journal-files.ts";
import { messagesOf, type RecoveredJournal, recoverJournal } from "./journal-recovery.ts";
import { JournalWriter } from "./journal-writer.ts";

/** The id of a durable message that has not finished. */
export type WaitingCall = Pick<DeadMark, "origin" | "sequence">;

/**
 * The journal of a single node that is stopped. Use it with the data directory locked. Its methods throw
 * MESH_JOURNAL_CORRUPT or MESH_JOURNAL_DISK.
 */
export class StoppedJournal {
  readonly #dataDir: string;
  readonly #files: JournalFolder;

  constructor(dataDir: string) {
    this.#dataDir = dataDir;
    this.#files = openJournalFiles(join(dataDir, JOURNAL_DIRECTORY));
  }

  /** The snapshots of named agents by row, and the number of dead letters. */
  read(): { readonly snapshots: ReadonlyMap<number, Uint8Array>; readonly deadLetters: number } {
    const { mesh, live } = this.#recover();
    const topology = mesh && createTopology(mesh.topology);
    const named = [...live.states].filter(([row]) => topology && isNamedRow(topology, row));
    return {
      snapshots: new Map(named.map(([row, { value }]) => [row, value as Uint8Array])),
      deadLetters: [...live.letters.values()].reduce((sum, { size }) => sum + size, 0),
    };
  }

  /** Records that these rows have no snapshot any more. */
  dropSnapshots(rows: Iterable<number>): void {
    const entries = Array.from(rows, (row) => {
      const entry = entryMemory(new ArrayBuffer(ENTRY_BYTES));
      writeEntry(entry.words, 0, ENTRY_BYTES, EntryKind.ENDED, row, 0);
      return entry.bytes;
    });
    this.#write(entries, () => {});
  }

  /** The calls that the next start would deliver, by the name of their agent. */
  waitingCalls(): ReadonlyMap<string, readonly WaitingCall[]> {
    const { mesh, live, shapes } = this.#recover();
    const calls = new Map<string, WaitingCall[]>();
    if (mesh === undefined) return calls;
    const topology = createTopology(mesh.topology);
    const codec = PayloadCodec.ofShapes(shapes);
    for (const { target, payload, origin, sequence } of messagesOf(live)) {
      const isForFixedAgent = target < topology.agents && !isNamedRow(topology, target);
      if (isForFixedAgent || payload === undefined || !("bytes" in payload)) continue;
      const message = codec.decodeBytes(payload.bytes);
      if (!isCall(message)) continue;
      const ofAgent = calls.get(agentOf(message)) ?? [];
      ofAgent.push({ origin: origin as number, sequence });
      calls.set(agentOf(message), ofAgent);
    }
    return calls;
  }

  /** Makes these calls dead letters with the reason `stopped`. `atMs` is in ms since the epoch. */
  makeDeadLetters(calls: readonly WaitingCall[], atMs: number): void {
    const code = DEAD_LETTER_REASONS.indexOf("stopped");
    const entries = calls.map((call) => {
      const entry = entryMemory(new ArrayBuffer(DEAD_BYTES));
      writeDead(entry, 0, { ...call, code, atMs });
      return entry.bytes;
    });
    this.#write(entries, () => {});
  }

  /** Rewrites the journal without the entries that have ended. */
  compact(): void {
    this.#write([], (writer) => writer.compactAll());
  }

  #recover(): RecoveredJournal {
    const recovered = recoverJournal(this.#files, true);
    new ExtentFile(this.#dataDir).check(recovered.read, recovered.mesh?.id);
    return recovered;
  }

  /** Continues the journal as a run of the mesh that has no threads. */
  #write(inherited: readonly Uint8Array[], begin: (writer: JournalWriter) => void): void {
    const { mesh, read, live, shapes, epoch } = this.#recover();
    if (mesh === undefined) return;
    if (read.headerless !== undefined) this.#files.remove(read.headerless);
    const extent = new ExtentFile(this.#dataDir);
    const run = mesh.run + 1;
    const writer = new JournalWriter(
      {
        files: this.#files,
        rings: [],
        control: new Int32Array(JOURNAL_CONTROL_WORDS),
        mesh: () => JSON.stringify({ ...mesh, run, epoch }),
        shapes: () => JSON.stringify(shapes),
        wake: () => {},
        extent: { write: (now) => extent.write(mesh.id, now), remove: () => extent.remove() },
        segmentBytes: SEGMENT_BYTES,
      },
      {
        run,
        segments: read.segments.map(({ number, bytes }) => ({ number, bytes })),
        sequence: read.sequence,
        ordinal: read.ordinal,
        live: live.map(({ ordinal }) => ordinal),
        inherited,
      },
    );
    begin(writer);
    while (!writer.isFailing && writer.pump());
    const hasFailed = writer.isFailing;
    writer.stop();
    if (hasFailed)
      throw new MeshError(
        "MESH_JOURNAL_DISK",
        `the journal in ${this.#dataDir} cannot be written; free some space, and retry`,
      );
  }
}
