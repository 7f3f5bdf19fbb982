/** The stalled agents of a target of `heal`, which no repair of `heal` frees. */

import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { StalledAgent } from "../../base/api/services/backlog-api.ts";
import type { HealResult } from "../../base/api/services/heal-api.ts";
import { formatDuration } from "../terminal/format.ts";
import { typedAddress } from "../terminal/names.ts";
import { firstLine } from "./health-line.ts";

/** The stalled agents of this node that are within a target. */
export interface StuckAgents {
  /** Each with what it waits for, and the commands that help. */
  readonly stuck: HealResult["failed"];
  /** Stalled agents that the status counts but does not name, and that may be within the target. */
  readonly unnamed: number;
}

/** Finds them after a healing, or after its plan. */
export async function stuckAfter(mesh: Mesh, healed: HealResult): Promise<StuckAgents> {
  const { stalled, longTurns } = mesh.status();
  if (stalled === undefined || /(?:^|\/)worker-\d+$/.test(healed.target))
    return { stuck: [], unnamed: 0 };
  const waiting = await agentsWithMail(mesh, healed.target);
  const inTurn = new Set(longTurns?.agents.map(({ address }) => address));
  // The list of stalled agents is up to a second old, so after a repair only a turn that is still open proves a stall.
  const isCurrent = healed.dryRun || healed.found === 0;
  const named = new Set(stalled.agents.map(({ address }) => address));
  const stuck = stalled.agents
    .filter(({ address }) => address === healed.target || (waiting?.has(address) ?? true))
    .filter(({ address }) => isCurrent || inTurn.has(address))
    .map((agent) => ({ subject: agent.address, why: describe(agent, inTurn.has(agent.address)) }));
  const mayHaveMore = isCurrent && (waiting === undefined || !waiting.isSubsetOf(named));
  return { stuck, unnamed: mayHaveMore ? stalled.count - named.size : 0 };
}

/** The command that shows what a stalled agent, or a sector of named agents, waits for. */
export function explainingCommand(address: string): string {
  return `${/[:/]/.test(address) ? "why" : "inspect"} ${typedAddress(address)}`;
}

/** The agents and children of a target that have queued messages; undefined for the whole mesh. */
async function agentsWithMail(mesh: Mesh, within: string): Promise<Set<string> | undefined> {
  if (within === "mesh" || within === "orchestrator") return undefined;
  const rows = await mesh.listAgents({ within, children: true, limit: Number.MAX_SAFE_INTEGER });
  return new Set(rows.flatMap((row) => (row.currentQueueDepth > 0 ? row.agentId : [])));
}

function describe({ address, sinceMs, waitsFor }: StalledAgent, isInTurn: boolean): string {
  const what = `has finished no message for ${formatDuration(sinceMs)}, and waits for ${firstLine(waitsFor)}`;
  const restart = isInTurn ? `; to end its turn: restart ${typedAddress(address)}` : "";
  return `${what} (${explainingCommand(address)}${restart})`;
}
