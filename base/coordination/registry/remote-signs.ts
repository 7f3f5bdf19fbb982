/**
 * What other threads know of the remote systems behind agents. Only an agent's own thread writes its row, except that
 * main restores its clock after a crash.
 */
import { type Columns, columnViews, tableBytes } from "../primitives/columns.ts";

const LAYOUT = {
  /** When a probe of the agent was last answered, ms of the mesh clock; 0 if none was. */
  probedMs: "f64",
  /** How far its clock is ahead of the wall clock, ms; 0 until that is measured. It outlasts the agent's worker. */
  clockErrorMs: "f64",
  /** The connections on which its requests take turns with those of other agents; 0 if there are enough for all. */
  sharedConnections: "i32",
  /** 1 if the agent reports the presence of a remote system. */
  hasRemote: "u8",
} as const;

/** The columns, by row of the registry. */
export type RemoteSigns = Columns<typeof LAYOUT>;

/**
 * Whether the remote system acts by its own clock, and the agent's `act` only fetches its report. An agent promises that
 * when it shares connections, because its request cannot be sure of one at T.
 */
export function actFetchesReport(signs: RemoteSigns, row: number): boolean {
  return signs.sharedConnections[row] > 0;
}

/** Bytes of the table for `rows` rows. */
export function remoteSignsBytes(rows: number): number {
  return tableBytes(LAYOUT, rows);
}

/** One thread's view of the table. Throws RangeError if the buffer is too small. */
export function createRemoteSigns(buffer: ArrayBufferLike, rows: number): RemoteSigns {
  return columnViews(LAYOUT, buffer, rows);
}
