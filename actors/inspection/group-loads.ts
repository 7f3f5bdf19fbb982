import type { Clock } from "../../base/api/actor/ports.ts";
import type { GroupLevel, GroupLoad, Live } from "../../base/api/services/live-api.ts";
import { CountRates } from "../../base/coordination/primitives/count-rates.ts";
import { totalDelayOf } from "../../base/coordination/registry/agent-impedance.ts";
import { isBeating } from "../../base/coordination/registry/heartbeat.ts";
import { clusterAddress, sectorAddress } from "../../base/coordination/topology/address.ts";
import { countAgents } from "../thread/census.ts";
import type { ThreadView } from "../thread/memory.ts";

/** Sums the registry's columns by cluster or sector, on demand. */
export function groupLoads(view: ThreadView, clock: Clock): Live["loads"] {
  const { registry, topology, placement, clusters, sectors } = view;
  const rates = {
    cluster: new CountRates(topology.clusters),
    sector: new CountRates(topology.sectors),
  };
  return (level: GroupLevel): readonly GroupLoad[] => {
    const { meanImpedance } = level === "cluster" ? clusters : sectors;
    const size = level === "cluster" ? topology.agentsPerCluster : topology.agentsPerSector;
    const handled = new Uint32Array(topology.agents / size);
    for (let row = 0; row < topology.agents; row++)
      handled[Math.floor(row / size)] += registry.handled[row];
    const perS = rates[level].sample(handled, clock.nowMs());
    return Array.from(handled, (_, group) => ({
      address: level === "cluster" ? clusterAddress(topology, group) : sectorAddress(group),
      ...sumRows(view, group * size, (group + 1) * size),
      // Other nodes do not report their agents' handled counts.
      handledPerS: placement[group * size] === 0 || Number.isNaN(perS[group]) ? null : perS[group],
      meanImpedance: meanImpedance[group],
    }));
  };
}

function sumRows(
  view: ThreadView,
  from: number,
  to: number,
): Pick<GroupLoad, "agents" | "busy" | "messages" | "bytes" | "meanDelayMs"> {
  const { registry } = view;
  let busy = 0;
  let messages = 0;
  let bytes = 0;
  let measured = 0;
  let delayMs = 0;
  for (let row = from; row < to; row++) {
    const depth = registry.queueDepth[row];
    if (depth > 0 || registry.currentSinceMs[row] > 0) busy++;
    messages += depth;
    bytes += registry.queueBytes[row];
    const own = isBeating(registry.state[row]) ? totalDelayOf(registry, row) : undefined;
    if (own === undefined) continue;
    measured++;
    delayMs += own;
  }
  const meanDelayMs = measured === 0 ? null : delayMs / measured;
  return { agents: countAgents(view, from, to), busy, messages, bytes, meanDelayMs };
}
