import type { Clock } from "../../base/api/actor/ports.ts";
import type { CircuitEvent } from "../../base/api/services/circuit-api.ts";
import type { RecoveryScope } from "../../base/coordination/kpis/kpi.ts";
import { KpiStats } from "../../base/coordination/kpis/kpis.ts";
import type { OperationKind } from "../../base/coordination/kpis/operation-record.ts";
import type { QuorumCounts } from "../../base/coordination/planning/quorum.ts";
import { wallOffsetMs } from "../../base/platform/clock.ts";
import { OperationFlag, ROW_ACT_ERROR, ROW_READY_ERROR } from "../../mailbox/operation-frame.ts";
import { ProgressMap } from "../sector/sector-progress.ts";
import type { Ended } from "./ended.ts";
import { CLOSE_MS } from "./error-summary.ts";
import { bitsOf, countEarlier, type SectorShare } from "./gather.ts";
import { errorsOf } from "./gather-outcome.ts";

/** Samples of the count of conflicts: one a minute, for the last hour. */
const SAMPLE_MS = 60_000;
const SAMPLES = 60;

const NO_TIMED = { timed: 0, hits: 0, within50: 0, unreported: 0 };
const NO_COUNTS = { skipped: 0, addressed: 0, ready: 0, conflict: 0, transit: 0, ...NO_TIMED };

/** Records a finished operation that has neither a T nor a quorum. */
export type ScoreAnswers = (
  kind: "broadcast" | "ask" | "delegate",
  answers: QuorumCounts,
  elapsedMs: number,
) => void;

/**
 * Records a mesh's KPIs: operation outcomes, availability and recovery times.
 *
 * An arrival is a hit when the agent was READY by T or within the window, and accurate within 50 ms of T; for an agent
 * that holds, the time of acting counts, and without that time it is not measured.
 * A cascade's latency lasts until its quorum was READY and T had come, without the wait for a T that the caller chose.
 * The conflict rate covers operations, broadcasts, samples and delegations, but not single asks.
 */
export class KpiRecorder extends KpiStats {
  /** Conflicts since the start, as of each of the last minutes; the oldest first. */
  readonly #conflicts: number[] = [0];
  #sampledMs: number;
  #cascadeMs: number | undefined;
  /** By sector and agent: when the last cascade ended in which it was READY, ms; −Infinity for never. */
  readonly #readyMs = new Map<number, Float64Array>();
  /** By address: when and why each breaker opened that has not closed since. */
  readonly #openBreakers = new Map<string, { readonly sinceMs: number; readonly reason: string }>();

  constructor(clock: Clock) {
    super({ wallOffsetMs: () => wallOffsetMs(clock) });
    this.#sampledMs = clock.nowMs();
  }

  /**
   * Records a finished multi-agent operation, made of one or more consecutive attempts. `othersSkipped` agents were
   * selected and are in none of them.
   */
  operation(kind: OperationKind, attempts: readonly Ended[], othersSkipped = 0): void {
    const sum = { ...NO_COUNTS, skipped: othersSkipped };
    const errors: number[] = [];
    let elapsedMs = 0;
    let quorumMs: number | undefined = 0;
    let endedMs = 0;
    for (const { outcome, gather, facts, ...attempt } of attempts) {
      for (const key of ["addressed", "ready", "conflict", "transit", "skipped"] as const)
        sum[key] += outcome[key];
      // The agents that finished before a restart have no times.
      const { earlier } = gather.plan;
      const untimed = countEarlier(earlier) - (earlier?.skipped ?? 0);
      if (outcome.arrivalMs !== undefined) sum.timed += outcome.addressed - untimed;
      const ready = errorsOf([gather], ROW_READY_ERROR);
      const holds = (gather.plan.flags & OperationFlag.HOLD) !== 0;
      const arrival = holds ? errorsOf([gather], ROW_ACT_ERROR) : ready;
      for (const error of ready) {
        if (error <= facts.windowMs) sum.hits++;
        errors.push(error);
      }
      for (const error of arrival) if (Math.abs(error) <= CLOSE_MS) sum.within50++;
      if (holds && outcome.arrivalMs !== undefined)
        sum.unreported += Math.max(0, outcome.ready - (earlier?.ready ?? 0) - arrival.length);
      elapsedMs += outcome.elapsedMs;
      if (quorumMs !== undefined)
        quorumMs = outcome.quorumMs === undefined ? undefined : quorumMs + outcome.quorumMs;
      endedMs = Math.max(endedMs, attempt.endedMs);
    }
    const achieved = attempts.every(({ outcome }) => outcome.quorum.achieved);
    const times = { elapsedMs, quorumMs, plannedWaitMs: plannedWaitMs(attempts) };
    this.addOperation({ endedMs, kind, achieved, ...sum, ...times }, errors);
    if (kind !== "cascade") return;
    this.#cascadeMs = endedMs;
    for (const { gather } of attempts)
      for (const share of gather.shares.values()) this.#noteReady(share, endedMs);
  }

