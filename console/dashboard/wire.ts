/**
 * The protocol of the `/v1/feed` WebSocket. Text messages are JSON: a {@link FeedRequest} from the page, or a {@link
 * FeedMessage} from the server. A binary message is a little-endian frame of cells. By byte offset:
 *
 * - 0: kind (u8)
 * - 1: column (u8)
 * - 2: spare (u16)
 * - 4: sequence (u32)
 * - 8: the body
 *
 * A `FULL` frame has one byte per agent. A `DELTA` modifies the previous frame, whose sequence is one less. Its body is
 * pairs of a number of cells to skip (u16) and the next cell's new byte; a skip of 65,535 changes no cell. A page that
 * misses a frame requests the column again.
 */
import type { KnownTree, MemberChange } from "./tree-names.ts";

/** The WebSocket subprotocol. The token is offered as a second subprotocol, prefixed with `token.`. */
export const FEED_PROTOCOL = "mesh30k.feed.1";
export const TOKEN_PROTOCOL_PREFIX = "token.";

/**
 * Marks a command as an operator's action on the page. The end of the connection does not cancel it, it returns before
 * a distant T, and its answer is an {@link ActionAnswer}.
 */
export const ACTION_HEADER = "mesh-action";

/** What an action has done. */
export interface ActionAnswer<Data = unknown> {
  readonly data: Data;
  /** What the command line would print. */
  readonly text: string;
  /** The command line would exit with 1. */
  readonly isFailed: boolean;
}

/** In the columns `impedance` and `state`: an agent that would be running, but is frozen. */
export const CELL_FROZEN = 253;

export const FRAME_FULL = 1;
export const FRAME_DELTA = 2;
/** Bytes before the body. */
export const FRAME_HEAD = 8;
/** Skips 65,535 cells and changes none. */
export const LONG_PASS = 0xffff;
/** Bytes of a change. */
export const CHANGE_BYTES = 3;

/** What cells can show, indexed by a frame's column number. */
export const CELL_COLUMNS = ["impedance", "state", "class", "operation"] as const;
export type CellColumnName = (typeof CELL_COLUMNS)[number];

/** Requests another column, or pauses the feed while the page is hidden. */
export interface FeedRequest {
  readonly column?: CellColumnName;
  readonly paused?: boolean;
}

/** The size of the mesh and the server's version. */
export interface FeedHello {
  /** The kinds of named agents, if there are any. `fields` is absent without an index. */
  readonly kinds?: readonly {
    readonly name: string;
    readonly fields?: readonly string[] | undefined;
    /** Its agents are devices or services, which have no data in the mesh. */
    readonly remote?: true;
    /** Its agents are services. */
    readonly http?: true;
  }[];
  readonly sectors: number;
  readonly clustersPerSector: number;
  readonly startingClusters: number;
  readonly agentsPerCluster: number;
  readonly agents: number;
  /** Absent if the mesh has no tree. It has no members, which follow in `members`. */
  readonly tree?: KnownTree;
  readonly version: string;
  /** The current time, ms since 1970, on the clock that all of the feed's times use. */
  readonly nowMs: number;
}

/** Events that are kept of each kind, so that a burst of one kind does not push out the others. */
export const KEPT_PER_KIND = 50;
/** Samples that are kept: five minutes at one a second. */
export const KEPT_SAMPLES = 300;

/** A line of the event stream. When it repeats, it is sent again with the same id and a higher count. */
export interface FeedEvent {
  readonly id: number;
  /** When it first happened, ms of the feed's clock. */
  readonly atMs: number;
  readonly kind: "incident" | "restart" | "breaker" | "quorum" | "operation" | "mesh";
  readonly severity: "failure" | "warning" | "info";
  readonly title: string;
  /** An address, a worker, a schedule or an operation's id; the first one, if there were several. */
  readonly subject?: string;
  /** One line, never a stack trace. */
  readonly detail?: string;
  readonly count: number;
  /** The repeats had more than one subject. */
  readonly isWidespread: boolean;
}

/** The load during the `spanMs` before `atMs`. CPU and memory are those of the serving process. */
export interface FeedSample {
  readonly atMs: number;
  readonly spanMs: number;
  /** Agent turns: one for each message, and for each agent of an operation. */
  readonly turnsPerS: number;
  readonly failuresPerS: number;
  readonly deadLettersPerS: number;
  /** 1 is one busy core. */
  readonly cpuCores: number;
  readonly rssBytes: number;
}

