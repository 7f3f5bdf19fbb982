/** What the status reports show of spawned children. */
import type { AgentList } from "../../base/api/mesh/inspection-api.ts";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { AgentCounts } from "../../base/api/services/live-api.ts";
import { formatCount, formatNumber, present } from "../terminal/format.ts";
import type { Style } from "../terminal/style.ts";
import { freezeFinder, type UpCounts } from "./barriers.ts";
import { type Silence, silenceAmong } from "./silent-nodes.ts";

/** How many of the children that are up are frozen, and how many run. */
export interface FrozenChildren extends Silence {
  /** Absent if none is frozen. */
  readonly upChildren?: UpCounts;
}

/** The children of a place's agents. */
export interface PlaceChildren extends FrozenChildren {
  /** Absent if there are none. */
  readonly children?: Pick<AgentCounts, "total" | "active" | "quarantined">;
}

/** Counts the children of the agents that a name selects, on any node. */
export async function childrenWithin(mesh: Mesh, within: string): Promise<PlaceChildren> {
  const rows = await childRowsOf(mesh, within);
  if (rows.length === 0) return silenceAmong(rows);
  const count = (reason: string | undefined): number =>
    rows.filter(({ downReason }) => downReason === reason).length;
  return {
    children: { total: rows.length, active: count(undefined), quarantined: count("quarantined") },
    ...frozenAmong(mesh, rows),
  };
}

/** Counts the frozen children of the whole mesh. */
export async function frozenChildrenOf(mesh: Mesh): Promise<FrozenChildren> {
  return mesh.status().frozen?.length ? frozenAmong(mesh, await childRowsOf(mesh, "all")) : {};
}

async function childRowsOf(mesh: Mesh, within: string): Promise<AgentList> {
  if (mesh.status().children === undefined) return [];
  const listed = await mesh.listAgents({ within, children: true, limit: Number.MAX_SAFE_INTEGER });
  const rows = listed.filter(({ childOf, agentId }) => childOf !== undefined && agentId !== within);
  return Object.assign(rows, silenceAmong(listed));
}

function frozenAmong(mesh: Mesh, children: AgentList): FrozenChildren {
  const freezes = freezeFinder(mesh);
  const up = children.filter(({ downReason }) => downReason === undefined);
  // By the address alone: the freeze of a cluster or sector does not pause the children of its agents.
  const frozen = up.filter(({ agentId }) => freezes({ agentId }).length > 0).length;
  return {
    ...(frozen > 0 && { upChildren: { frozen, running: up.length - frozen } }),
    ...silenceAmong(children),
  };
}

/** `Children: 28 / 40 active, 12 quarantined`; no line without children. */
export function childLines({ children, upChildren }: PlaceChildren, style: Style): string[] {
  if (children === undefined) return [];
  const { total, active, quarantined } = children;
  const { running = active, frozen } = upChildren ?? {};
  const parts = [
    `${formatNumber(running)} / ${formatNumber(total)} active`,
    frozen !== undefined && style.yellow(`${formatNumber(frozen)} frozen`),
    quarantined > 0 && style.yellow(`${formatNumber(quarantined)} quarantined`),
  ];
  return [`Children: ${present(parts).join(", ")}`];
}

/** How many agents and children their supervisors have quarantined. */
export interface QuarantineCounts {
  readonly agents: Pick<AgentCounts, "quarantined">;
  readonly children?: Pick<AgentCounts, "quarantined">;
}

/** `2 agents and 1 child`; empty if none is quarantined. */
export function quarantinedInWords({ agents, children }: QuarantineCounts): string {
  const ofChildren = children?.quarantined ?? 0;
  return present([
    agents.quarantined > 0 && formatCount(agents.quarantined, "agent"),
    ofChildren > 0 && `${formatNumber(ofChildren)} ${ofChildren === 1 ? "child" : "children"}`,
  ]).join(" and ");
}
