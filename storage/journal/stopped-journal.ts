import { join } from "node:path";
import type { StoreProgress } from "../../actors/thread/store-progress.ts";
import { MeshError } from "../../base/api/actor/errors.ts";
import { doneEntry, endedEntry } from "../../mailbox/journal-entry.ts";
import { JOURNAL_CONTROL_WORDS } from "../../mailbox/layout.ts";
import { cutOfJournal } from "./journal-cut.ts";
import { ExtentFile } from "./journal-extent.ts";
import { JOURNAL_DIRECTORY, type JournalFolder, openJournalFiles } from "./journal-files.ts";
import {
  type JournalMesh,
  namedSnapshotsOf,
  type RecoveredJournal,
  recoverForStart,
} from "./journal-recovery.ts";
import { SEGMENT_BYTES } from "./journal-settings.ts";
import { continueJournal } from "./journal-start.ts";
import { JournalWriter } from "./journal-writer.ts";
import { type StoredCall, storedCalls } from "./stored-calls.ts";

/**
 * The journal of a single node that is stopped. Use it with the data directory locked. Its methods throw
 * MESH_JOURNAL_CORRUPT or MESH_JOURNAL_DISK.
 */
export class StoppedJournal {
  readonly progress: StoreProgress;
  #recordedCommits: number;
  /** What was read since the last write. */
  #recovered: RecoveredJournal | undefined;
  readonly #dataDir: string;
  readonly #files: JournalFolder;

  constructor(dataDir: string) {
    this.#dataDir = dataDir;
    this.#files = openJournalFiles(join(dataDir, JOURNAL_DIRECTORY));
    this.progress = this.recover().progress;
    this.#recordedCommits = this.progress.storeCommits;
  }

  /** The snapshots of named agents by row, and the number of dead letters. */
  read(): { readonly snapshots: ReadonlyMap<number, Uint8Array>; readonly deadLetters: number } {
    const recovered = this.recover();
    return {
      snapshots: namedSnapshotsOf(recovered),
      deadLetters: [...recovered.live.letters.values()].reduce((sum, { size }) => sum + size, 0),
    };
  }

  /** The first part of {@link read}. */
  namedSnapshots(): ReadonlyMap<number, Uint8Array> {
    return namedSnapshotsOf(this.recover());
  }

  /** Records that these rows have no snapshot any more. */
  dropSnapshots(rows: Iterable<number>): void {
    this.#write(Array.from(rows, endedEntry), () => {});
  }

  /** Records the store's commits since the last write, if there are any. */
  recordStoreCommits(): void {
    if (this.progress.storeCommits !== this.#recordedCommits) this.#write([], () => {});
  }

  /** The waiting calls and the dead letters, by the name of their agent. */
  calls(): Map<string, StoredCall[]> {
    const recovered = this.recover();
    return recovered.mesh === undefined
      ? new Map()
      : storedCalls(cutOfJournal(recovered, "arrival", 0));
  }

  /** Deletes these of its {@link calls}. */
  deleteCalls(calls: readonly StoredCall[]): void {
    const entries = calls.map(({ message }) =>
      doneEntry(message.origin as number, message.sequence),
    );
    this.#write(entries, () => {});
  }

  /** Rewrites the journal without the entries that have ended. */
  compact(): void {
    this.#write([], (writer) => writer.compactAll());
  }

  /**
   * Gives the journal another mesh. One batch has that and the `entries` which replace the live ones, so a crash leaves all
   * or nothing. The earlier segments are then deleted, so that a salvage cannot mix the rows of both.
   */
  replace(change: Partial<JournalMesh>, entries: readonly Uint8Array[]): void {
    this.#write(entries, (writer) => writer.compactAll(), change);
  }

  /** Reads the journal. Its messages can be read until the next write. */
  recover(): RecoveredJournal {
    if (this.#recovered !== undefined) return this.#recovered;
    const recovered = recoverForStart(this.#files);
    new ExtentFile(this.#dataDir).check(recovered.read, recovered.mesh?.id);
    this.#recovered = recovered;
    return recovered;
  }

  /** Continues the journal as a run of the mesh that has no threads. */
  #write(
    inherited: readonly Uint8Array[],
    begin: (writer: JournalWriter) => void,
    change: Partial<JournalMesh> = {},
  ): void {
    const recovered = this.recover();
    const { mesh: stored, shapes, epoch } = recovered;
    if (stored === undefined) return;
    this.#recovered = undefined;
    const mesh = { ...stored, ...change };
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
        ...continueJournal(this.#files, recovered),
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
