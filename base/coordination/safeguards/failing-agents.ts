/**
 * Which agents were used recently and which of those are failing: the evidence that a circuit breaker with default
 * thresholds needs besides its count of failures.
 */
import { VACANT_SLOT } from "../registry/agent-state.ts";
import type { Registry } from "../registry/registry.ts";

/** Share of a region's recently used agents that must be failing. */
const FAILING_OF_USED = 1 / 2;
/** The failing agents must also be more than this share of all: a few that alone were used say little of the rest. */
const FAILING_OF_ALL = 1 / 4;

/** Whether enough of a region fails to isolate it. The three counts are of agents, or of sectors. */
export function isMostlyFailing(failing: number, used: number, all: number): boolean {
  return failing >= FAILING_OF_USED * used && failing > FAILING_OF_ALL * all;
}

type Rows = Pick<Registry, "handled" | "state">;

/** Tracks a topology's agents in constant memory. Reads no clock: the caller passes times in ms. */
export class FailingAgents {
  readonly #registry: Rows;
  readonly #seenHandled: Uint32Array;
  readonly #usedMs: Float64Array;
  readonly #failedMs: Float64Array;
  readonly #missedProbeMs: Float64Array;
  readonly #handledAtFailure: Uint32Array;
  /** One crash says little: the agent's supervisor has restarted it, and it may well work. */
  readonly #isConfirmed: Uint8Array;

  constructor(registry: Rows, agents: number) {
    this.#registry = registry;
    this.#seenHandled = registry.handled.slice(0, agents);
    this.#usedMs = new Float64Array(agents).fill(Number.NEGATIVE_INFINITY);
    this.#failedMs = new Float64Array(agents).fill(Number.NEGATIVE_INFINITY);
    this.#missedProbeMs = new Float64Array(agents).fill(Number.NEGATIVE_INFINITY);
    this.#handledAtFailure = new Uint32Array(agents);
    this.#isConfirmed = new Uint8Array(agents);
  }

  /** Notes which agents have had a turn since the last call. Call it about once a second. */
  sample(nowMs: number): void {
    const { handled } = this.#registry;
    const seen = this.#seenHandled;
    for (let agent = 0; agent < seen.length; agent++) {
      if (handled[agent] === seen[agent]) continue;
      seen[agent] = handled[agent];
      this.#usedMs[agent] = nowMs;
    }
  }

  /**
   * Records a crash at `crashedAt` finished turns, including its own. Without that, the agent has been silent for several
   * requests. It counts as failing from its second crash in a row, or from its silence, until it finishes another turn.
   */
  failed(agent: number, nowMs: number, crashedAt?: number): void {
    if (agent >= this.#failedMs.length) return;
    const handled = crashedAt ?? this.#registry.handled[agent];
    const isRepeat =
      Number.isFinite(this.#failedMs[agent]) && handled - this.#handledAtFailure[agent] <= 1;
    this.#isConfirmed[agent] = Number(crashedAt === undefined || isRepeat);
    this.#failedMs[agent] = nowMs;
    this.#handledAtFailure[agent] = handled;
  }

  /** Records that the agent's failure was a missed probe, which is reported only after several. */
  missedProbe(agent: number, nowMs: number): void {
    if (agent >= this.#missedProbeMs.length) return;
    this.#missedProbeMs[agent] = nowMs;
    this.#isConfirmed[agent] = 1;
  }

  /** When the agent last missed a probe, ms; −Infinity if it never has. */
  missedProbeMs(agent: number): number {
    return this.#missedProbeMs[agent] ?? Number.NEGATIVE_INFINITY;
  }

  /** Whether the agent has failed repeatedly, last since `sinceMs`, and has not finished a turn since. */
  isFailing(agent: number, sinceMs: number): boolean {
    const { handled } = this.#registry;
    if (this.#isConfirmed[agent] === 0) return false;
    return this.#failedMs[agent] >= sinceMs && handled[agent] === this.#handledAtFailure[agent];
  }

  /** Discards all that is known of an agent that has left. */
  forget(agent: number): void {
    this.#seenHandled[agent] = this.#registry.handled[agent];
    this.#isConfirmed[agent] = 0;
    for (const timesMs of [this.#usedMs, this.#failedMs, this.#missedProbeMs])
      timesMs[agent] = Number.NEGATIVE_INFINITY;
  }

  /** Records that the agent works again without having had a turn: it has answered a probe. */
  recovered(agent: number): void {
    this.#failedMs[agent] = Number.NEGATIVE_INFINITY;
  }

  /**
   * Counts the agents of the rows [from, to): all, those used since `sinceMs`, and those of them that are failing.
   * Probes reach idle agents too, so all count as used where one has missed a probe.
   */
  count(from: number, to: number, sinceMs: number): { failing: number; used: number; all: number } {
    const { handled, state } = this.#registry;
    const counts = { failing: 0, used: 0, all: 0 };
    let isProbed = false;
    for (let agent = from; agent < to; agent++) {
      if (state[agent] === VACANT_SLOT) continue;
      counts.all++;
      isProbed ||= this.#missedProbeMs[agent] >= sinceMs;
      const hasFailed = this.#failedMs[agent] >= sinceMs;
      const hadTurn = this.#usedMs[agent] >= sinceMs || handled[agent] !== this.#seenHandled[agent];
      if (hasFailed || hadTurn) counts.used++;
      if (this.isFailing(agent, sinceMs)) counts.failing++;
    }
    if (isProbed) counts.used = counts.all;
    return counts;
  }
}
