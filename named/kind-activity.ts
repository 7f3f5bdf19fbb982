import type { ActionActivity, KindActivity } from "../api/named/named-agents.ts";
import { namedRowsOf } from "../coordination/topology/topology.ts";
import type { ActionReport } from "./action-counters.ts";
import type { MainParts } from "./main.ts";

/** Time that a worker gets to report, ms. */
const REPORT_MS = 800;

/** A worker's actions that have been called, by the index of their kind. */
export interface WorkerReport {
  readonly kinds: readonly (readonly ActionReport[])[];
}

/** Adds up the counters of this node's workers. `targets` has an address on each worker. */
export function activityReader({
  main,
  table,
  kinds: outline,
}: MainParts): (
  targets: ReadonlyMap<number, number>,
  subscribers: ReadonlyMap<string, number>,
) => Promise<KindActivity[]> {
  /** A worker that is blocked counts with its latest report. */
  const latest = new Map<number, WorkerReport>();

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

  return async function read(targets, subscribers) {
    const kinds = outline();
    await Promise.all(
      Array.from(targets, async ([worker, target]) => {
        const report = await main.requests
          .ask(target, { verb: "count-calls" }, REPORT_MS)
          .catch(() => undefined);
        if (report !== undefined && "kinds" in Object(report))
          latest.set(worker, report as WorkerReport);
      }),
    );
    const backlogs = backlogsOf(kinds.length);
    return kinds.map(({ name, actions, remote }, i) => {
      const reports = [...latest.values()].flatMap((report) => report.kinds[i] ?? []);
      const names = remote
        ? [...new Set(reports.map(([action]) => action))].sort()
        : Object.keys(actions);
      return {
        name,
        backlog: backlogs[i],
        subscribers: subscribers.get(name) ?? 0,
        actions: names.flatMap((action) => merged(action, reports) ?? []),
      };
    });
  };
}

function merged(name: string, reports: readonly ActionReport[]): ActionActivity | undefined {
  const sum = { calls: 0, errors: 0, timed: 0, totalMs: 0, maxMs: 0 };
  for (const [action, calls, errors, timed, totalMs, maxMs] of reports) {
    if (action !== name) continue;
    sum.calls += calls;
    sum.errors += errors;
    sum.timed += timed;
    sum.totalMs += totalMs;
    sum.maxMs = Math.max(sum.maxMs, maxMs);
  }
  const { calls, errors, timed, totalMs, maxMs } = sum;
  if (calls + errors === 0) return undefined;
  return { name, calls, errors, ...(timed > 0 && { meanMs: totalMs / timed, maxMs }) };
}
