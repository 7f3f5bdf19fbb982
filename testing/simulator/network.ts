import { Event } from "./event-trace.ts";
import type { FaultPorts } from "./faults.ts";

/** A delayed frame takes up to this many times as long, or up to this many ms longer if that is more. */
const HELD_UP = 4;
const HELD_UP_MS = 20;

/**
 * The simulated network between the mesh and remote systems. It delivers each frame after its path's delay, or loses,
 * duplicates or reorders it. It can also partition agents.
 */
export class Network {
  readonly #ports: FaultPorts;
  /** By agent: the time until which it is unreachable. */
  readonly #cutUntilMs: Float64Array;
  /** By agent: the number of good frames before the next faulty one. */
  readonly #framesUntilFault = new Map<number, number>();
  #isHealed = false;

  constructor(ports: FaultPorts, agents: number) {
    this.#ports = ports;
    this.#cutUntilMs = new Float64Array(agents);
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
    return this.#cutUntilMs[agent] > this.#ports.time.currentMs;
  }

  /**
   * Decides now whether the agent's next `frames` frames all arrive normally; if not, one is marked to fail. Most
   * exchanges are fault-free and need not be simulated frame by frame.
   */
  isSmooth(agent: number, frames: number): boolean {
    if (this.isCut(agent)) return false;
    if (this.#isHealed) return true;
    const { loss, duplication, reordering } = this.#ports.profile;
    const wrong = 1 - (1 - loss - duplication - reordering) ** frames;
    if (!this.#ports.chance.happens(wrong)) return true;
    this.#framesUntilFault.set(agent, this.#ports.chance.below(frames));
    return false;
  }

  /** Carries a frame between the mesh and `agent`, with a one-way delay of `delayMs`. */
  carry(agent: number, delayMs: number, arrive: () => void): void {
    if (this.isCut(agent)) return;
    const { time, profile } = this.#ports;
    const { loss, duplication, reordering } = profile;
    const faultDraw = this.#isHealed ? 1 : this.#drawFault(agent);
    if (faultDraw < loss) this.#note(agent, "lost");
    else if (faultDraw < loss + duplication + reordering) {
      const isDuplicated = faultDraw < loss + duplication;
      this.#note(agent, isDuplicated ? "duplicated" : "reordered");
      time.later(this.#heldUp(delayMs), arrive);
      if (isDuplicated) time.later(delayMs, arrive);
    } else time.later(delayMs, arrive);
  }

  /** A number from 0 to 1 that selects the frame's fault, if any, by the profile's probabilities. */
  #drawFault(agent: number): number {
    const left = this.#framesUntilFault.get(agent);
    if (left === undefined) return this.#ports.chance.next();
    if (left > 0) {
      this.#framesUntilFault.set(agent, left - 1);
      return 1;
    }
    this.#framesUntilFault.delete(agent);
    const { loss, duplication, reordering } = this.#ports.profile;
    return this.#ports.chance.next() * (loss + duplication + reordering);
  }

  #heldUp(delayMs: number): number {
    return delayMs + this.#ports.chance.next() * Math.max(HELD_UP_MS, delayMs * (HELD_UP - 1));
  }

  #note(agent: number, name: "lost" | "duplicated" | "reordered"): void {
    const { counts, trace, time } = this.#ports;
    trace.note(time.elapsedMs, Event.frame, agent, ++counts[name]);
  }
}
