import { join } from "node:path";
import type { StoreProgress } from "../../actors/thread/store-progress.ts";
import { MeshError } from "../../api/actor/errors.ts";
import { DEAD_LETTER_REASONS } from "../../api/mesh/dead-letter-reasons.ts";
import { agentOf, isCall } from "../../api/named/call.ts";
import { createTopology, isNamedRow } from "../../coordination/topology/topology.ts";
import {
  DEAD_BYTES,
  type DeadMark,
  endedEntry,
  entryMemory,
  writeDead,
} from "../../mailbox/journal-entry.ts";
import { JOURNAL_CONTROL_WORDS } from "../../mailbox/layout.ts";
import { PayloadCodec } from "../../mailbox/values/payload.ts";
import { SEGMENT_BYTES } from "./journal.ts";
import { ExtentFile } from "./journal-extent.ts";
import { JOURNAL_DIRECTORY, type JournalFolder, openJournalFiles } from "./journal-files.ts";
import {
  messagesOf,
  namedSnapshotsOf,
  type RecoveredJournal,
  recoverJournal,
} from "./journal-recovery.ts";
import { JournalWriter } from "./journal-writer.ts";

/** The id of a durable message that has not finished. */
export type WaitingCall = Pick<DeadMark, "origin" | "sequence">;

/**
 * The journal of a single node that is stopped. Use it with the data directory locked. Its methods throw
 * MESH_JOURNAL_CORRUPT or MESH_JOURNAL_DISK.
 */
export class StoppedJournal {
  readonly progress: StoreProgress;
  #recordedCommits: number;
  readonly #dataDir: string;
  readonly #files: JournalFolder;

  constructor(dataDir: string) {
    this.#dataDir = dataDir;
    this.#files = openJournalFiles(join(dataDir, JOURNAL_DIRECTORY));
    this.progress = this.#recover().progress;
    this.#recordedCommits = this.progress.storeCommits;
  }

  /** The snapshots of named agents by row, and the number of dead letters. */
  read(): { readonly snapshots: ReadonlyMap<number, Uint8Array>; readonly deadLetters: number } {
    const recovered = this.#recover();
    return {
      snapshots: namedSnapshotsOf(recovered),
      deadLetters: [...recovered.live.letters.values()].reduce((sum, { size }) => sum + size, 0),
    };
  }

  /** The first part of {@link read}. */
  namedSnapshots(): ReadonlyMap<number, Uint8Array> {
    return namedSnapshotsOf(this.#recover());
  }

  /** Records that these rows have no snapshot any more. */
  dropSnapshots(rows: Iterable<number>): void {
    this.#write(Array.from(rows, endedEntry), () => {});
  }

  /** Records the store's commits since the last write, if there are any. */
  recordStoreCommits(): void {
    if (this.progress.storeCommits !== this.#recordedCommits) this.#write([], () => {});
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
        progress: this.progress,
        segmentBytes: SEGMENT_BYTES,
      },
      {
        run,
        segments: read.segments.map(({ number, bytes }) => ({ number, bytes })),
        sequence: read.sequence,
        ordinal: read.ordinal,
        live: live.map(({ ordinal }) => ordinal),
        storeCommits: this.#recordedCommits,
        inherited,
      },
    );
    this.#recordedCommits = this.progress.storeCommits;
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
