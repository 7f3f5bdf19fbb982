/** Keeps the counts of actions on main, so that they outlive the workers that made them. */
import type { KindOutline } from "../../base/api/named/named-agents.ts";
import { type ActionReport, OTHER_ACTIONS, type WorkerReport } from "./action-counters.ts";

/**
 * Maximum action names of a remote kind. A worker limits its own names, but each successor could bring new ones. Further
 * names count as {@link OTHER_ACTIONS}.
 */
const MAX_REMOTE_ACTIONS = 1_000;

/** The counts of one kind. */
interface KindTotals {
  /** By worker: its latest report, which also applies while the worker is blocked and does not answer. */
  readonly running: Map<number, readonly ActionReport[]>;
  /** By action: the sum of the last reports of the workers that have been replaced. */
  readonly replaced: Map<string, ActionReport>;
  /** The action names that have been admitted. */
  readonly names: Set<string>;
}

/** The reports of this node's workers and of their predecessors. No sum of their counts ever falls. */
export class ActionTotals {
  /** By the index of the kind. */
  readonly #kinds: KindTotals[] = [];
  /** By worker: the epoch of its latest report. */
  readonly #epochs = new Map<number, number>();

  /** Records a worker's report of these `outlines`. A report that its successor's has overtaken is ignored. */
  record(
    worker: number,
    { epoch, kinds }: WorkerReport,
    outlines: readonly Pick<KindOutline, "remote">[],
  ): void {
    const knownEpoch = this.#epochs.get(worker) ?? epoch;
    if (epoch < knownEpoch) return;
    this.#epochs.set(worker, epoch);
    for (const [index, reports] of kinds.entries()) {
      const totals = this.#totalsOf(index);
      if (epoch > knownEpoch) retire(totals, worker);
      totals.running.set(
        worker,
        outlines[index]?.remote ? reports.map((report) => admitted(totals, report)) : reports,
      );
    }
  }

  /** The reports to add up for the kind with this index. An action may have several. */
  reportsOf(kind: number): ActionReport[] {
    const { replaced, running } = this.#totalsOf(kind);
    return [...replaced.values(), ...[...running.values()].flat()];
  }

  #totalsOf(kind: number): KindTotals {
    this.#kinds[kind] ??= { running: new Map(), replaced: new Map(), names: new Set() };
    return this.#kinds[kind];
  }
}

function admitted({ names }: KindTotals, report: ActionReport): ActionReport {
  if (names.size < MAX_REMOTE_ACTIONS) names.add(report.action);
  return names.has(report.action) ? report : { ...report, action: OTHER_ACTIONS };
}

function retire({ running, replaced }: KindTotals, worker: number): void {
  for (const report of running.get(worker) ?? []) {
    const earlier = replaced.get(report.action);
    // Only its worker can end a run of failures, so a replaced worker's would make the action fail permanently.
    const counts = { ...report, excessFailures: 0, lastFailure: undefined };
    replaced.set(report.action, earlier === undefined ? counts : sumOf(earlier, counts));
  }
}

function sumOf(one: ActionReport, other: ActionReport): ActionReport {
  return {
    ...one,
    calls: one.calls + other.calls,
    errors: one.errors + other.errors,
    refusals: one.refusals + other.refusals,
    failedRuns: one.failedRuns + other.failedRuns,
    timed: one.timed + other.timed,
    totalMs: one.totalMs + other.totalMs,
    maxMs: Math.max(one.maxMs, other.maxMs),
    below: one.below.map((count, bucket) => count + other.below[bucket]),
  };
}
