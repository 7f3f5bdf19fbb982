import { MeshStoppedError } from "../../base/api/actor/errors.ts";
import type { Answer } from "../../base/api/actor/result.ts";
import { grownTo } from "../../base/coordination/primitives/columns.ts";
import type { AskTable } from "../hooks.ts";
import { IDS_AN_EPOCH, idRange } from "../thread/epoch-ids.ts";
import type { TimerId, TimerTarget, TimerWheel } from "../thread/timer-wheel.ts";

/** Maximum open asks of one thread. An ask's id includes its slot. */
const SLOTS = 1 << 20;
/** A slot's generation counts from 1 to this, and then wraps to 1. */
const GENERATIONS = 0xfffff;

/** The thread's callbacks for the end of an ask, however it ended. */
export interface AskEnd {
  /** `edge` is the ask's edge in the wait-for graph, −1 if none; `asker` is its agent, −1 if none. */
  onAskEnd(asker: number, edge: number): void;
  /** An ask to `target` reached its deadline without an answer. */
  onAskTimeout?(target: number, waitedMs: number): void;
  /** The deadline of an ask begun at `sinceMs`, which a debugger's pause may have moved, ms. */
  extendedDeadline?(sinceMs: number, deadlineMs: number): number;
}

/**
 * The table of a thread's pending asks. Ids include the thread's epoch, so that an answer to an ask of a dead thread is
 * recognised and ignored.
 */
export class PendingAsks implements AskTable, TimerTarget {
  readonly #wheel: TimerWheel;
  readonly #end: AskEnd;
  readonly #epochBase: number;
  readonly #firstGeneration: number;
  readonly #resolve: (((answer: Answer) => void) | undefined)[] = [];
  readonly #reject: (((error: unknown) => void) | undefined)[] = [];
  #generation = new Int32Array(256);
  #timer = new Float64Array(256);
  #startedMs = new Float64Array(256);
  #deadlineMs = new Float64Array(256);
  #asker = new Int32Array(256);
  #edge = new Int32Array(256);
  /** The target, for timeout reports; −1 if timeouts are not reported. */
  #target = new Int32Array(256);
  readonly #free: number[] = [];
  /** Cleanup functions, by slot, for asks with a signal or an earlier expiry. */
  readonly #cleanups = new Map<number, () => void>();
  #open = 0;

  constructor(wheel: TimerWheel, epoch: number, end: AskEnd) {
    this.#wheel = wheel;
    this.#end = end;
    const { base, offset } = idRange(epoch);
    this.#epochBase = base;
    this.#firstGeneration = 1 + offset / SLOTS;
  }

  /** Number of pending asks. */
  get size(): number {
    return this.#open;
  }

