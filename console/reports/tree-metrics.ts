/** Prometheus metrics by group, role and schedule. No label has a cluster's number or an agent's key. */
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { Live } from "../../base/api/services/live-api.ts";
import { getOrCreate } from "../../base/coordination/primitives/bounded-map.ts";
import type { Families, Labels } from "./metrics-text.ts";

/** Pairs of a group and a role that get their own series. Schedules have the same limit. */
export const MAX_OWN_SERIES = 500;
const OTHER = "(other)";

/** Later groups share one series for each role that has a series already, so that a sum by role stays whole. */
export function roleFamilies(live: Live): Families {
  const loads = live.roleLoads();
  const roles = new Set(loads.slice(0, MAX_OWN_SERIES).map(({ role }) => role));
  const sums = summing(loads, ({ group, role }, isOwn) =>
    isOwn ? { group, role } : { group: OTHER, role: roles.has(role) ? role : OTHER },
  );
  return {
    mesh_role_agents: ["Agents of a role on this node.", sums(({ agents }) => agents)],
    mesh_role_active_agents: ["Those that are active.", sums(({ active }) => active)],
    mesh_role_mailbox_messages: ["Messages waiting at them.", sums(({ messages }) => messages)],
    mesh_role_restarts_total: [
      "Restarts of them and their children.",
      sums(({ restarts }) => restarts),
    ],
  };
}

/**
 * A schedule that has not run yet is 0, so that a rate shows its first miss. A miss during a downtime is counted before the first
 * scrape, so no rate shows it; the gauge does.
 */
export function scheduleFamilies({
  live,
  operations,
}: Pick<Mesh, "live" | "operations">): Families {
  const labelsOf = (name: string, isOwn: boolean): Labels => ({ schedule: isOwn ? name : OTHER });
  const sums = summing(live.scheduleCounts(), ({ schedule }, isOwn) => labelsOf(schedule, isOwn));
  const stored = summing(operations.schedules(), ({ name }, isOwn) => labelsOf(name, isOwn));
  return {
    mesh_schedule_occurrences_total: [
      "Occurrences that have ended, without cancelled ones.",
      sums(({ ended }) => ended),
    ],
    mesh_schedule_quorums_missed_total: [
      "Those that missed their quorum or failed.",
      sums(({ missed }) => missed),
    ],
    mesh_schedule_failing: [
      "Whether the last occurrence is a miss, or the schedule is over a day ahead of the clock.",
      stored(({ last, silentUntilMs }) =>
        Number(last?.miss !== undefined || silentUntilMs !== undefined),
      ),
    ],
  };
}

/** Returns what sums a figure over the items that have the same labels. */
function summing<Item>(
  items: readonly Item[],
  labelsOf: (item: Item, isOwn: boolean) => Labels,
): (figure: (item: Item) => number) => [Labels, number][] {
  const series = new Map<string, { readonly labels: Labels; readonly members: Item[] }>();
  for (const [nth, item] of items.entries()) {
    const labels = labelsOf(item, nth < MAX_OWN_SERIES);
    getOrCreate(series, JSON.stringify(labels), () => ({ labels, members: [] })).members.push(item);
  }
  return (figure) =>
    Array.from(series.values(), ({ labels, members }) => [
      labels,
      members.reduce((sum, item) => sum + figure(item), 0),
    ]);
}
