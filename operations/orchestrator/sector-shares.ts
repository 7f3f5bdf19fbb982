import type { Topology } from "../../base/coordination/topology/topology.ts";
import { ProgressMap } from "../sector/sector-progress.ts";
import { SectorShare } from "./gather.ts";

/** Groups agents (distinct indices) by sector. Those in `ready` were READY earlier, and have yet to act. */
export function sharesOf(
  topology: Topology,
  agents: Int32Array,
  ready: readonly number[] = [],
): Map<number, SectorShare> {
  const shares = addressing(topology, agents);
  const { agentsPerSector } = topology;
  for (const agent of ready) {
    const share = shares.get(Math.floor(agent / agentsPerSector));
    share?.note(ProgressMap.DONE, agent % agentsPerSector);
    if (share !== undefined) share.carried = true;
  }
  return shares;
}

function addressing(topology: Topology, agents: Int32Array): Map<number, SectorShare> {
  const { agentsPerSector, sectors, agents: all } = topology;
  const shares = new Map<number, SectorShare>();
  if (agents.length === all) {
    for (let sector = 0; sector < sectors; sector++) {
      const share = new SectorShare(sector, agentsPerSector);
      share.addAll(agentsPerSector);
      shares.set(sector, share);
    }
    return shares;
  }
  let share: SectorShare | undefined;
  for (let i = 0; i < agents.length; i++) {
    const agent = agents[i];
    const sector = Math.floor(agent / agentsPerSector);
    if (share?.sector !== sector) share = shares.get(sector);
    if (share === undefined) {
      share = new SectorShare(sector, agentsPerSector);
      shares.set(sector, share);
    }
    share.add(agent - sector * agentsPerSector);
  }
  return shares;
}