  /** The agents that wait for an answer. Visits every ask. */
  askers(): Set<number> {
    const askers = new Set<number>();
    for (let slot = 0; slot < this.#resolve.length; slot++)
      if (this.#resolve[slot] !== undefined) askers.add(this.#asker[slot]);
    return askers;
  }

  /** Registers an ask; returns its id. TRANSIT after `deadlineMs` (0: never). */
  open(
    asker: number,
    edge: number,
    nowMs: number,
    deadlineMs: number,
    resolve: (answer: Answer) => void,
    reject: (error: unknown) => void,
    target = -1,
  ): number {
    const slot = this.#free.length > 0 ? (this.#free.pop() as number) : this.#newSlot();
    this.#resolve[slot] = resolve;
    this.#reject[slot] = reject;
    this.#asker[slot] = asker;
    this.#edge[slot] = edge;
    this.#target[slot] = target;
    this.#startedMs[slot] = nowMs;
    this.#deadlineMs[slot] = deadlineMs;
    this.#timer[slot] = deadlineMs === 0 ? 0 : this.#wheel.schedule(deadlineMs, this, slot);
    this.#open++;
    return this.#epochBase + this.#generation[slot] * SLOTS + slot;
  }

  /** Rejects the ask with the signal's reason when it aborts, and calls `onAbort`, unless the ask is over by then. */
  abortWith(id: number, signal: AbortSignal, onAbort?: () => void): void {
    const slot = this.#slotOf(id);
    if (slot < 0) return;
    const abort = (): void => {
      if (this.reject(id, signal.reason)) onAbort?.();
    };
    signal.addEventListener("abort", abort, { once: true });
    this.#atEnd(slot, () => signal.removeEventListener("abort", abort));
  }

  /** For a TTL that ends before the timeout: expires the ask at `expiresMs`, unless its turn `hasBegun`. */
  expireAt(id: number, expiresMs: number, hasBegun: () => boolean): void {
    const slot = this.#slotOf(id);
    if (slot < 0) return;
    const onTimer = (_: number, nowMs: number): void => {
      if (!hasBegun()) this.expire(id, nowMs);
    };
    const timer = this.#wheel.schedule(expiresMs, { onTimer }, 0);
    this.#atEnd(slot, () => this.#wheel.cancel(timer));
  }

  /** Resolves the ask as TRANSIT now, because no answer will come. */
  expire(id: number, nowMs: number): void {
    const slot = this.#slotOf(id);
    if (slot >= 0) this.#timeOut(slot, nowMs);
  }

  #atEnd(slot: number, cleanup: () => void): void {
    const before = this.#cleanups.get(slot);
    this.#cleanups.set(slot, () => {
      before?.();
      cleanup();
    });
  }

  /** The asker of a live ask, or −1 when the ask is over or was another incarnation's. */
  askerOf(id: number): number {
    const slot = this.#slotOf(id);
    return slot < 0 ? -1 : this.#asker[slot];
  }

  /** False if the ask is no longer pending. */
  resolve(id: number, answer: Answer): boolean {
    const slot = this.#slotOf(id);
    if (slot < 0) return false;
    const resolve = this.#resolve[slot] as (answer: Answer) => void;
    this.#close(slot);
    resolve(answer);
    return true;
  }

  reject(id: number, error: unknown): boolean {
    const slot = this.#slotOf(id);
    if (slot < 0) return false;
    const reject = this.#reject[slot] as (error: unknown) => void;
    this.#close(slot);
    reject(error);
    return true;
  }

  /** An ask's deadline has come; its outcome is unknown. */
  onTimer(slot: number, nowMs: number): void {
    const deadlineMs = this.#deadlineMs[slot];
    const dueMs = this.#end.extendedDeadline?.(this.#startedMs[slot], deadlineMs) ?? deadlineMs;
    if (dueMs > deadlineMs && dueMs > nowMs)
      this.#timer[slot] = this.#wheel.schedule(dueMs, this, slot);
    else this.#timeOut(slot, nowMs);
  }

  #timeOut(slot: number, nowMs: number): void {
    const resolve = this.#resolve[slot];
    if (resolve === undefined) return;
    const waitedMs = nowMs - this.#startedMs[slot];
    this.#close(slot);
    if (this.#target[slot] >= 0) this.#end.onAskTimeout?.(this.#target[slot], waitedMs);
    resolve({ state: 0, waitedMs });
  }

  /** Rejects all pending asks, because the mesh is stopping. */
  abandon(): void {
    for (let slot = 0; slot < this.#resolve.length; slot++) {
      const reject = this.#reject[slot];
      if (reject === undefined) continue;
      this.#close(slot);
      reject(new MeshStoppedError());
    }
  }

  #slotOf(id: number): number {
    const rest = id - this.#epochBase;
    if (!(rest >= 0 && rest < IDS_AN_EPOCH)) return -1;
    // Avoid `%`: for numbers beyond 32 bits it is a call into the C library.
    const generation = Math.floor(rest / SLOTS);
    const slot = rest - generation * SLOTS;
    if (slot >= this.#resolve.length || this.#resolve[slot] === undefined) return -1;
    return generation === this.#generation[slot] ? slot : -1;
  }

  #close(slot: number): void {
    const timer: TimerId = this.#timer[slot];
    if (timer !== 0) this.#wheel.cancel(timer);
    if (this.#cleanups.size > 0) {
      this.#cleanups.get(slot)?.();
      this.#cleanups.delete(slot);
    }
    this.#resolve[slot] = undefined;
    this.#reject[slot] = undefined;
    this.#generation[slot] = (this.#generation[slot] % GENERATIONS) + 1;
    this.#free.push(slot);
    this.#open--;
    this.#end.onAskEnd(this.#asker[slot], this.#edge[slot]);
  }

  #newSlot(): number {
    const slot = this.#resolve.length;
    if (slot === SLOTS)
      throw new RangeError(`more than ${SLOTS} asks wait for an answer on one thread`);
    this.#resolve.push(undefined);
    this.#reject.push(undefined);
    if (slot === this.#generation.length) this.#grow(slot * 2);
    this.#generation[slot] = this.#firstGeneration;
    return slot;
  }

  #grow(length: number): void {
    this.#generation = grownTo(this.#generation, length);
    this.#timer = grownTo(this.#timer, length);
    this.#startedMs = grownTo(this.#startedMs, length);
    this.#deadlineMs = grownTo(this.#deadlineMs, length);
    this.#asker = grownTo(this.#asker, length);
    this.#edge = grownTo(this.#edge, length);
    this.#target = grownTo(this.#target, length);
  }
}
