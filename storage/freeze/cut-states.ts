import type { Cut } from "../../base/api/mesh/cut.ts";
import type { Preserved } from "../../base/api/services/freeze-api.ts";
import { isOver } from "../../base/coordination/registry/agent-state.ts";
import { createTopology, isNamedRow } from "../../base/coordination/topology/topology.ts";

const COUNT_BYTES = Uint32Array.BYTES_PER_ELEMENT;

/** Counts the saved and unsaved states of a cut. Named agents are in neither count: most of them are in the store. */
export function countStates(
  cut: Cut,
): Pick<Preserved, "snapshots" | "withoutSnapshot" | "losingState"> {
  const topology = createTopology(cut.topology);
  const saved = new Set(
    cut.snapshots.map(({ agent }) => agent).filter((agent) => !isNamedRow(topology, agent)),
  );
  const { state: states, handled } = cut.registry.columns;
  // A column of a cut is the bytes of its values.
  const hasHadTurn = (row: number): boolean =>
    handled?.subarray(row * COUNT_BYTES, (row + 1) * COUNT_BYTES).some(Boolean) ?? true;
  let [withoutSnapshot, losingState] = [0, 0];
  for (let row = 0; row < topology.agents; row++) {
    if (saved.has(row) || isNamedRow(topology, row) || isOver(states?.[row])) continue;
    withoutSnapshot++;
    if (hasHadTurn(row)) losingState++;
  }
  return { snapshots: saved.size, withoutSnapshot, losingState };
}
