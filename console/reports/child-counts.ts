/** What the status reports show of spawned children. */
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { AgentCounts } from "../../base/api/services/live-api.ts";
import { formatCount, formatNumber, present } from "../terminal/format.ts";
import type { Style } from "../terminal/style.ts";

/** The children of a place's agents. */
export interface PlaceChildren {
  /** Absent if there are none. */
  readonly children?: Pick<AgentCounts, "total" | "active" | "quarantined">;
}

/** Counts the children of the agents that a name selects, on any node. */
export async function childrenWithin(mesh: Mesh, within: string): Promise<PlaceChildren> {
  if (mesh.status().children === undefined) return {};
  const listed = await mesh.listAgents({ within, children: true, limit: Number.MAX_SAFE_INTEGER });
  const rows = listed.filter(({ childOf, agentId }) => childOf !== undefined && agentId !== within);
  if (rows.length === 0) return {};
  const count = (reason: string | undefined): number =>
    rows.filter(({ downReason }) => downReason === reason).length;
  return {
    children: { total: rows.length, active: count(undefined), quarantined: count("quarantined") },
  };
}

/** `Children: 28 / 40 active, 12 quarantined`; no line without children. */
export function childLines({ children }: PlaceChildren, style: Style): string[] {
  if (children === undefined) return [];
  const { total, active, quarantined } = children;
  const parts = [
    `${formatNumber(active)} / ${formatNumber(total)} active`,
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
