/**
 * A supervisor's state and decisions. It starts and stops nothing itself: given a child's exit, it returns which
 * children to stop and start, in what order and when. Children start in list order (left to right) and stop in reverse,
 * because later ones may depend on earlier ones.
 */
import type { Random } from "../api/actor/ports.ts";
import type { RestartType, Supervision } from "../api/mesh/supervision.ts";
import { backoffMs, type ExitReason, restartGroup, wantsRestart } from "./restart.ts";
import { RestartHistory } from "./restart-history.ts";

/** A child to be supervised. */
export interface ChildSpec {
  /** The child's address, for display. */
  readonly name: string;
  readonly restart: RestartType;
}

/** What a supervisor decides when a child has ended. */
export interface RestartDecision {
  /**
   * - `restart`: start `children`, left to right, after `delayMs`.
   * - `stop`: leave `children` stopped.
   * - `quarantine`: give `children` no work until they are released.
   * - `escalate`: stop all children ({@link Supervisor.stop}) and fail; the parent supervisor decides.
   */
  readonly action: "restart" | "stop" | "quarantine" | "escalate";
  /** The children that `action` applies to. Empty if the child was not running and there is nothing to do. */
  readonly children: readonly number[];
  /** Siblings still running that are to be stopped first, in this order (right to left). */
  readonly stopFirst: readonly number[];
  /** ms from now; 0 unless the action is `restart`. */
  readonly delayMs: number;
}

const NOT_RUNNING = 0;
const RUNNING = 1;
const QUARANTINED = 2;

const NO_CHILDREN: readonly number[] = Object.freeze([]);

const NOTHING_TO_DO: RestartDecision = Object.freeze({
  action: "stop",
  children: Object.freeze([]),
  stopFirst: Object.freeze([]),
  delayMs: 0,
});

/** The children of one supervisor, by position from 0. */
export class Supervisor {
  readonly #children: readonly ChildSpec[];
  readonly #supervision: Supervision;
  readonly #random: Random;
  readonly #history: RestartHistory;
  readonly #phases: Uint8Array;

  /** `supervision` must be complete: see `completeSupervision`. No child is running yet. */
  constructor(children: readonly ChildSpec[], supervision: Supervision, random: Random) {
    this.#children = children;
    this.#supervision = supervision;
    this.#random = random;
    this.#history = new RestartHistory(supervision.intensity);
    this.#phases = new Uint8Array(children.length);
  }

  /** Marks every child that is neither running nor in quarantine as running; returns them in starting order. */
  start(): number[] {
    const order = this.#inPhase(NOT_RUNNING);
    for (const child of order) this.#phases[child] = RUNNING;
    return order;
  }

  /** Like {@link start}, for a supervisor that takes over children that are already running. */
  takeOver(): void {
    for (let child = 0; child < this.#phases.length; child++) {
      if (this.#phases[child] !== QUARANTINED) this.#phases[child] = RUNNING;
    }
  }

  /** Marks every running child as ended and returns them in stopping order, right to left. */
  stop(): number[] {
    const order = this.#inPhase(RUNNING).reverse();
    for (const child of order) this.#phases[child] = NOT_RUNNING;
    return order;
  }

  /**
   * Decides how to handle the exit of `child` at `nowMs` and updates the state: children to be restarted count as
   * running from now on. The exit of a child that was not running (told to stop, or already replaced) needs no action.
   * Throws RangeError if there is no such child.
   */
  decide(child: number, reason: ExitReason, nowMs: number): RestartDecision {
    this.#check(child);
    if (this.#phases[child] !== RUNNING) return NOTHING_TO_DO;
    this.#phases[child] = NOT_RUNNING;
    if (!wantsRestart(this.#children[child].restart, reason)) return this.#leave(child);
    const earlier = this.#history.recent(child, nowMs);
    if (earlier >= this.#supervision.intensity.maxRestarts) return this.#onIntensityExceeded(child);
    this.#history.note(child, nowMs);
    return this.#restart(child, backoffMs(this.#supervision.backoff, earlier, this.#random));
  }

  /**
   * Releases a child from quarantine and clears its history; false if it was not quarantined. The child then counts as
   * running, and the caller must start it.
   */
  release(child: number): boolean {
    this.#check(child);
    if (this.#phases[child] !== QUARANTINED) return false;
    this.#history.forget(child);
    this.#phases[child] = RUNNING;
    return true;
  }

  /** Marks a child that was started externally as running, and clears its history. */
  revive(child: number): void {
    this.#check(child);
    this.#history.forget(child);
    this.#phases[child] = RUNNING;
  }

  /** Puts a child in quarantine for a reason other than its restarts; true when it was running. */
  quarantine(child: number): boolean {
    this.#check(child);
    const wasRunning = this.#phases[child] === RUNNING;
    this.#phases[child] = QUARANTINED;
    return wasRunning;
  }

  #leave(child: number): RestartDecision {
    this.#history.forget(child);
    return Object.freeze({ action: "stop", children: [child], stopFirst: [], delayMs: 0 });
  }

  #restart(child: number, delayMs: number): RestartDecision {
    if (this.#supervision.strategy === "one-for-one") {
      // Fast path for the common case, since a thousand agents may fail at once.
      this.#phases[child] = RUNNING;
      return { action: "restart", children: [child], stopFirst: NO_CHILDREN, delayMs };
    }
    const group = this.#group(child);
    const stopFirst = this.#running(group).reverse();
    const running = new Set(stopFirst);
    // Another child's exit does not restart a finished, temporary or quarantined sibling.
    const children = group.filter(
      (index) =>
        index === child || (running.has(index) && this.#children[index].restart !== "temporary"),
    );
    for (const index of stopFirst) this.#phases[index] = NOT_RUNNING;
    for (const index of children) this.#phases[index] = RUNNING;
    return Object.freeze({ action: "restart", children, stopFirst, delayMs });
  }

  #onIntensityExceeded(child: number): RestartDecision {
    const { whenExceeded } = this.#supervision;
    if (whenExceeded === "escalate") {
      return Object.freeze({ action: "escalate", children: [child], stopFirst: [], delayMs: 0 });
    }
    this.#phases[child] = QUARANTINED;
    this.#history.forget(child);
    // The siblings that the strategy ties to this child cannot continue without it.
    const stopFirst = this.#running(this.#group(child)).reverse();
    for (const index of stopFirst) this.#phases[index] = NOT_RUNNING;
    return Object.freeze({ action: "quarantine", children: [child], stopFirst, delayMs: 0 });
  }

  #group(child: number): number[] {
    return restartGroup(this.#supervision.strategy, child, this.#children.length);
  }

  #running(group: readonly number[]): number[] {
    return group.filter((index) => this.#phases[index] === RUNNING);
  }

  #inPhase(phase: number): number[] {
    return [...this.#phases.keys()].filter((child) => this.#phases[child] === phase);
  }

  #check(child: number): void {
    if (child in this.#phases) return;
    throw new RangeError(
      `child: expected a position from 0 to ${this.#phases.length - 1}, got ${child}`,
    );
  }
}
