import type { Clock } from "../../../../base/api/actor/ports.ts";
import type {
  AgentList,
  AgentListFilter,
  ListedAgent,
} from "../../../../base/api/mesh/inspection-api.ts";
import type { Mesh } from "../../../../base/api/mesh/mesh-api.ts";
import { severityOf } from "../../../../base/coordination/registry/agent-health.ts";
import { totalDelayMs } from "../../../../base/coordination/registry/agent-impedance.ts";
import {
  childAddressOn,
  parseChildAddress,
} from "../../../../base/coordination/topology/child-address.ts";
import { wallNowMs } from "../../../../base/platform/clock.ts";
import { withinMs } from "../../../../base/platform/promises.ts";
import type { Scheduler } from "../../../../base/platform/scheduler.ts";
import type { NodeEndpoint } from "../gateway/node-endpoint.ts";
import type { LocalServices } from "./local-services.ts";
import { answered, type NodeClient } from "./node-client.ts";
import { remoteChildNamed } from "./remote-children.ts";

/** How long a list waits for another node, ms. After that, it shows that node's agents as they were last gossiped. */
const LIST_MS = 1_000;

/**
 * `mesh.listAgents` on several nodes. Gossip carries neither names nor errors, so each node lists its own named agents and children,
 * and for `worst`, `remote` or `restarts` all its agents. Other rows are this node's, which include the latency to their node.
 */
export function distributedAgentList(
  { agentRows, ensureServiceRows, names }: LocalServices,
  nodes: NodeClient,
  endpoint: NodeEndpoint,
  { clock, later }: { readonly clock: Clock; readonly later: Scheduler },
): Mesh["listAgents"] {
  const isListedByHost = (
    { worst, remote, restarts }: AgentListFilter,
    isNamed: boolean,
  ): boolean => isNamed || worst === true || remote === true || restarts === true;
  function isAnyMoving(): boolean {
    for (let sector = 0; sector < endpoint.topology.sectors; sector++) {
      const isHere = endpoint.isHere(sector);
      if (isHere ? !nodes.member?.runs(sector) : !endpoint.rows.isKnown(sector)) return true;
    }
    return !endpoint.isFullyHosted;
  }

  nodes.handle({
    "child.list": async (filter, name) =>
      agentRows.list({ ...filter, within: await names.resolveName(name) }),
    async "agents.list"(filter) {
      await ensureServiceRows();
      return agentRows.list(filter, (sector, isNamed) => {
        return nodes.hostOf(sector) === nodes.name && isListedByHost(filter, isNamed);
      });
    },
  });

  return async function listAgents(filter = {}): Promise<AgentList> {
    const { within = "" } = filter;
    const child = remoteChildNamed(nodes, endpoint.topology, within);
    if (child !== undefined) {
      const rows = await nodes.ask(child.node, "child.list", [filter, child.address]);
      return rows.map((row) => ofNode(child.node, row));
    }
    // The other nodes would take a child's address for one of their own.
    if (parseChildAddress(endpoint.topology, within) !== undefined) return agentRows.list(filter);
    if (!isListedByHost(filter, agentRows.hasNamed) && filter.children !== true)
      return agentRows.list(filter);
    const wasMoving = isAnyMoving();
    const asked = nodes.askOthers("agents.list", [filter], LIST_MS);
    const listed = ensureServiceRows().then(() => true);
    const [replies, hasServices] = await Promise.all([asked, withinMs(listed, LIST_MS, later)]);
    const answers = answered(replies);
    const hosts = new Set(answers.map(({ node }) => node));
    const own = agentRows.list(filter, (sector, isNamed) => {
      return !(hosts.has(nodes.hostOf(sector) ?? "") && isListedByHost(filter, isNamed));
    });
    const all = [
      ...own,
      ...answers.flatMap(({ node, value }) => value.map((row) => ofNode(node, row))),
    ];
    const rankOf = rankFor(filter, wallNowMs(clock));
    const rows = all.sort((a, b) => rankOf(b) - rankOf(a)).slice(0, filter.limit ?? 100);
    const silent = [
      ...replies.flatMap(({ node }) => (hosts.has(node) ? [] : `${node} did not answer`)),
      ...(hasServices ? [] : [`${nodes.name} has not listed its services yet`]),
      ...(wasMoving || isAnyMoving() ? ["some sectors are between nodes"] : []),
    ];
    if (silent.length === 0) return rows;
    const marked = rows.map((row) => ({ ...row, silent }));
    return Object.assign(marked, { silent });
  };
}

function ofNode(node: string, row: ListedAgent): ListedAgent {
  return row.childOf === undefined ? row : { ...row, agentId: childAddressOn(node, row.agentId) };
}

/** The order of a list, highest first. */
function rankFor(
  { worst, slow, restarts }: AgentListFilter,
  nowMs: number,
): (row: ListedAgent) => number {
  if (restarts === true) return (row) => row.restarts ?? 0;
  const delayOf = (row: ListedAgent): number =>
    row.isMeasured
      ? totalDelayMs(row.currentLatencyMs, row.currentProcessingMs, row.currentQueueDepth)
      : -1;
  if (worst === true)
    return (row) =>
      severityOf(
        row.downReason !== undefined,
        nowMs - (row.lastError?.atMs ?? -Infinity),
        delayOf(row),
        row.isFailing,
      );
  if (slow === true) return delayOf;
  // A child is in no sector, and comes last.
  return ({ sectorId }) => -Number(sectorId.slice("sector-".length) || Number.MAX_SAFE_INTEGER);
}
