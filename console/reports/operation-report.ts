/**
 * Aggregates one operation, or several in sequence, into one document. Counts are totals, and operation times are
 * quantiles over the operations. For several operations, a quantile over agents is the median of the per-operation
 * values.
 */
import type { Verb } from "../../api/actor/message.ts";
import type {
  CascadeResult,
  CascadeStrategy,
  ConflictReport,
  ErrorSummary,
  GatherResult,
  RefusalReport,
  SkipCounts,
  TierReceipt,
} from "../../api/mesh/operation-api.ts";
import { addSkipCounts } from "../../api/mesh/skip-counts.ts";
import type { QuorumDecision } from "../../coordination/planning/quorum.ts";
import type { ImpedanceClass } from "../../coordination/topology/impedance-class.ts";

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
type Counts = Readonly<Record<(typeof COUNTS)[number], number>>;

/** Quantiles of |actual − planned| over agents, ms; NaN where there were none. */
export interface ErrorQuantiles {
  readonly p50: number;
  readonly p90: number;
  readonly p99: number;
}

/** One phase of the last priority-first cascade. */
export interface PhaseDocument {
  readonly class: ImpedanceClass;
  readonly threshold: number;
  readonly addressed: number;
  readonly ready: number;
  readonly degraded: boolean;
}

