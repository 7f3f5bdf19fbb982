import { isOver } from "../../base/coordination/registry/agent-state.ts";
import { isBeating } from "../../base/coordination/registry/heartbeat.ts";
import type { Registry } from "../../base/coordination/registry/registry.ts";
import type { FaultOf } from "./class-peers.ts";

/** A score counts as unchanged if it moves by at most this share, or this many points, between heartbeats. */
const STEADY_SHARE = 0.1;
const STEADY_POINTS = 5;
/** After this multiple of the required heartbeats an agent is judged as it is, since some scores never settle. */
const MAX_BEATS = 3;

/** An agent's observed heartbeats, and its score at the last one. */
interface Seen {
  /** Heartbeats since it came up, and consecutive steady ones. */
  all: number;
  beats: number;
  lastMs: number;
  score: number;
}

/**
 * Decides whether new agents are stable. An agent needs `beats` consecutive heartbeats in which its score barely moves
 * and is normal for its class. If the score keeps moving, it needs three times as many, and must be normal at the last.
 * An agent that goes down in between starts over.
 */
export class StabilityCheck {
  /** The stable agents, in the order in which they became stable. */
  readonly steady: number[] = [];
  /** The agents that will not become stable, with the reason. */
  readonly over: Map<number, string> = new Map();
  readonly #registry: Registry;
  readonly #faultOf: FaultOf;
  readonly #beats: number;
  readonly #seen = new Map<number, Seen>();

  /** `agents` are registry rows; `beats` is at least 1. */
  constructor(registry: Registry, faultOf: FaultOf, agents: readonly number[], beats: number) {
    this.#registry = registry;
    this.#faultOf = faultOf;
    this.#beats = beats;
    const { lastHeartbeatMs } = registry;
    for (const agent of agents)
      this.#seen.set(agent, { all: 0, beats: 0, lastMs: lastHeartbeatMs[agent], score: 0 });
  }

  /** The undecided agents, with what each still lacks. */
  get undecided(): ReadonlyMap<number, string> {
    const { state } = this.#registry;
    return new Map(
      [...this.#seen].map(([agent, { beats }]) => {
        if (!isBeating(state[agent])) return [agent, "has not started"] as const;
        const fault = this.#faultOf(agent);
        return [agent, fault ?? `was stable for ${beats} of ${this.#beats} heartbeats`] as const;
      }),
    );
  }

  /** Checks all undecided agents. Call it more often than they send heartbeats. */
  check(): void {
    const { state, lastHeartbeatMs } = this.#registry;
    for (const [agent, seen] of this.#seen) {
      if (isOver(state[agent])) {
        this.#seen.delete(agent);
        this.over.set(agent, "has failed or stopped");
      } else if (!isBeating(state[agent])) {
        seen.all = 0;
        seen.beats = 0;
      } else if (lastHeartbeatMs[agent] > seen.lastMs) {
        this.#beat(agent, seen);
      }
    }
  }

  #beat(agent: number, seen: Seen): void {
    const { score: scores, lastHeartbeatMs } = this.#registry;
    const score = scores[agent];
    const moved = Math.abs(score - seen.score);
    const isFirst = seen.beats === 0;
    const isLevel = isFirst || moved <= Math.max(STEADY_POINTS, seen.score * STEADY_SHARE);
    const fault = this.#faultOf(agent);
    // A heartbeat at which the score moved is the first of a new streak.
    seen.beats = fault === undefined ? (isLevel ? seen.beats + 1 : 1) : 0;
    seen.all++;
    seen.lastMs = lastHeartbeatMs[agent];
    seen.score = score;
    if (seen.beats < this.#beats && seen.all < MAX_BEATS * this.#beats) return;
    this.#seen.delete(agent);
    if (fault === undefined) this.steady.push(agent);
    else this.over.set(agent, fault);
  }
}
