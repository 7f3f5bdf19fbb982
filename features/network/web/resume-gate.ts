import { withinMs } from "../../../base/platform/promises.ts";
import type { Scheduler } from "../../../base/platform/scheduler.ts";
import { NOTICE_WAIT_MS } from "../../named/events/feed.ts";

/**
 * Holds one client's requests and results while it resumes a subscription of the same agent, so that no result
 * overtakes the events that the client has missed.
 */
export class ResumeGate {
  readonly #later: Scheduler;
  readonly #agents = new Map<string, { resuming: number; readonly held: (() => void)[] }>();

  constructor(later: Scheduler) {
    this.#later = later;
  }

  /** Holds until `resumed` resolves. The wait is limited, because `onSubscribe` may need the turn of a long action. */
  hold(agent: string, resumed: Promise<unknown>): void {
    const line = this.#agents.get(agent) ?? { resuming: 0, held: [] };
    this.#agents.set(agent, line);
    line.resuming++;
    void withinMs(resumed, NOTICE_WAIT_MS, this.#later).then(() => {
      if (--line.resuming > 0) return;
      this.#agents.delete(agent);
      for (const run of line.held) run();
    });
  }

  /** True if it keeps `run` for later. `run` must not throw. */
  defers(agent: string, run: () => void): boolean {
    return this.#agents.get(agent)?.held.push(run) !== undefined;
  }
}
