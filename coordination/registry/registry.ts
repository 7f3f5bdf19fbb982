/**
 * The impedance registry: one row per actor, stored as columns in one shared buffer. Only an actor's own thread writes
 * its row. Any thread may read it at any time without a lock. A reader may see a row in mid-update, so the columns of
 * one row are only roughly consistent.
 */
import { type Column, columnViews, tableBytes } from "../primitives/columns.ts";

type Columns = Omit<Registry, "rows" | "unused">;

/** The columns of the registry as seen by one thread. Index them by actor index. */
export interface Registry {
  /** Number of rows. */
  readonly rows: number;
  /** One word, not a column: how many rows at the end have never been used. See {@link rowsInUse}. */
  readonly unused: Int32Array;
  /** Last heartbeat, ms of the mesh clock; 0 before the first. */
  readonly lastHeartbeatMs: Float64Array;
  /** When the message now being handled began, ms of the mesh clock; 0 when idle. */
  readonly currentSinceMs: Float64Array;
  /** Start of the last turn that was abandoned at its message's deadline, ms of the mesh clock; 0 if none was. */
  readonly abandonedSinceMs: Float64Array;
  /** The longest recent delay that the predictor has learned, excluding its wait for the worker, ms. */
  readonly ownDelayMs: Float32Array;
  /** For a spawned child: the tag in its ref. See `child-ref.ts`. */
  readonly childTag: Float64Array;
  /** For a spawned child: the sequence of the last message that its thread sent before the spawn. */
  readonly bornAfter: Float64Array;
  /** One-way latency, tracked median, ms. */
  readonly latencyMs: Float32Array;
  /** Mean absolute deviation of the latency from its median, ms. */
  readonly latencySpreadMs: Float32Array;
  /** Processing time of one message, tracked median, ms. */
  readonly processingMs: Float32Array;
  /** Mean absolute deviation of the processing time from its median, ms. */
  readonly processingSpreadMs: Float32Array;
  /** Work accepted and not yet finished, ms; 0 when the owner does not estimate it. */
  readonly queuedWorkMs: Float32Array;
  /** Impedance score, 0 (none) to 1000, as of the last heartbeat. */
  readonly score: Float32Array;
  /** Score averaged over about an hour of heartbeats: what is normal for this agent. */
  readonly baselineScore: Float32Array;
  /** Share of recent messages that were handled without failure, 0 to 1. */
  readonly reliability: Float32Array;
  /** The latency's spread divided by the latency; dimensionless, from 0. */
  readonly drift: Float32Array;
  /** Messages waiting, the running one not counted. */
  readonly queueDepth: Int32Array;
  /** Messages waiting at the agent's remote system, as it last reported. */
  readonly remoteQueueDepth: Int32Array;
  /** Bytes of the messages waiting. */
  readonly queueBytes: Int32Array;
  /** The actor whose answer this one awaits, or −1. For display; the wait graph has all edges. */
  readonly waitsOn: Int32Array;
  /** Messages whose turn has ended, successfully or not; wraps at 2³². */
  readonly handled: Uint32Array;
  /** Messages whose handler failed; wraps at 2³². */
  readonly failed: Uint32Array;
  /** Incarnations so far: 1 for the first. */
  readonly generation: Uint32Array;
  /** Restarts after a failure. */
  readonly restarts: Uint32Array;
  /** Low word of the sequence of the message being handled. */
  readonly currentMessage: Uint32Array;
  /** Hash of the context that is loaded; 0 for none. */
  readonly contextHash: Uint32Array;
  /** Capability bits 0–31. */
  readonly capabilitiesLow: Uint32Array;
  /** Capability bits 32–63. */
  readonly capabilitiesHigh: Uint32Array;
  /** {@link AgentStateCode}. */
  readonly state: Uint8Array;
  /** Whether its remote system can be reached: see `presence.ts`. */
  readonly presence: Uint8Array;
  /** Impedance class index, 0–5. */
  readonly class: Uint8Array;
  /** 1 where a CLASS_F_HUMAN label does not mean a person: see `timing-class.ts`. Set once, before workers start. */
  readonly isProgram: Uint8Array;
  /** 1 when its last incarnation ended by `ctx.stop()`, and not by a failure. */
  readonly stoppedItself: Uint8Array;
  /** The FLAG_… bits below. */
  readonly flags: Uint8Array;
  /** Its status in its most recent operation: see `operation-mark.ts`. For display only. */
  readonly mark: Uint8Array;
}

