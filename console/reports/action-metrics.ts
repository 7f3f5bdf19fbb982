/** Prometheus metrics of named agents, by kind and action. No label has a key. */
import type { ActionActivity, NamedAgents } from "../../base/api/named/named-agents.ts";
import { familiesText, type HistogramSeries, histogramText, type Labels } from "./metrics-text.ts";

/** Actions that get their own series. The rest share those of {@link OTHER}. */
export const MAX_ACTIONS = 200;
const OTHER: Labels = { kind: "(other)", action: "(other)" };

/** The actions that have series. They keep them, because a counter must not move to another series. */
const admitted = new WeakMap<NamedAgents, Set<string>>();

/** One set of labels, and the actions that count under it. */
interface Series {
  readonly labels: Labels;
  readonly actions: ActionActivity[];
}

/** Never rejects. The figures are this node's. */
export async function actionMetrics(named: NamedAgents): Promise<string> {
  const kinds = await named.activity();
  const known = admitted.get(named) ?? new Set<string>();
  admitted.set(named, known);
  const series: Series[] = [];
  const others: ActionActivity[] = [];
  for (const [i, { name: kind, actions }] of kinds.entries()) {
    // An action that has not been called is 0, so that a rate shows its first errors.
    const names = new Set([
      ...Object.keys(named.kinds[i].actions),
      ...actions.map(({ name }) => name),
    ]);
    for (const action of names) {
      const own = actions.filter(({ name }) => name === action);
      if (known.size < MAX_ACTIONS) known.add(`${kind}.${action}`);
      if (known.has(`${kind}.${action}`)) series.push({ labels: { kind, action }, actions: own });
      else others.push(...own);
    }
  }
  if (others.length > 0) series.push({ labels: OTHER, actions: others });
  const byAction = (value: (action: ActionActivity) => number | undefined) =>
    series.map(({ labels, actions }) => [labels, sumOf(actions, value)] as const);
  const byKind = (field: "backlog" | "subscribers" | "watches") =>
    kinds.map((each) => [{ kind: each.name }, each[field]] as const);
  const families = familiesText({
    mesh_action_calls_total: ["Calls of an action.", byAction(({ calls }) => calls)],
    mesh_action_errors_total: [
      "Calls that failed, other than by a refusal.",
      byAction(({ errors, refusals = 0 }) => errors - refusals),
    ],
    mesh_action_refusals_total: [
      "Calls that the action or its input schema refused.",
      byAction(({ refusals }) => refusals),
    ],
    mesh_runs_failed_total: [
      "Runs that have ended as failed.",
      byAction(({ failedRuns }) => failedRuns),
    ],
    mesh_named_backlog: ["Calls that wait at the agents of a kind.", byKind("backlog")],
    mesh_named_watches: ["Open watches.", byKind("watches")],
    mesh_named_subscriptions: ["Open subscriptions.", byKind("subscribers")],
    mesh_client_connections: [
      "Connected clients.",
      sumOf([...named.port.servers], ({ connections }) => connections),
    ],
  });
  return families + durationsText(series);
}

function durationsText(series: readonly Series[]): string {
  let boundsMs: readonly number[] = [];
  const timed = series.flatMap(({ labels, actions }): HistogramSeries[] => {
    const all = actions.flatMap(({ durations }) => durations ?? []);
    if (all.length === 0) return [];
    boundsMs = all[0].boundsMs;
    const below = boundsMs.map((_, i) => sumOf(all, (each) => each.below[i]));
    return [
      {
        labels,
        below,
        count: sumOf(all, ({ count }) => count),
        sum: sumOf(all, ({ sumMs }) => sumMs) / 1_000,
      },
    ];
  });
  if (timed.length === 0) return "";
  const help = "Durations of a sample of an action's calls, without their time in the mailbox.";
  return histogramText(
    "mesh_action_duration_seconds",
    help,
    boundsMs.map((ms) => ms / 1_000),
    ...timed,
  );
}

function sumOf<T>(items: readonly T[], value: (item: T) => number | undefined): number {
  return items.reduce((sum, item) => sum + (value(item) ?? 0), 0);
}