/**
 * A text message from the server.
 *
 * - `hello` comes first.
 * - `members` comes before a frame of cells, with the members that have joined or left. At first those are all of them.
 * - `status` and `kpis` come once a second, and so does `kinds` in a mesh that has any.
 * - `health` comes every few seconds.
 * - `operations` comes with each frame of cells while any are in flight, and once more when none is left. It leaves out
 *   those that only wait for a distant T.
 * - `ended` first has all remembered operations, then each one as it ends.
 * - `last` is `mesh.live.lastOperation()`, at first and whenever it has changed.
 * - `events` and `samples` come with `status`: all that are kept if `ended` is present too, otherwise only new ones.
 */
export interface FeedMessage {
  readonly hello?: FeedHello;
  readonly members?: readonly MemberChange[];
  readonly status?: unknown;
  readonly health?: FeedHealth;
  readonly kpis?: unknown;
  readonly kinds?: FeedKinds;
  readonly operations?: readonly unknown[];
  readonly ended?: readonly unknown[];
  readonly last?: unknown;
  readonly events?: readonly FeedEvent[];
  readonly samples?: readonly FeedSample[];
  readonly nowMs?: number;
}

/** The lines of `health` that are not ok. */
export type FeedHealth = readonly {
  readonly name: string;
  readonly grade: "attention" | "critical";
  readonly found: string;
}[];

/** The kinds at one moment, in ms of the mesh clock. */
export interface FeedKinds {
  readonly atMs: number;
  readonly kinds: readonly FeedKind[];
}

/** One kind's `counts()` and `activity()` of `mesh.named`. `stored` is null while the store does not answer. */
export interface FeedKind {
  readonly name: string;
  readonly active: number;
  readonly offline?: number;
  readonly stored: number | null;
  readonly backlog: number;
  readonly subscribers: number;
  readonly actions: readonly {
    readonly name: string;
    readonly calls: number;
    readonly errors: number;
    readonly meanMs?: number;
    readonly maxMs?: number;
  }[];
}

/** Encodes the difference between two states of the cells, or a full frame if that is shorter. */
export function encodeFrame(
  column: number,
  sequence: number,
  cells: Uint8Array,
  before: Uint8Array | undefined,
): Uint8Array<ArrayBuffer> {
  const delta = before && encodeDelta(cells, before);
  const frame = delta ?? new Uint8Array(FRAME_HEAD + cells.length);
  if (delta === undefined) frame.set(cells, FRAME_HEAD);
  frame[0] = delta === undefined ? FRAME_FULL : FRAME_DELTA;
  frame[1] = column;
  new DataView(frame.buffer).setUint32(4, sequence, true);
  return frame;
}

/** Applies a frame to the page's cells. False if it is malformed or does not follow the last frame, `sequence`. */
export function applyFrame(frame: Uint8Array, cells: Uint8Array, sequence: number): boolean {
  if (frame.length < FRAME_HEAD) return false;
  if (frame[0] === FRAME_FULL) {
    if (frame.length - FRAME_HEAD !== cells.length) return false;
    cells.set(frame.subarray(FRAME_HEAD));
    return true;
  }
  if (frame[0] !== FRAME_DELTA || sequenceOf(frame) !== (sequence + 1) >>> 0) return false;
  let cell = 0;
  for (let at = FRAME_HEAD; at + CHANGE_BYTES <= frame.length; at += CHANGE_BYTES) {
    const pass = frame[at] | (frame[at + 1] << 8);
    cell += pass;
    if (pass === LONG_PASS) continue;
    if (cell >= cells.length) return false;
    cells[cell++] = frame[at + 2];
  }
  return true;
}

/** A frame's sequence number. */
export function sequenceOf(frame: Uint8Array): number {
  return (frame[4] | (frame[5] << 8) | (frame[6] << 16) | (frame[7] << 24)) >>> 0;
}

/** A delta frame with an empty head; undefined when a full frame would be shorter. */
function encodeDelta(cells: Uint8Array, before: Uint8Array): Uint8Array<ArrayBuffer> | undefined {
  const frame = new Uint8Array(FRAME_HEAD + cells.length);
  let at = FRAME_HEAD;
  let pass = 0;
  for (let cell = 0; cell < cells.length; cell++) {
    if (cells[cell] === before[cell]) {
      pass++;
      continue;
    }
    for (; pass >= LONG_PASS; pass -= LONG_PASS) {
      if (at + CHANGE_BYTES > frame.length) return undefined;
      frame[at] = 0xff;
      frame[at + 1] = 0xff;
      at += CHANGE_BYTES;
    }
    if (at + CHANGE_BYTES > frame.length) return undefined;
    frame[at] = pass & 0xff;
    frame[at + 1] = pass >>> 8;
    frame[at + 2] = cells[cell];
    at += CHANGE_BYTES;
    pass = 0;
  }
  return frame.slice(0, at);
}
