import type { RoleLoad } from "../../base/api/services/live-api.ts";
import { countAgents } from "../thread/census.ts";
import type { ThreadView } from "../thread/memory.ts";
import { restartsOf } from "./restarts.ts";

/** Sums the registry's columns by the groups and roles of the tree. */
export function roleLoads(view: ThreadView): RoleLoad[] {
  const { registry, placement } = view;
  const { tree } = view.topology;
  if (tree === undefined) return [];
  return tree.layout.flatMap(({ name: group, roles }, index) => {
    let place = 0;
    return roles.map(({ name: role, count }) => {
      const load = { group, role, agents: 0, active: 0, messages: 0, restarts: 0 };
      for (const cluster of tree.clustersOf[index]) {
        const from = cluster * tree.agentsPerCluster + place;
        // A cluster that has left for another node keeps its restarts here, so that the counter does not fall.
        for (let row = from; row < from + count; row++) load.restarts += restartsOf(registry, row);
        if (placement[from] === 0) continue;
        const { total, active } = countAgents(view, from, from + count);
        load.agents += total;
        load.active += active;
        for (let row = from; row < from + count; row++) load.messages += registry.queueDepth[row];
      }
      place += count;
      return load;
    });
  });
}
