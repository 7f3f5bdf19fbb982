import { unsyncedError } from "../../actors/thread/journal-error.ts";
import type { JournalFiles } from "./journal-files.ts";
import type { IndexedSegment } from "./journal-index.ts";
import type { LiveEntries } from "./journal-live.ts";
import type { RecoveredJournal } from "./journal-recovery.ts";
import { segmentName } from "./journal-segments.ts";

/** Where a journal ends, and what is live in it. A writer takes it over, and changes it. */
export interface JournalEnd {
  /** The existing segments, oldest first. */
  readonly segments: IndexedSegment[];
  /** The numbers of the next batch and the next entry. */
  readonly sequence: number;
  readonly ordinal: number;
  /** The live entries, each with its ordinal. */
  readonly live: LiveEntries;
}

/** The state from which the writer continues a journal. */
export interface JournalStart extends JournalEnd {
  readonly run: number;
  /** The store's count of commits that the journal has; 0 or absent if it has none. */
  readonly storeCommits?: number;
  /** Initial entries, from the cut that the mesh starts from. */
  readonly inherited?: readonly Uint8Array[];
}

/**
 * Prepares a recovered journal for its next run, and returns where that begins. Call it with the directory locked, before
 * anything that was recovered is used. Throws MESH_JOURNAL_DISK.
 */
export function continueJournal(
  files: JournalFiles,
  { read, index }: RecoveredJournal,
): JournalEnd {
  const last = read.segments.at(-1);
  try {
    if (read.headerless !== undefined) {
      files.remove(read.headerless);
      files.syncDirectory();
    }
    // After a kill, its last batch may be in the system's cache only. This run shows that batch, and builds on it.
    if (last !== undefined) files.syncFile(segmentName(last.number));
  } catch (cause) {
    throw unsyncedError(cause);
  }
  const { sequence, ordinal } = read;
  return { segments: index.segments, sequence, ordinal, live: index.live };
}

/** The buffers that can move to the writer's thread with a journal's end, instead of being copied. */
export function buffersOf({ segments, live }: JournalEnd): ArrayBuffer[] {
  const tables = segments.map(({ places }) => places).filter(({ length }) => length > 0);
  const pages = [...live.messages.values(), ...live.events.values()].map(({ cells }) => cells);
  return [...tables, ...pages].map(({ buffer }) => buffer);
}
