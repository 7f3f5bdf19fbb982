// Listeners of `ctx.emit` that fail, refuse, hang and come late. They note each call in the history.
import { refuse } from "../../../base/api/actor/refusal.ts";
import type { Scheduler } from "../../../base/platform/scheduler.ts";
import { SeededRandom } from "../../../testing/simulator/random.ts";
import type { History } from "./history.ts";

export const OUTAGE = new Error("the webhook is down");
/** How long a call takes, ms. The longest outlasts a stop, and any absence of a node. */
const CALL_MS = [0, 0, 0, 3, 40, 700, 6000];
/** Outside an outage, only an event's first calls may fail. Further pauses would add up to more than a rest may take. */
const MAX_CHANCE_FAILURES = 4;
/** When the late listener is added after a start, ms. */
const LATE_MS = [1, 300, 1500];

export class TroubledListeners {
  readonly #history: History;
  readonly #chance: SeededRandom;
  readonly #later: Scheduler;
  /** The periods in which all calls fail until the mesh rests. */
  readonly #outages: boolean[];

  constructor(history: History, later: Scheduler) {
    this.#history = history;
    this.#later = later;
    this.#chance = new SeededRandom(history.program.seed, "listeners");
    this.#outages = Array.from({ length: 10 }, () => this.#chance.happens(0.4));
  }

  /** `hostOf` gives the process that calls the listener, or undefined once that has died. */
  listener(name: "webhook" | "late", hostOf: () => string | undefined) {
    return ({ agent, value, redelivered }) => {
      const history = this.#history;
      const host = hostOf();
      if (host === undefined) return new Promise(() => {});
      const turn = history.entries[value.turn];
      const call = history.note("call", { listener: name, agent, turn, host, redelivered });
      const isDown = this.#outages[history.period] && !history.isResting;
      const outcome = isDown ? "failed" : this.#drawOutcome(call);
      const end = (): void => {
        if (hostOf() === host) call.end = history.note("call-end", { call, outcome });
        if (outcome !== "succeeded") throw outcome === "failed" ? OUTAGE : refuse("INVALID");
      };
      const ms = this.#chance.pick(CALL_MS);
      return ms === 0 ? end() : new Promise((resolve) => this.#later(ms, resolve)).then(end);
    };
  }

  #drawOutcome({ listener, turn }): string {
    const calls = this.#history.all("call");
    const tries = calls.filter((each) => each.listener === listener && each.turn === turn).length;
    if (this.#chance.happens(0.15) && tries <= MAX_CHANCE_FAILURES) return "failed";
    return this.#chance.happens(0.05) ? "refused" : "succeeded";
  }

  /** Calls `add` some time after a start. */
  addLate(add: () => void): void {
    const ms = this.#chance.pick(LATE_MS);
    this.#history.busyUntilMs = Math.max(this.#history.busyUntilMs, this.#history.nowMs() + ms);
    this.#later(ms, add);
  }
}