/** The score is above 800: slow. */
export const FLAG_DEGRADED = 1;
/** Drift is above 0.5, so the agent's timing is hard to predict. */
export const FLAG_UNSTABLE = 2;
/** The score is above twice its baseline: an impedance spike. */
export const FLAG_SPIKING = 4;
/** Latency has been measured; until then the row holds its class's prior. */
export const FLAG_LATENCY_MEASURED = 8;
/** Processing has been measured. */
export const FLAG_PROCESSING_MEASURED = 16;
/** A spawned child that died with its worker and does not come back. */
export const FLAG_LOST = 32;
/** A topology agent is stopped because its snapshot could not be restored. Reuses a bit that only children use. */
export const FLAG_UNRESTORED: number = FLAG_LOST;
/** Its latency is that of the remote system it represents, so in-process hops are ignored. */
export const FLAG_LATENCY_REPORTED = 64;
/** It has something to do at T: its behavior has an `act`. */
export const FLAG_ACTS = 128;

/** The column order. Each column starts on a new cache line. */
export const REGISTRY_LAYOUT: readonly Column<keyof Columns>[] = [
  ["lastHeartbeatMs", "f64"],
  ["currentSinceMs", "f64"],
  ["abandonedSinceMs", "f64"],
  ["ownDelayMs", "f32"],
  ["childTag", "f64"],
  ["bornAfter", "f64"],
  ["latencyMs", "f32"],
  ["latencySpreadMs", "f32"],
  ["processingMs", "f32"],
  ["processingSpreadMs", "f32"],
  ["queuedWorkMs", "f32"],
  ["score", "f32"],
  ["baselineScore", "f32"],
  ["reliability", "f32"],
  ["drift", "f32"],
  ["queueDepth", "i32"],
  ["queueBytes", "i32"],
  ["waitsOn", "i32"],
  ["handled", "u32"],
  ["failed", "u32"],
  ["generation", "u32"],
  ["restarts", "u32"],
  ["currentMessage", "u32"],
  ["contextHash", "u32"],
  ["capabilitiesLow", "u32"],
  ["capabilitiesHigh", "u32"],
  ["remoteQueueDepth", "i32"],
  ["state", "u8"],
  ["presence", "u8"],
  ["class", "u8"],
  ["isProgram", "u8"],
  ["stoppedItself", "u8"],
  ["flags", "u8"],
  ["mark", "u8"],
];

/** Bytes of a registry of `rows` rows (topology.rows). */
export function registryBytes(rows: number): number {
  return tableBytes(REGISTRY_LAYOUT, rows) + Int32Array.BYTES_PER_ELEMENT;
}

/**
 * The end of the rows that hold or have held an actor. Loops stop here: most of the spawn range is never used, and its
 * memory is not paid for until it is written.
 */
export function rowsInUse({ rows, unused }: Registry): number {
  return rows - Atomics.load(unused, 0);
}

/** Raises {@link rowsInUse} to at least `end`. Any thread may call it, before it writes to those rows. */
export function useRows({ rows, unused }: Registry, end: number): void {
  const left = Math.max(0, rows - end);
  for (let seen = Atomics.load(unused, 0); seen > left; seen = Atomics.load(unused, 0))
    Atomics.compareExchange(unused, 0, seen, left);
}

/** Creates one thread's view of a registry buffer. Throws RangeError if the buffer is too small. */
export function createRegistry(buffer: ArrayBufferLike, rows: number): Registry {
  const columns = columnViews<Columns>(REGISTRY_LAYOUT, buffer, rows);
  const unused = new Int32Array(buffer, tableBytes(REGISTRY_LAYOUT, rows), 1);
  // The copy has a hidden class, which all registries share, so field access needs no lookup.
  return Object.freeze({ rows, unused, ...columns });
}
