/**
 * The impedance registry: one row per actor, stored as columns in one shared buffer. Only an actor's own thread writes
 * its row. Any thread may read it at any time without a lock. A reader may see a row in mid-update, so the columns of
 * one row are only roughly consistent.
 */

import { type Columns, columnViews, tableBytes } from "../primitives/columns.ts";
import { ShiftDetector } from "./shift-detector.ts";

/** The registry's columns. Each starts on a new cache line. */
export const REGISTRY_LAYOUT = {
  /** Last heartbeat, ms of the mesh clock; 0 before the first. */
  lastHeartbeatMs: "f64",
  /** When the message now being handled began, ms of the mesh clock; 0 when idle. */
  currentSinceMs: "f64",
  /** Start of the last turn that was abandoned at its message's deadline, ms of the mesh clock; 0 if none was. */
  abandonedSinceMs: "f64",
  /** The longest recent delay that the predictor has learned, excluding its wait for the worker, ms. */
  ownDelayMs: "f32",
  /** For a spawned child: the tag in its ref. See `child-ref.ts`. */
  childTag: "f64",
  /** For a spawned child or a member: the sequence of the last message that its thread sent before it came. */
  bornAfter: "f64",
  /** One-way latency, tracked median, ms. */
  latencyMs: "f32",
  /** Mean absolute deviation of the latency from its median, ms. */
  latencySpreadMs: "f32",
  /** Processing time of one message, tracked median, ms. */
  processingMs: "f32",
  /** Mean absolute deviation of the processing time from its median, ms. */
  processingSpreadMs: "f32",
  /** For a device whose `processingMs` covers whole actions: the part of that until it is READY, ms. Otherwise 0. */
  prepareMs: "f32",
  /** Work accepted and not yet finished, ms; 0 when the owner does not estimate it. */
  queuedWorkMs: "f32",
  /** Impedance score, 0 (none) to 1000, as of the last heartbeat. */
  score: "f32",
  /** Score averaged over about an hour of heartbeats: what is normal for this agent. */
  baselineScore: "f32",
  /** Share of recent messages that were handled without failure, 0 to 1. */
  reliability: "f32",
  /** The latency's spread divided by the latency; dimensionless, from 0. */
  drift: "f32",
  /** Messages waiting, the running one not counted. */
  queueDepth: "i32",
  /** Bytes of the messages waiting. */
  queueBytes: "i32",
  /** The actor whose answer this one awaits, or −1. For display; the wait graph has all edges. */
  waitsOn: "i32",
  /** Messages whose turn has ended, successfully or not; wraps at 2³². */
  handled: "u32",
  /** Messages whose handler failed; wraps at 2³². */
  failed: "u32",
  /** Incarnations so far: 1 for the first. */
  generation: "u32",
  /** Restarts after a failure. */
  restarts: "u32",
  /** Restarts of the children that it has spawned, and of their descendants. */
  childRestarts: "u32",
  /** Low word of the sequence of the message being handled. */
  currentMessage: "u32",
  /** Hash of the context that is loaded; 0 for none. */
  contextHash: "u32",
  /** Capability bits 0–31. */
  capabilitiesLow: "u32",
  /** Capability bits 32–63. */
  capabilitiesHigh: "u32",
  /** Messages waiting at the agent's remote system, as it last reported. */
  remoteQueueDepth: "i32",
  /** {@link AgentStateCode}. */
  state: "u8",
  /** Whether its remote system can be reached: see `presence.ts`. */
  presence: "u8",
  /** Impedance class index, 0–5. */
  class: "u8",
  /** 1 where a CLASS_F_HUMAN label does not mean a person: see `timing-class.ts`. Set once, before workers start. */
  isProgram: "u8",
  /** 1 for a real service for which the user has chosen no class. Its `class` then only gives it priors. */
  isUnclassified: "u8",
  /** 1 when its last incarnation ended by `ctx.stop()`, and not by a failure. */
  stoppedItself: "u8",
  /** 1 while its turn waits in line for a limited resource, such as a slot at a model's endpoint. That is no stall. */
  isQueued: "u8",
  /** The `WorkClass` of its open or latest turn; 0 before the first. */
  turnClass: "u8",
  /** The FLAG_… bits below. */
  flags: "u8",
  /** Its status in its most recent operation: see `operation-mark.ts`. For display only. */
  mark: "u8",
} as const;

/** The names of the registry's columns, in their order. */
export const REGISTRY_COLUMNS = Object.keys(REGISTRY_LAYOUT) as (keyof typeof REGISTRY_LAYOUT)[];

/** The columns of the registry, which all threads share. Index them by actor index. */
export interface RegistryColumns extends Columns<typeof REGISTRY_LAYOUT> {
  /** Number of rows. */
  readonly rows: number;
  /** One word, not a column: how many rows at the end have never been used. See {@link rowsInUse}. */
  readonly unused: Int32Array;
}

/** The registry as seen by one thread. */
export interface Registry extends RegistryColumns {
  /** Not shared: each thread watches the samples of its own rows. */
  readonly shifts: { readonly latency: ShiftDetector; readonly processing: ShiftDetector };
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
/** The same bit for an OFFLINE agent: its worker is blocked in a native call. Main sets and clears it. */
export const FLAG_BLOCKED: number = FLAG_LOST;
/** Its latency is that of the remote system it represents, so in-process hops are ignored. */
export const FLAG_LATENCY_REPORTED = 64;
/** It has something to do at T: its behavior has an `act`. */
export const FLAG_ACTS = 128;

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

/**
 * Opens only the shared columns, for code that drops its view again. A {@link Registry} has private buffers of several MiB.
 * Once glibc has freed one of those, it serves all smaller buffers from its pools, where even unused pages take memory.
 * Throws RangeError if the buffer is too small.
 */
export function registryColumns(buffer: ArrayBufferLike, rows: number): RegistryColumns {
  const columns = columnViews(REGISTRY_LAYOUT, buffer, rows);
  const unused = new Int32Array(buffer, tableBytes(REGISTRY_LAYOUT, rows), 1);
  return { rows, unused, ...columns };
}

/** Creates one thread's view of a registry buffer. Throws RangeError if the buffer is too small. */
export function createRegistry(buffer: ArrayBufferLike, rows: number): Registry {
  const { rows: _, unused, ...columns } = registryColumns(buffer, rows);
  const shifts = { latency: new ShiftDetector(rows), processing: new ShiftDetector(rows) };
  // The copy has a hidden class, which all registries share, so field access needs no lookup.
  return Object.freeze({ rows, unused, shifts, ...columns });
}