/** What `scatter --json` and `cascade --json` print. */
export interface OperationDocument extends Counts {
  readonly command: "scatter" | "cascade";
  readonly verb: Verb;
  /** Only for a cascade. */
  readonly strategy?: CascadeStrategy;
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
  /** Agents that acted ÷ selected. */
  readonly coverage: number;
  readonly skippedBy: SkipCounts;
  /** READY ÷ addressed. */
  readonly responseRate: number;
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
  /** Agents that are known to have acted at a T. A device must report that. */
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
  /** Mean time that agents were READY before T, ms. */
  readonly idleMs: number;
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
export type OperationHead = Pick<OperationDocument, "command" | "verb" | "strategy">;

/** Accumulates operation results. */
export class OperationTally {
  readonly #head: OperationHead;
  readonly #counts = new Series<keyof Counts | "achieved" | "covered">();
  readonly #times = new Series<"elapsedMs" | "quorumMs" | "idleMs" | "p50" | "p95" | "p99">();
  readonly #errors = {
    arrival: new ErrorSeries(),
    acting: new ErrorSeries(),
    release: new ErrorSeries(),
  };
  readonly #tiers = {
    sectors: new TierSeries(),
    clusters: new TierSeries(),
    agents: new TierSeries(),
  };
  readonly #conflicts: ConflictReport[] = [];
  readonly #refusals: RefusalReport[] = [];
  #skippedBy: SkipCounts = {};
  #count = 0;
  #last: GatherResult | CascadeResult | undefined;
  #missed: GatherResult | CascadeResult | undefined;

  constructor(head: OperationHead) {
    this.#head = head;
  }

  /** Adds a result. */
  add(result: GatherResult | CascadeResult): void {
    this.#last = result;
    this.#count++;
    if (!result.quorum.achieved) this.#missed = result;
    for (const name of COUNTS) this.#counts.add({ [name]: result[name] });
    const covered = Math.round(result.coverage * result.selected);
    this.#counts.add({ achieved: Number(result.quorum.achieved), covered });
    this.#skippedBy = addSkipCounts([this.#skippedBy, result.skippedBy]);
    const { elapsedMs, quorumMs = elapsedMs, idleMs, latency } = result;
    this.#times.add({ elapsedMs, quorumMs, idleMs, ...latency });
    for (const name of ["arrival", "acting", "release"] as const)
      this.#errors[name].addSummary(result[name]);
    if ("strategy" in result)
      for (const name of ["sectors", "clusters", "agents"] as const)
        this.#tiers[name].add(result[name]);
    this.#conflicts.push(...result.conflicts.slice(0, MAX_CONFLICTS - this.#conflicts.length));
    this.#refusals.push(...result.refusals.slice(0, MAX_CONFLICTS - this.#refusals.length));
  }

  /** The document for all added results. Throws RangeError if there are none. */
  document(): OperationDocument {
    const last = this.#last;
    if (last === undefined) throw new RangeError("operations: expected at least one, got 0");
    const shown = this.#missed ?? last;
    const times = this.#times;
    const counts = Object.fromEntries(
      COUNTS.map((name) => [name, this.#counts.sum(name)]),
    ) as Counts;
    const { arrival, acting, release } = this.#errors;
    const { sectors, clusters, agents } = this.#tiers;
    const [p50, p95, p99] = [0.5, 0.95, 0.99].map((share) => times.quantile("elapsedMs", share));
    return {
      ...this.#head,
      count: this.#count,
      achieved: this.#counts.sum("achieved"),
      status: shown.status,
      operationId: shown.operationId,
      quorum: shown.quorum,
      coverage: this.#counts.sum("covered") / Math.max(1, counts.selected),
      ...counts,
      skippedBy: this.#skippedBy,
      responseRate: counts.ready / counts.addressed,
      p50Ms: times.median("quorumMs"),
      p95Ms: times.quantile("quorumMs", 0.95),
      p99Ms: times.quantile("quorumMs", 0.99),
      elapsedMs: { p50, p95, p99 },
      arrivalErrorMs: arrival.quantiles(),
      acted: acting.sum("count"),
      actErrorMs: acting.quantiles(),
      releaseErrorMs: release.quantiles(),
      arrivalWithin50: arrival.share("within50"),
      actWithin50: acting.share("within50"),
      arrivalWithinWindow: arrival.share("withinWindow"),
      idleMs: times.median("idleMs"),
      latencyMs: { p50: times.median("p50"), p95: times.median("p95"), p99: times.median("p99") },
      ...("strategy" in last && {
        tiers: { sectors: sectors.total(), clusters: clusters.total(), agents: agents.total() },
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

/** Figures by name, one for each operation that has it. */
class Series<Name extends string> {
  readonly #figures: Partial<Record<string, number[]>> = {};

  add(figures: Partial<Record<Name, number | undefined>>): void {
    for (const [name, figure] of Object.entries<number | undefined>(figures)) {
      this.#figures[name] ??= [];
      if (figure !== undefined) this.#figures[name].push(figure);
    }
  }

  sum(name: Name): number {
    return this.#figures[name]?.reduce((sum, figure) => sum + figure, 0) ?? 0;
  }

  /** The nearest-rank quantile; NaN without figures. */
  quantile(name: Name, share: number): number {
    const sorted = this.#figures[name]?.toSorted((one, other) => one - other) ?? [];
    return sorted[Math.max(0, Math.ceil(share * sorted.length) - 1)] ?? Number.NaN;
  }

  median(name: Name): number {
    return this.quantile(name, 0.5);
  }
}

class ErrorSeries extends Series<keyof ErrorSummary> {
  addSummary({ count, p50, p90, p99, within50, withinWindow }: ErrorSummary): void {
    // An operation without a T, or with no READY agent, has no error samples.
    if (count === 0) return;
    this.add({
      count,
      p50,
      p90,
      p99,
      within50: within50 * count,
      withinWindow: withinWindow * count,
    });
  }

  quantiles(): ErrorQuantiles {
    return { p50: this.median("p50"), p90: this.median("p90"), p99: this.median("p99") };
  }

  /** Over the agents of all operations. */
  share(name: "within50" | "withinWindow"): number {
    return this.sum(name) / this.sum("count");
  }
}

class TierSeries extends Series<keyof TierReceipt> {
  total(): TierReceipt {
    const elapsedMs = this.median("elapsedMs");
    return { expected: this.sum("expected"), reached: this.sum("reached"), elapsedMs };
  }
}
