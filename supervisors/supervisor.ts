/**
 * A supervisor's state and decisions. It starts and stops nothing itself: given a child's exit, it returns which
 * children to stop and start, in what order and when. Children start in list order (left to right) and stop in reverse,
 * because later ones may depend on earlier ones.
 */
import type { Random } from "../base/api/actor/ports.ts";
import type { RestartType, Supervision } from "../base/api/mesh/supervision.ts";
import { backoffMs, type ExitReason, restartGroup, wantsRestart } from "./restart.ts";

/** What a supervisor decides when a child has ended. */
export interface RestartDecision {
  /**
   * - `restart`: start `children`, left to right, after `delayMs`.
   * - `stop`: leave `children` stopped.
   * - `quarantine`: give `children` no work until they are released.
   * - `escalate`: fail with all children; the parent supervisor decides.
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

/** The children of one supervisor, by position from 0. */
export class Supervisor {
  readonly #type: RestartType;
  readonly #supervision: Supervision;
  readonly #random: Random;
  /** By child that has failed: the times of its last restarts, `maxRestarts` at most, ms. */
  readonly #history = new Map<number, readonly number[]>();
  readonly #phases: Uint8Array;

  /** Takes over `count` running children. `supervision` must be complete: see `completeSupervision`. */
  constructor(count: number, type: RestartType, supervision: Supervision, random: Random) {
    this.#type = type;
    this.#supervision = supervision;
    this.#random = random;
    this.#phases = new Uint8Array(count).fill(RUNNING);
  }

  /**
   * Decides how to handle the exit of `child` at `nowMs` and updates the state: children to be restarted count as
   * running from now on. The exit of a child that was not running (told to stop, or already replaced) needs no action.
   */
  decide(child: number, reason: ExitReason, nowMs: number): RestartDecision {
    if (this.#phases[child] !== RUNNING) return decided("stop", []);
    this.#phases[child] = NOT_RUNNING;
    if (!wantsRestart(this.#type, reason)) {
      this.#history.delete(child);
      return decided("stop", [child]);
    }
    const { intensity, backoff } = this.#supervision;
    const times = this.#history.get(child) ?? [];
    const earlier = times.filter((atMs) => nowMs - atMs < intensity.withinMs).length;
    if (earlier >= intensity.maxRestarts) return this.#onIntensityExceeded(child);
    this.#history.set(child, [...times, nowMs].slice(-intensity.maxRestarts));
    return this.#restart(child, backoffMs(backoff, earlier, this.#random));
  }

  /** Like {@link revive}, for a child that is in quarantine only. */
  release(child: number): void {
    if (this.#phases[child] === QUARANTINED) this.revive(child);
  }

  /** Marks a child that was started externally as running, and clears its history. */
  revive(child: number): void {
    this.#history.delete(child);
    this.#phases[child] = RUNNING;
  }

  /** Puts a child in quarantine for a reason other than its restarts. */
  quarantine(child: number): void {
    this.#phases[child] = QUARANTINED;
  }

  #restart(child: number, delayMs: number): RestartDecision {
    // Another child's exit does not restart a finished or quarantined sibling.
    const stopFirst = this.#runningSiblings(child);
    const children = [...stopFirst, child].sort((a, b) => a - b);
    this.#phases[child] = RUNNING;
    return { action: "restart", children, stopFirst, delayMs };
  }

  #onIntensityExceeded(child: number): RestartDecision {
    if (this.#supervision.whenExceeded === "escalate") return decided("escalate", [child]);
    this.#phases[child] = QUARANTINED;
    this.#history.delete(child);
    // The siblings that the strategy ties to this child cannot continue without it.
    const stopFirst = this.#runningSiblings(child);
    for (const index of stopFirst) this.#phases[index] = NOT_RUNNING;
    return { ...decided("quarantine", [child]), stopFirst };
  }

  /** Those that the strategy ties to a child that has ended, in stopping order. */
  #runningSiblings(child: number): number[] {
    return restartGroup(this.#supervision.strategy, child, this.#phases.length)
      .filter((index) => this.#phases[index] === RUNNING)
      .reverse();
  }
}

function decided(action: RestartDecision["action"], children: readonly number[]): RestartDecision {
  return { action, children, stopFirst: [], delayMs: 0 };
}
