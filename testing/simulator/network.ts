import { Event, type EventTrace } from "./event-trace.ts";
import type { FaultCounts, FaultProfile } from "./faults.ts";
import type { SeededRandom } from "./random.ts";
import type { VirtualTime } from "./virtual-time.ts";

/** A delayed frame takes up to this many times as long, or up to this many ms longer if that is more. */
const HELD_UP = 4;
const HELD_UP_MS = 20;

/**
 * The simulated network between the mesh and remote systems. It delivers each frame after its path's delay, or loses,
 * duplicates or reorders it. It can also partition agents.
 */
export class Network {
  readonly #time: VirtualTime;
  readonly #chance: SeededRandom;
  readonly #trace: EventTrace;
  readonly #profile: FaultProfile;
  readonly #counts: FaultCounts;
  /** By agent: the time until which it is unreachable. */
  readonly #cutUntilMs: Float64Array;
  /** By agent: the number of good frames before the next faulty one. */
  readonly #framesUntilFault = new Map<number, number>();
  #isHealed = false;

  constructor(ports: {
    readonly time: VirtualTime;
    readonly chance: SeededRandom;
    readonly trace: EventTrace;
    readonly profile: FaultProfile;
    readonly counts: FaultCounts;
    readonly agents: number;
  }) {
    this.#time = ports.time;
    this.#chance = ports.chance;
    this.#trace = ports.trace;
    this.#profile = ports.profile;
    this.#counts = ports.counts;
    this.#cutUntilMs = new Float64Array(ports.agents);
  }

  /** Ends all network faults. */
  heal(): void {
    this.#isHealed = true;
    this.#cutUntilMs.fill(0);
  }

  /** Cuts agents off until `untilMs`. */
  cut(agents: Iterable<number>, untilMs: number): void {
    for (const agent of agents) this.#cutUntilMs[agent] = untilMs;
  }

  isCut(agent: number): boolean {
    return this.#cutUntilMs[agent] > this.#time.currentMs;
  }

  /**
   * Decides now whether the agent's next `frames` frames all arrive normally; if not, one is marked to fail. Most
   * exchanges are fault-free and need not be simulated frame by frame.
   */
  isSmooth(agent: number, frames: number): boolean {
    if (this.isCut(agent)) return false;
    if (this.#isHealed) return true;
    const { loss, duplication, reordering } = this.#profile;
    const wrong = 1 - (1 - loss - duplication - reordering) ** frames;
    if (!this.#chance.happens(wrong)) return true;
    this.#framesUntilFault.set(agent, this.#chance.below(frames));
    return false;
  }

  /** Carries a frame between the mesh and `agent`, with a one-way delay of `delayMs`. */
  carry(agent: number, delayMs: number, arrive: () => void): void {
    if (this.isCut(agent)) return;
    if (this.#isHealed) {
      this.#time.later(delayMs, arrive);
      return;
    }
    const { loss, duplication, reordering } = this.#profile;
    const faultDraw = this.#drawFault(agent);
    if (faultDraw < loss) {
      this.#note(agent, "lost");
      return;
    }
    if (faultDraw < loss + duplication) {
      this.#note(agent, "duplicated");
      this.#time.later(this.#heldUp(delayMs), arrive);
    } else if (faultDraw < loss + duplication + reordering) {
      this.#note(agent, "reordered");
      this.#time.later(this.#heldUp(delayMs), arrive);
      return;
    }
    this.#time.later(delayMs, arrive);
  }

  /** A number from 0 to 1 that selects the frame's fault, if any, by the profile's probabilities. */
  #drawFault(agent: number): number {
    const left = this.#framesUntilFault.get(agent);
    if (left === undefined) return this.#chance.next();
    if (left > 0) {
      this.#framesUntilFault.set(agent, left - 1);
      return 1;
    }
    this.#framesUntilFault.delete(agent);
    const { loss, duplication, reordering } = this.#profile;
    return this.#chance.next() * (loss + duplication + reordering);
  }

  #heldUp(delayMs: number): number {
    return delayMs + this.#chance.next() * Math.max(HELD_UP_MS, delayMs * (HELD_UP - 1));
  }

  #note(agent: number, name: "lost" | "duplicated" | "reordered"): void {
    this.#counts[name]++;
    this.#trace.note(this.#time.elapsedMs, Event.frame, agent, this.#counts[name]);
  }
}
