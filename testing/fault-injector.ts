import type { FaultMix } from "./fault-mixes.ts";
import { FAILPOINTS } from "./simulator/faults.ts";
import type { SeededRandom } from "./simulator/random.ts";
import type { VirtualProcess } from "./virtual-process.ts";

/** A worker that does not reach its failpoint dies after this time anyway, ms. */
export const ARMED_MS = 50;
const MEAN_STALL_MS = 50;

/** Draws the random faults of a test mesh. */
export class FaultInjector {
  /** How often each fault was injected. */
  readonly counts: Record<string, number> = { "kill-worker": 0, stall: 0, "kill-process": 0 };
  readonly #mix: FaultMix;
  readonly #chance: SeededRandom;
  readonly #crashProcess: () => void;
  /** No more faults are drawn. */
  isEnded = false;
  #moved = 0;

  constructor(mix: FaultMix, chance: SeededRandom, crashProcess: () => void) {
    this.#mix = mix;
    this.#chance = chance;
    this.#crashProcess = crashProcess;
  }

  /** Call it after each step, once the invariants are checked. An idle mesh gets no faults, so that it comes to rest. */
  afterStep({ threads, main, invariants }: VirtualProcess): void {
    const [mix, chance] = [this.#mix, this.#chance];
    const moved = invariants.moved;
    if (this.isEnded || moved === this.#moved) return;
    this.#moved = moved;
    const count = main.dispatcher.plan.threads;
    const worker = 1 + chance.below(count - 1);
    if (chance.happens(mix.workerCrash) && threads.isUp(worker)) {
      this.counts["kill-worker"]++;
      threads.arm(worker, chance.pick(FAILPOINTS), ARMED_MS, true);
    } else if (chance.happens(mix.stall)) {
      this.counts.stall++;
      threads.stall(chance.below(count), chance.wait(MEAN_STALL_MS));
    } else if (chance.happens(mix.processCrash)) {
      this.counts["kill-process"]++;
      this.#crashProcess();
    }
  }
}
