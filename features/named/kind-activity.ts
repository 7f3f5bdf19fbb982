import type { ActionActivity, KindActivity } from "../../base/api/named/named-agents.ts";
import { namedRowsOf } from "../../base/coordination/topology/topology.ts";
import { type ActionReport, DURATION_BOUNDS_MS, type WorkerReport } from "./action-counters.ts";
import { ActionTotals } from "./action-totals.ts";
import type { MainParts } from "./main.ts";

/** Time that a worker gets to report, ms. */
const REPORT_MS = 800;
/** An action is reported as failing once its recent failures outnumber its other calls by this many. */
const FAILING_FROM = 5;

/**
 * Collects the activity of each kind. `targets` maps each worker to a coordinator on it. `subscribers` and `watches`
 * are counts by kind.
 */
export type ReadActivity = (
  targets: ReadonlyMap<number, number>,
  subscribers: ReadonlyMap<string, number>,
  watches: ReadonlyMap<string, number>,
) => Promise<KindActivity[]>;

/** Adds up the counters of this node's workers. */
export function activityReader({ main, table, kinds: outline }: MainParts): ReadActivity {
  const totals = new ActionTotals();

  function backlogsOf(kinds: number): Float64Array {
    const { topology, registry } = main.thread.view;
    const backlogs = new Float64Array(kinds);
    for (let sector = 0; sector < topology.sectors; sector++) {
      const { from, to } = namedRowsOf(topology, sector);
      for (let row = from; row < to; row++) {
        const kind = table.kindOf(row);
        if (kind >= 0) backlogs[kind] += registry.queueDepth[row];
      }
    }
    return backlogs;
  }

  return async function read(targets, subscribers, watches) {
    const kinds = outline();
    const answers = await Promise.all(
      Array.from(targets, async ([worker, target]) => {
        const report = await main.requests
          .ask(target, { verb: "count-calls" }, REPORT_MS)
          .catch(() => undefined);
        if (report === undefined || !("kinds" in Object(report))) return undefined;
        totals.record(worker, report as WorkerReport, kinds);
        return report as WorkerReport;
      }),
    );
    const backlogs = backlogsOf(kinds.length);
    return kinds.map(({ name, actions, remote }, i) => {
      const reports = totals.reportsOf(i);
      const names = remote
        ? [...new Set(reports.map(({ action }) => action))].sort()
        : Object.keys(actions);
      const unreadable = answers.flatMap((answer) => answer?.unreadable?.[i] ?? []);
      return {
        name,
        backlog: backlogs[i],
        subscribers: subscribers.get(name) ?? 0,
        watches: watches.get(name) ?? 0,
        actions: names.flatMap((action) => merged(action, reports) ?? []),
        ...(unreadable.length > 0 && {
          unreadable: { ...unreadable[0], agents: unreadable.flatMap(({ agents }) => agents) },
        }),
      };
    });
  };
}

function merged(name: string, all: readonly ActionReport[]): ActionActivity | undefined {
  const reports = all.filter(({ action }) => action === name);
  if (reports.length === 0) return undefined;
  const sum = (of: (report: ActionReport) => number): number =>
    reports.reduce((total, report) => total + of(report), 0);
  const [count, sumMs] = [sum(({ timed }) => timed), sum(({ totalMs }) => totalMs)];
  const [last] = reports
    .flatMap(({ lastFailure }) => lastFailure ?? [])
    .sort((a, b) => b.atMs - a.atMs);
  const isFailing = sum(({ excessFailures }) => excessFailures) >= FAILING_FROM;
  const [refusals, failedRuns] = [sum((each) => each.refusals), sum((each) => each.failedRuns)];
  return {
    name,
    calls: sum(({ calls }) => calls),
    errors: sum(({ errors }) => errors),
    ...(refusals > 0 && { refusals }),
    ...(failedRuns > 0 && { failedRuns }),
    ...(isFailing && { failing: { agent: last.agent, error: last.error } }),
    ...(count > 0 && {
      meanMs: sumMs / count,
      maxMs: Math.max(...reports.map(({ maxMs }) => maxMs)),
      durations: {
        boundsMs: DURATION_BOUNDS_MS,
        below: DURATION_BOUNDS_MS.map((_, i) => sum(({ below }) => below[i])),
        count,
        sumMs,
      },
    }),
  };
}
