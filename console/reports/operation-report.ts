/**
 * Aggregates one operation, or several in sequence, into one document. Counts are totals, and operation times are
 * quantiles over the operations. For several operations, a quantile over agents is the median of the per-operation
 * values.
 */

import type { Verb } from "../../base/api/actor/message.ts";
import type {
  CascadePhase,
  CascadeResult,
  CascadeStrategy,
  ConflictReport,
  ErrorSummary,
  GatherResult,
  RefusalReport,
  SkipCounts,
  TierReceipt,
} from "../../base/api/mesh/operation-api.ts";
import { addSkipCounts } from "../../base/api/mesh/skip-counts.ts";
import type { MomentQuantiles } from "../../base/api/services/live-api.ts";
import type { QuorumDecision } from "../../base/coordination/planning/quorum.ts";

/** Maximum conflicts, and refusals, listed in a document. All of them are counted. */
const MAX_CONFLICTS = 20;
const COUNTS = [
  "selected",
  "addressed",
  "ready",
  "conflict",
  "transit",
  "failed",
  "refused",
  "skipped",
] as const;
const TIMES = ["elapsedMs", "quorumMs", "idleMs", "latency"] as const;
const ERRORS = ["arrival", "acting", "release"] as const;
const TIERS = ["sectors", "clusters", "agents"] as const;
/** What is kept of every result. The rest can be large. */
const FIGURES = [...COUNTS, ...TIMES, ...ERRORS, ...TIERS, "coverage"] as const;
type Figures = Pick<CascadeResult, (typeof FIGURES)[number]>;
type Counts = Readonly<Record<(typeof COUNTS)[number], number>>;

/** Quantiles of |actual − planned| over agents, ms; NaN where there were none. */
export type ErrorQuantiles = MomentQuantiles;

/** One phase of the last priority-first cascade. */
export interface PhaseDocument extends Omit<CascadePhase, "result"> {
  readonly addressed: number;
  readonly ready: number;
}

/** What `scatter --json` and `cascade --json` print. */
export interface OperationDocument
  extends Counts,
    Pick<GatherResult, "coverage" | "skippedBy" | "leftOut" | "responseRate" | "idleMs"> {
  readonly command: "scatter" | "cascade";
  readonly verb: Verb;
  /** Only for a cascade. */
  readonly strategy?: CascadeStrategy;
  /** Set for `cascade --resume`, whose counts are of the agents that were left. */
  readonly isResumed?: true;
  /** The agents that `cascade --resume` would retry: their number, and the first few. Absent if there are none. */
  readonly unfinished?: {
    readonly count: number;
    readonly examples: readonly string[];
    /** A later operation has selected one of them, so a resume is refused. */
    readonly isOvertaken?: true;
  };
  /** Number of operations aggregated. */
  readonly count: number;
  /** How many of them reached their quorum. */
  readonly achieved: number;
  /** SUCCESS if all operations reached their quorum; otherwise the status of the last one that missed it. */
  readonly status: CascadeResult["status"];
  /** Id of the operation that `quorum` describes, for use with `trace`. */
  readonly operationId: string;
  /** The decision of the last operation that missed its quorum, or else of the last operation. */
  readonly quorum: QuorumDecision;
  /**
   * Quantiles over operations of the time until the quorum was READY and T had come, or until the end if the quorum was
   * missed. Time after that is spent only on waiting for stragglers.
   */
  readonly p50Ms: number;
  readonly p95Ms: number;
  readonly p99Ms: number;
  /** Quantiles over operations of the total time, including stragglers. */
  readonly elapsedMs: { readonly p50: number; readonly p95: number; readonly p99: number };
  /** |READY − T|. */
  readonly arrivalErrorMs: ErrorQuantiles;
  /** Agents whose time of acting at a T was reported. `coverage` also counts acts without a known time. */
  readonly acted: number;
  /** |acting − T|, with READY-hold. */
  readonly actErrorMs: ErrorQuantiles;
  /** |release − planned release|. */
  readonly releaseErrorMs: ErrorQuantiles;
  /** Shares of the agents that were READY, and acted, within 50 ms of T. */
  readonly arrivalWithin50: number;
  readonly actWithin50: number;
  /** Share of the agents that were READY within the arrival window. */
  readonly arrivalWithinWindow: number;
  /** From sending to READY, over agents. */
  readonly latencyMs: { readonly p50: number; readonly p95: number; readonly p99: number };
  /** Totals per tier of a cascade. `elapsedMs` is the median time until a tier's last confirmation. */
  readonly tiers?: Readonly<Record<"sectors" | "clusters" | "agents", TierReceipt>>;
  readonly phases?: readonly PhaseDocument[];
  /** The first conflicts and refusals. */
  readonly conflicts: readonly ConflictReport[];
  readonly refusals: readonly RefusalReport[];
}

/** What the operations have in common. */
export type OperationHead = Pick<OperationDocument, "command" | "verb" | "strategy" | "isResumed">;

