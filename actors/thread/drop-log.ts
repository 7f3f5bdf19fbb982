import type { Log } from "../../base/api/actor/ports.ts";
import { mostAffected } from "../../base/platform/logging/repeat-limit.ts";

/** Least time between two warnings with the same text, ms. */
const WARNING_MS = 60_000;
/** Agents that are counted by name until the next warning. */
const MAX_COUNTED = 1000;

/** What was dropped for one reason since its last warning. */
interface Tally {
  count: number;
  readonly byAgent: Map<string, number>;
}

/** Logs what may be dropped by the thousand: the first at once, and then a count each minute, so that the counts add up. */
export class DropLog {
  readonly #log: () => Log;
  readonly #later: (delayMs: number, run: () => void) => void;
  /** By text, for each warning of the last minute. */
  readonly #tallies = new Map<string, Tally>();

  constructor(log: () => Log, later: (delayMs: number, run: () => void) => void) {
    this.#log = log;
    this.#later = later;
  }

  /** Counts one thing of `agent` that was dropped. `text` says what it was, and why. */
  note(text: string, agent: string): void {
    const tally = this.#tallies.get(text);
    if (tally === undefined) {
      this.#log().warn({ actor: agent, dropped: 1 }, text);
      this.#beginPeriod(text);
      return;
    }
    const { byAgent } = tally;
    tally.count++;
    if (byAgent.size < MAX_COUNTED || byAgent.has(agent))
      byAgent.set(agent, (byAgent.get(agent) ?? 0) + 1);
  }

  /** Logs what has been counted, because the thread ends. */
  flush(): void {
    for (const text of [...this.#tallies.keys()]) this.#endPeriod(text);
  }

  #beginPeriod(text: string): void {
    this.#tallies.set(text, { count: 0, byAgent: new Map() });
    this.#later(WARNING_MS, () => this.#endPeriod(text) && this.#beginPeriod(text));
  }

  /** False if nothing more was dropped. */
  #endPeriod(text: string): boolean {
    const tally = this.#tallies.get(text);
    this.#tallies.delete(text);
    if (tally === undefined || tally.count === 0) return false;
    this.#log().warn({ dropped: tally.count, agents: mostAffected(tally.byAgent) }, text);
    return true;
  }
}
