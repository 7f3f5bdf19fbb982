import type { MeshServices } from "../../../../base/api/mesh/mesh-services.ts";
import type { Gossip } from "../gateway/gossip.ts";
import { distributedActors, localRoles } from "./actors.ts";
import { distributedAgentList } from "./agent-lists.ts";
import { distributedDelegate } from "./child-tasks.ts";
import { type DistributedCircuits, distributedCircuits } from "./circuits.ts";
import { distributedConflicts } from "./conflicts.ts";
import { connectLetters, distributedDeadLetters } from "./dead-letters.ts";
import { DistributedEvents } from "./events.ts";
import {
  type DistributedFreezer,
  type DistributedFreezerPorts,
  distributedFreezer,
} from "./freezer.ts";
import { type GossipPorts, openGossip } from "./gossip-sources.ts";
import { openHandover } from "./handover.ts";
import { distributedHealer } from "./healer.ts";
import { type DistributedInbox, distributedInbox } from "./inbox.ts";
import type { LocalServices } from "./local-services.ts";
import { distributedNames } from "./names.ts";
import { NodeClient } from "./node-client.ts";
import { DistributedOpenOperations } from "./open-operations.ts";
import { type OperationTakeovers, operationTakeovers } from "./operation-takeovers.ts";
import { ownReplays } from "./own-replays.ts";
import { distributedQuarantine } from "./quarantine.ts";
import { distributedReloads } from "./reloads.ts";
import { type DistributedRoutes, distributedRoutes } from "./routes.ts";
import { distributedScale } from "./scale.ts";
import { type DistributedTasks, distributedTasks } from "./tasks.ts";
import { distributedThreats } from "./threats.ts";
import { distributedTraces } from "./traces.ts";

/** Dependencies of {@link distributedServices}. */
export interface DistributedPorts
  extends Omit<DistributedFreezerPorts, "freezer" | "names" | "nodes">,
    Pick<GossipPorts, "origin" | "clock"> {
  readonly local: LocalServices;
}

/** The services of a multi-node mesh, and what the node layer needs to drive them. */
export interface DistributedServices extends MeshServices {
  readonly nodes: NodeClient;
  readonly gossip: Gossip;
  /** Publishes the settings of this node's sectors for their next holders. Never rejects. */
  readonly publishHandover: () => Promise<void>;
  readonly inbox: DistributedInbox;
  readonly freezer: DistributedFreezer;
  readonly circuits: DistributedCircuits;
  readonly route: DistributedRoutes;
  readonly operations: DistributedOpenOperations;
  readonly takeovers: OperationTakeovers;
  readonly tasks: DistributedTasks;
}

/** Each service wraps its local counterpart, and handles the calls of other nodes to it. */
export function distributedServices(ports: DistributedPorts): DistributedServices {
  const { local, endpoint, later, log } = ports;
  const nodes = new NodeClient(endpoint.rpc);
  const events = new DistributedEvents(local.events);
  const gossip = openGossip({ ...ports, events, name: () => nodes.name });
  const replayOwn = ownReplays(local.deadLetters, endpoint, later);
  const publishHandover = openHandover(local, nodes, ports);
  connectLetters(endpoint, local.deadLetters);
  const operations = new DistributedOpenOperations({ ...ports, nodes });
  return {
    nodes,
    gossip,
    events,
    publishHandover,
    reports: {
      kpis: () => gossip.kpis(),
      incidents: () => gossip.incidents(),
      listAgents: distributedAgentList(local, nodes, endpoint, ports),
      meshStatus(status) {
        if (nodes.member === undefined) return status;
        const { own, departed } = local.conflictsLastHour(status);
        const others = gossip.conflictsByWriter().values();
        const conflictsLastHour = others.reduce((sum, count) => sum + count, own + departed);
        return { ...gossip.status(status), conflictsLastHour, nodes: nodes.member.status() };
      },
    },
    deadLetters: distributedDeadLetters(
      local.deadLetters,
      nodes,
      gossip,
      replayOwn,
      endpoint.topology,
    ),
    conflicts: distributedConflicts(
      local.conflicts,
      nodes,
      endpoint.topology,
      local.hasSharedStore(),
    ),
    quarantine: distributedQuarantine(local.quarantine, nodes),
    inbox: distributedInbox(local.inbox, nodes, later),
    scale: distributedScale(local.scale, nodes, endpoint.topology, publishHandover),
    freezer: distributedFreezer({ ...ports, freezer: local.freezer, names: local.names, nodes }),
    circuits: distributedCircuits(local.circuits, nodes, gossip),
    threats: distributedThreats(local.threats, nodes, gossip),
    route: distributedRoutes(local.route, nodes, endpoint.topology, log),
    operations,
    takeovers: operationTakeovers({ ...ports, nodes, ended: operations.ended }),
    traces: distributedTraces(local, nodes, endpoint.gateway.inbound),
    delegate: distributedDelegate(local, nodes),
    tasks: distributedTasks(local.tasks, nodes, endpoint),
    actors: distributedActors(local, nodes, gossip),
    names: distributedNames(local, nodes),
    roles: localRoles(local.roles, nodes),
    healer: distributedHealer(local.healer, nodes, endpoint.topology),
    reloads: distributedReloads(local.reloads, nodes, later),
  };
}