/** Accumulates operation results. */
export class OperationTally {
  readonly #head: OperationHead;
  readonly #runs: Figures[] = [];
  readonly #conflicts: ConflictReport[] = [];
  readonly #refusals: RefusalReport[] = [];
  #skippedBy: SkipCounts = {};
  #achieved = 0;
  #last: GatherResult | CascadeResult | undefined;
  #missed: GatherResult | CascadeResult | undefined;

  constructor(head: OperationHead) {
    this.#head = head;
  }

  /** Adds a result. */
  add(result: GatherResult | CascadeResult): void {
    this.#last = result;
    if (result.quorum.achieved) this.#achieved++;
    else this.#missed = result;
    const figures = FIGURES.map((name) => [name, (result as Partial<Figures>)[name]]);
    this.#runs.push(Object.fromEntries(figures));
    this.#skippedBy = addSkipCounts([this.#skippedBy, result.skippedBy]);
    this.#conflicts.push(...result.conflicts.slice(0, MAX_CONFLICTS - this.#conflicts.length));
    this.#refusals.push(...result.refusals.slice(0, MAX_CONFLICTS - this.#refusals.length));
  }

  /** The document for all added results. Throws RangeError if there are none. */
  document(): OperationDocument {
    const last = this.#last;
    if (last === undefined) throw new RangeError("operations: expected at least one, got 0");
    const shown = this.#missed ?? last;
    const runs = this.#runs;
    const counts = Object.fromEntries(COUNTS.map((name) => [name, sum(runs, name)])) as Counts;
    const covered = runs.reduce((all, run) => all + Math.round(run.coverage * run.selected), 0);
    // An operation without a T, or with no READY agent, has no error samples.
    const [arrival, acting, release] = ERRORS.map((name) =>
      runs.map((run) => run[name]).filter(({ count }) => count > 0),
    );
    const latencies = runs.map(({ latency }) => latency);
    const toQuorum = percentiles(runs.map(({ quorumMs, elapsedMs }) => quorumMs ?? elapsedMs));
    const tier = (name: (typeof TIERS)[number]): TierReceipt => {
      const all = runs.map((run) => run[name]);
      const elapsedMs = median(all, "elapsedMs");
      return { expected: sum(all, "expected"), reached: sum(all, "reached"), elapsedMs };
    };
    return {
      ...this.#head,
      count: runs.length,
      achieved: this.#achieved,
      status: shown.status,
      operationId: shown.operationId,
      quorum: shown.quorum,
      coverage: covered / Math.max(1, counts.selected),
      ...counts,
      skippedBy: this.#skippedBy,
      ...(last.leftOut && { leftOut: last.leftOut }),
      responseRate: counts.ready / counts.addressed,
      p50Ms: toQuorum.p50,
      p95Ms: toQuorum.p95,
      p99Ms: toQuorum.p99,
      elapsedMs: percentiles(runs.map(({ elapsedMs }) => elapsedMs)),
      arrivalErrorMs: medians(arrival, ["p50", "p90", "p99"]),
      acted: sum(acting, "count"),
      actErrorMs: medians(acting, ["p50", "p90", "p99"]),
      releaseErrorMs: medians(release, ["p50", "p90", "p99"]),
      arrivalWithin50: shareOf(arrival, "within50"),
      actWithin50: shareOf(acting, "within50"),
      arrivalWithinWindow: shareOf(arrival, "withinWindow"),
      idleMs: median(runs, "idleMs"),
      latencyMs: medians(latencies, ["p50", "p95", "p99"]),
      ...("strategy" in last && {
        tiers: { sectors: tier("sectors"), clusters: tier("clusters"), agents: tier("agents") },
        phases: last.phases.map(({ class: name, threshold, result, degraded }) => ({
          class: name,
          threshold,
          addressed: result.addressed,
          ready: result.ready,
          degraded,
        })),
      }),
      conflicts: this.#conflicts,
      refusals: this.#refusals,
    };
  }
}

type Rows<Name extends string> = readonly Readonly<Record<Name, number>>[];

function sum<Name extends string>(rows: Rows<Name>, name: Name): number {
  return rows.reduce((all, row) => all + row[name], 0);
}

/** By nearest rank; NaN without figures. */
function percentiles(figures: readonly number[]): OperationDocument["elapsedMs"] {
  const sorted = figures.toSorted((one, other) => one - other);
  const at = (share: number): number => sorted[Math.ceil(share * sorted.length) - 1] ?? Number.NaN;
  return { p50: at(0.5), p95: at(0.95), p99: at(0.99) };
}

function median<Name extends string>(rows: Rows<Name>, name: Name): number {
  return percentiles(rows.map((row) => row[name])).p50;
}

function medians<Name extends string>(rows: Rows<NoInfer<Name>>, names: Name[]): Rows<Name>[0] {
  return Object.fromEntries(names.map((name) => [name, median(rows, name)])) as Rows<Name>[0];
}

/** Over the agents of all operations. */
function shareOf(errors: readonly ErrorSummary[], name: "within50" | "withinWindow"): number {
  return errors.reduce((all, each) => all + each[name] * each.count, 0) / sum(errors, "count");
}
