import type { Cut } from "../../base/api/mesh/cut.ts";
import type { IsolatedPart } from "../../base/api/mesh/node-api.ts";
import { QUARANTINED } from "../../base/coordination/registry/agent-state.ts";
import { indexOfAddress } from "../../base/coordination/topology/address.ts";
import { createTopology, sectorOf } from "../../base/coordination/topology/topology.ts";

/** The parts that were isolated for a threat when the cut was taken, excluding agents already replaced. */
export function isolatedIn({ guards, topology, registry }: Cut): readonly IsolatedPart[] {
  const places = createTopology(topology);
  return (guards?.threats ?? []).flatMap(({ kind, subject, evidence }) => {
    const index = indexOfAddress(places, subject);
    const isIsolated =
      kind === "rogue_agent"
        ? registry.columns.state?.[index] === QUARANTINED
        : index >= 0 && sectorOf(places, index) >= 0;
    return isIsolated ? [{ kind, subject, evidence: evidence[0] }] : [];
  });
}
