import { mapWords, popCount } from "../../base/coordination/primitives/bitmap.ts";
import { fence } from "../../mailbox/fence.ts";

/**
 * Operation gates in shared memory: the state that all coordinators and the orchestrator must agree on during an
 * operation. The thread whose confirmation reaches the threshold opens the gate, so sectors proceed together even if
 * the orchestrator's thread is blocked or gone.
 *
 *   word of a gate 0              2       3           4            6       8             14            16
 *        ├ operation f64 (0: free) ┼ state ┼ threshold ┼ opened f64 ┼ spare ┼ times 3 f64 ┼ aborted f64 ┼ sectors confirmed ┤
 *
 * The times are those of an operation whose T can move, and replace those of its frames; T is 0 for any other. The first
 * spare word of the first gate counts cancellations and moves at all gates. `aborted` is the last operation at this
 * gate that was aborted. It outlasts the release of the gate, which follows at once.
 */
const STATE = 2;
const THRESHOLD = 3;
const OPENED_F64 = 2;
const CHANGES = 6;
const ARRIVAL_F64 = 4;
const CLOSE_F64 = 5;
const DEADLINE_F64 = 6;
const ABORTED_F64 = 7;
const MAP = 16;

/** Maximum running operations, each of which has a gate in shared memory. Fewer fit in a mesh with very many sectors. */
const MAX_GATES = 4096;
const MIN_GATES = 64;
const MAX_BYTES = 16 * 1024 * 1024;

/** The state of an operation's gate. Only cancellation changes a state other than WAITING. */
export const GateState = {
  /** Sectors are confirming. */
  WAITING: 0,
  /** Enough sectors have confirmed: messages go to agents. */
  OPEN: 1,
  /** Too few sectors confirmed in time: nothing is sent. */
  FAILED: 2,
  /** The caller cancelled the operation: nothing more is sent. */
  CANCELLED: 3,
  /** Cancelled, and the orchestrator awaits the sectors' final reports. */
  WITHDRAWN: 4,
} as const;

/** An operation's T, the time of its final reports, and the time after which no turn begins; ms of the mesh clock. */
export interface OperationTimes {
  readonly arrivalMs: number;
  readonly closeMs: number;
  readonly deadlineMs: number;
}

function gateWords(sectors: number): number {
  return MAP + ((mapWords(sectors) + 15) & ~15);
}

function gateCount(sectors: number): number {
  const fit = Math.floor(MAX_BYTES / (gateWords(sectors) * 4));
  return Math.max(MIN_GATES, Math.min(MAX_GATES, fit));
}

/** Bytes of shared memory for the gates of a mesh with `sectors` sectors. */
export function gatesBytes(sectors: number): number {
  return gateCount(sectors) * gateWords(sectors) * 4;
}

/** A thread's view of the gates. */
export class WaveGates {
  readonly #words: Int32Array;
  readonly #doubles: Float64Array;
  readonly #stride: number;
  readonly #map: number;
  readonly #free: number[] = [];

  constructor(memory: SharedArrayBuffer, sectors: number) {
    this.#words = new Int32Array(memory);
    this.#doubles = new Float64Array(memory);
    this.#stride = gateWords(sectors);
    this.#map = mapWords(sectors);
    for (let gate = gateCount(sectors) - 1; gate >= 0; gate--) this.#free.push(gate);
  }

