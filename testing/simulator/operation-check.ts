import type { CascadeResult, GatherResult } from "../../base/api/mesh/operation-api.ts";
import { indexOfAddress } from "../../base/coordination/topology/address.ts";
import type { Topology } from "../../base/coordination/topology/topology.ts";
import { type Oracle, SMALL_AGENTS } from "./oracle.ts";

/**
 * Checks that each agent of an operation is accounted for once, and is READY only if it or a stand-in said so. For a
 * large mesh only the totals are checked.
 */
export function checkOperation(
  result: GatherResult | CascadeResult,
  oracle: Oracle,
  topology: Topology,
  mayHedge: boolean,
): void {
  const { operationId, selected, addressed, ready, conflict, transit, skipped } = result;
  const accuse = (detail: string): void => oracle.accuse("accounted", `${operationId}: ${detail}`);
  if (selected !== addressed + skipped)
    accuse(`${selected} selected are not ${addressed} addressed and ${skipped} skipped`);
  if (addressed !== ready + conflict + transit || transit < 0)
    accuse(
      `${addressed} addressed are not ${ready} READY, ${conflict} CONFLICT, ${transit} TRANSIT`,
    );
  if (topology.agents > SMALL_AGENTS) return;
  const seen = new Set<number>();
  const counts = { ready: 0, conflict: 0, transit: 0, skipped: 0 };
  for (const { address, state, skipped: isSkipped } of result.outcomes()) {
    const agent = indexOfAddress(topology, address);
    if (seen.has(agent)) accuse(`${address} is accounted for twice`);
    seen.add(agent);
    if (isSkipped) counts.skipped++;
    else if (state === 1) counts.ready++;
    else if (state === -1) counts.conflict++;
    else counts.transit++;
    // A stand-in may have answered READY on its behalf.
    if (isSkipped || state === 0 || (mayHedge && state === 1)) continue;
    if (oracle.hasAnswered(agent, operationId, state) === false)
      accuse(`${address} counts as ${state === 1 ? "READY" : "CONFLICT"} and has not said so`);
  }
  if (seen.size !== selected) accuse(`${seen.size} outcomes of ${selected} selected`);
  if (counts.ready !== ready || counts.conflict !== conflict || counts.skipped !== skipped)
    accuse(`outcomes ${JSON.stringify(counts)} do not add up to ${ready}, ${conflict}, ${transit}`);
}
