import type {
  LostNode,
  NodeOutage,
  NodeStatus,
  NodesStatus,
} from "../../../base/api/mesh/node-api.ts";
import { withDates } from "../../../base/platform/dates.ts";
import { keyOf } from "./leases/lease-records.ts";
import type { SeenNode } from "./leases/sector-leases.ts";
import type { NodeParts } from "./node-parts.ts";
import type { NodePeers } from "./node-peers.ts";

/** A node silent for this long is reported as unresponsive, ms. Every node sends something each second. */
const SILENT_MS = 2_500;
/** How long lost nodes stay listed, ms. */
const LOST_MS = 3_600_000;

interface StatusParts extends NodeParts<"bus" | "endpoint" | "clock" | "leases"> {
  readonly peers: NodePeers;
  /** The lost nodes, by name. Expired entries are deleted from this map. */
  readonly lost: Map<string, LostNode>;
  readonly options: { readonly expected: number };
  /** Whether the server's copy of the journal is up to date; undefined without a journal. */
  readonly copied: boolean | undefined;
  readonly outage: NodeOutage | undefined;
}

/** The status of all nodes as seen from this one. */
export function nodesStatus(parts: StatusParts): NodesStatus {
  const { bus, endpoint, clock, leases, lost, copied, outage } = parts;
  let unhosted = 0;
  for (let sector = 0; sector < endpoint.topology.sectors; sector++)
    if (leases.hostOf(sector) === undefined) unhosted++;
  for (const [name, { sinceMs }] of lost) if (clock.nowMs() - sinceMs > LOST_MS) lost.delete(name);
  const incompatible = leases.incompatible.flatMap(({ name, hasRenewed }) =>
    hasRenewed ? name : [],
  );
  return {
    name: leases.name,
    connected: bus.connected,
    messaging: bus.messaging ?? "nats",
    sharedStore: bus.sharedStore,
    nodes: leases.nodes.map((node) => statusOf(node, parts)),
    lost: Array.from(lost.values(), (node) => withDates(clock, node, "sinceMs")),
    ...(incompatible.length > 0 && { incompatible }),
    expected: parts.options.expected,
    unhosted,
    held: endpoint.gateway.held,
    ...(copied !== undefined && { copied }),
    ...(outage && { outage }),
  };
}

function statusOf({ name, incarnation, state, sectors }: SeenNode, parts: StatusParts): NodeStatus {
  const { endpoint, leases, peers } = parts;
  const key = keyOf({ node: name, incarnation });
  const peer = peers.get(key);
  const clock = peer?.link.clock;
  const silentMs = peer === undefined ? 0 : parts.clock.nowMs() - peer.heardMs;
  const workers = endpoint.gossip?.counts.get(key)?.workers;
  return {
    name,
    here: name === leases.name,
    state: state === "draining" ? "draining" : "alive",
    sectors,
    orchestrator: name === leases.hostOf(endpoint.topology.sectors)?.node,
    ...(silentMs > SILENT_MS && { silentMs }),
    ...(workers !== undefined && { workers }),
    ...(clock !== undefined && {
      latencyMs: clock.boundMs,
      clockOffsetMs: clock.offsetMs,
      clockBoundMs: clock.boundMs,
    }),
  };
}