  #noteReady({ sector, agents, map, maps }: SectorShare, endedMs: number): void {
    const { DONE, CONFLICT, FAILED, SKIPPED } = ProgressMap;
    const word = (of: number, at: number): number => maps[of * map.length + at];
    const ready = map.map(
      (_, at) => word(DONE, at) & ~(word(CONFLICT, at) | word(FAILED, at) | word(SKIPPED, at)),
    );
    const times =
      this.#readyMs.get(sector) ?? new Float64Array(agents).fill(Number.NEGATIVE_INFINITY);
    this.#readyMs.set(sector, times);
    for (const bit of bitsOf(ready)) times[bit] = endedMs;
  }

  /** Discards when the agent that has left a row was READY. */
  forget(row: number, agentsPerSector: number): void {
    const times = this.#readyMs.get(Math.floor(row / agentsPerSector));
    if (times !== undefined) times[row % agentsPerSector] = Number.NEGATIVE_INFINITY;
  }

  /** When the last cascade ended in which an agent of these shares was READY, ms; undefined if there was none. */
  lastReadyMs(shares: Iterable<Pick<SectorShare, "sector" | "map">>): number | undefined {
    let lastMs = Number.NEGATIVE_INFINITY;
    for (const { sector, map } of shares) {
      const times = this.#readyMs.get(sector);
      if (times !== undefined) for (const bit of bitsOf(map)) lastMs = Math.max(lastMs, times[bit]);
    }
    return Number.isFinite(lastMs) ? lastMs : undefined;
  }

  /** Records a broadcast, sample or delegation, which has neither a T nor a quorum. */
  answers(
    kind: "broadcast" | "ask" | "delegate",
    { addressed, ready, conflict, skipped = 0 }: QuorumCounts,
    endedMs: number,
    elapsedMs: number,
  ): void {
    const transit = addressed - ready - conflict;
    const counts = { addressed, ready, conflict, transit, skipped, ...NO_TIMED };
    const achieved = ready === addressed;
    this.addOperation({ endedMs, kind, achieved, ...counts, elapsedMs });
  }

  /** Records that a worker with its sectors, or another `scope`, recovered after `ms`. */
  recovered(endedMs: number, ms: number, scope: RecoveryScope = "worker"): void {
    this.addRecovery(endedMs, { scope, ms });
  }

  /** Records a breaker's change. Its open period lasts through its trials, until it closes. */
  circuitChanged(nowMs: number, { action, scope, targetId: target, reason }: CircuitEvent): void {
    const open = this.#openBreakers.get(target);
    if (action !== "CLOSE") this.#openBreakers.set(target, open ?? { sinceMs: nowMs, reason });
    if (action !== "CLOSE" || open === undefined) return;
    this.#openBreakers.delete(target);
    const period = { target, reason: open.reason, openMs: nowMs - open.sinceMs };
    this.addBreakerPeriod(nowMs, scope === "cluster" ? "cluster" : "sector", period);
  }

  /** Samples availability and the conflict count; called about once a second. */
  tick(nowMs: number, activeShare: number, conflicts: number): void {
    this.sampleAvailability(nowMs, activeShare);
    if (nowMs - this.#sampledMs < SAMPLE_MS) return;
    this.#sampledMs = nowMs;
    this.#conflicts.push(conflicts);
    if (this.#conflicts.length > SAMPLES) this.#conflicts.shift();
  }

  /** Conflicts in the last hour, given the total since the start. */
  conflictsLastHour(conflicts: number): number {
    return conflicts - this.#conflicts[0];
  }

  /** How long ago the last cascade ended, ms; undefined when there was none. */
  sinceCascadeMs(nowMs: number): number | undefined {
    return this.#cascadeMs === undefined ? undefined : nowMs - this.#cascadeMs;
  }
}

/**
 * How long the attempts of an operation waited for a T that the caller chose, ms. That is the T of the first attempt that
 * reached an agent. If a later phase has a later T, the mesh has chosen it.
 */
function plannedWaitMs(attempts: readonly Ended[]): number {
  const sent = attempts.filter(({ nobody }) => nobody === undefined);
  const first = sent.at(0)?.gather.plan;
  if (first === undefined || (first.flags & OperationFlag.EARLIEST) !== 0) return 0;
  let waitMs = 0;
  for (const { gather, outcome } of sent) {
    const untilTMs = Math.max(0, first.arrivalMs - gather.plan.createdMs);
    // An attempt whose agents do not hold can end before T.
    waitMs += Math.min(untilTMs, outcome.quorumMs ?? outcome.elapsedMs);
  }
  return waitMs;
}