  /**
   * Allocates a gate that opens when `threshold` sectors have confirmed (0: immediately). Returns −1 if all gates are
   * in use. Orchestrator only.
   */
  take(operation: number, threshold: number): number {
    const gate = this.#free.pop();
    if (gate === undefined) return -1;
    const at = gate * this.#stride;
    this.#words.fill(0, at + MAP, at + MAP + this.#map);
    this.#words[at + THRESHOLD] = threshold;
    this.#doubles[(at >>> 1) + OPENED_F64] = 0;
    this.#doubles[(at >>> 1) + ARRIVAL_F64] = 0;
    Atomics.store(this.#words, at + STATE, threshold === 0 ? GateState.OPEN : GateState.WAITING);
    this.#doubles[at >>> 1] = operation;
    return gate;
  }

  /** Frees a gate after all sectors have reported. Orchestrator only. */
  release(gate: number): void {
    const at = (gate * this.#stride) >>> 1;
    const wasAborted = this.#doubles[at + ABORTED_F64] === this.#doubles[at];
    this.#doubles[at] = 0;
    // A thread that sees the next operation's times must also see that this one has ended.
    fence();
    // Such a gate is reused last, so that a busy thread still finds the abort.
    if (wasAborted) this.#free.unshift(gate);
    else this.#free.push(gate);
  }

  /** The gate state of an operation or a sector's part of it; OPEN if it has no gate. */
  of({ gate, operation }: { readonly gate: number; readonly operation: number }): number {
    return gate < 0 ? GateState.OPEN : this.state(gate, operation);
  }

  /** The state of an operation's gate; CANCELLED if the gate has been freed or reused. */
  state(gate: number, operation: number): number {
    const at = gate * this.#stride;
    // The state first: if the gate still belongs to the operation afterwards, the state was not its successor's.
    const state = Atomics.load(this.#words, at + STATE);
    return this.#doubles[at >>> 1] === operation ? state : GateState.CANCELLED;
  }

  /** Records at `nowMs` that a sector has received the operation. True if that opened the gate. Idempotent. */
  confirm(gate: number, operation: number, sector: number, nowMs: number): boolean {
    const at = gate * this.#stride;
    const state = this.state(gate, operation);
    // Too late: the outcome was decided without this sector.
    if (state !== GateState.WAITING && state !== GateState.OPEN) return false;
    Atomics.or(this.#words, at + MAP + (sector >>> 5), 1 << (sector & 31));
    return this.confirmed(gate) >= this.#words[at + THRESHOLD] && this.open(gate, nowMs);
  }

  /** When the gate opened, ms of the mesh clock; 0 until then, or if it needed no confirmation. */
  openedMs(gate: number): number {
    return this.#doubles[((gate * this.#stride) >>> 1) + OPENED_F64];
  }

  /** Sectors that have confirmed. */
  confirmed(gate: number): number {
    const from = gate * this.#stride + MAP;
    let count = 0;
    for (let i = from; i < from + this.#map; i++) count += popCount(Atomics.load(this.#words, i));
    return count;
  }

  /** Opens the gate at `nowMs` when the caller knows that enough sectors confirmed. False if it was not WAITING. */
  open(gate: number, nowMs: number): boolean {
    const at = gate * this.#stride;
    if (!this.#settle(at, GateState.OPEN)) return false;
    this.#doubles[(at >>> 1) + OPENED_F64] = nowMs;
    return true;
  }

  /** Whether a sector has confirmed. */
  hasConfirmed(gate: number, sector: number): boolean {
    const word = Atomics.load(this.#words, gate * this.#stride + MAP + (sector >>> 5));
    return (word & (1 << (sector & 31))) !== 0;
  }

  /** Gives up waiting for sectors; false when the gate has opened meanwhile. */
  fail(gate: number): boolean {
    return this.#settle(gate * this.#stride, GateState.FAILED);
  }

  /** Stops any further sends, whatever the gate's state. */
  cancel(gate: number, state: number = GateState.CANCELLED): void {
    Atomics.store(this.#words, gate * this.#stride + STATE, state);
    Atomics.add(this.#words, CHANGES, 1);
  }

  /** Records that the cancellation which follows is an abort, not a timeout or a stop. Orchestrator only. */
  noteAbort(gate: number, operation: number): void {
    this.#doubles[((gate * this.#stride) >>> 1) + ABORTED_F64] = operation;
  }

  /** Whether an operation was aborted. */
  wasAborted({ gate, operation }: { readonly gate: number; readonly operation: number }): boolean {
    return gate >= 0 && this.#doubles[((gate * this.#stride) >>> 1) + ABORTED_F64] === operation;
  }

  /** Sets the times of an operation whose T can move. Orchestrator only. */
  setTimes(gate: number, { arrivalMs, closeMs, deadlineMs }: OperationTimes): void {
    const at = (gate * this.#stride) >>> 1;
    this.#doubles[at + CLOSE_F64] = closeMs;
    this.#doubles[at + DEADLINE_F64] = deadlineMs;
    this.#doubles[at + ARRIVAL_F64] = arrivalMs;
    Atomics.add(this.#words, CHANGES, 1);
  }

  /** The last times that were set for an operation; undefined if there are none, or it has ended. */
  timesOf(gate: number, operation: number): OperationTimes | undefined {
    if (gate < 0) return undefined;
    const at = (gate * this.#stride) >>> 1;
    const arrivalMs = this.#doubles[at + ARRIVAL_F64];
    const closeMs = this.#doubles[at + CLOSE_F64];
    const deadlineMs = this.#doubles[at + DEADLINE_F64];
    if (arrivalMs === 0) return undefined;
    // As in `state`, the owner is read last.
    fence();
    return this.#doubles[at] === operation ? { arrivalMs, closeMs, deadlineMs } : undefined;
  }

  /** Changes with every cancellation and every move, so that threads need not poll each gate. */
  get changes(): number {
    return Atomics.load(this.#words, CHANGES);
  }

  #settle(at: number, state: number): boolean {
    const before = Atomics.compareExchange(this.#words, at + STATE, GateState.WAITING, state);
    return before === GateState.WAITING;
  }
}
