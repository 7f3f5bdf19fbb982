import type { Cut } from "../../base/api/mesh/cut.ts";
import type { Preserved } from "../../base/api/services/freeze-api.ts";
import { isOver } from "../../base/coordination/registry/agent-state.ts";
import { createTopology, isNamedRow } from "../../base/coordination/topology/topology.ts";

/** Counts the saved and unsaved states of a cut. Named agents are in neither count: most of them are in the store. */
export function countStates(cut: Cut): Pick<Preserved, "snapshots" | "withoutSnapshot"> {
  const topology = createTopology(cut.topology);
  const saved = new Set(
    cut.snapshots.map(({ agent }) => agent).filter((agent) => !isNamedRow(topology, agent)),
  );
  const states = cut.registry.columns.state;
  let withoutSnapshot = 0;
  for (let row = 0; row < topology.agents; row++)
    if (!saved.has(row) && !isNamedRow(topology, row) && !isOver(states?.[row])) withoutSnapshot++;
  return { snapshots: saved.size, withoutSnapshot };
}
