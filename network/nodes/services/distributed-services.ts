import type { MeshReports, MeshServices } from "../../../api/mesh/mesh-services.ts";
import type { Roles } from "../../../api/services/roles-api.ts";
import type { Gossip } from "../gateway/gossip.ts";
import { callConfirmer } from "../replication/confirmed-calls.ts";
import { distributedActors, localRoles } from "./actors.ts";
import { DistributedCircuits } from "./circuits.ts";
import { distributedConflicts } from "./conflicts.ts";
import { distributedDeadLetters } from "./dead-letters.ts";
import { DistributedEvents } from "./events.ts";
import { DistributedFreezer, type DistributedFreezerPorts } from "./freezer.ts";
import { type GossipPorts, openGossip } from "./gossip-sources.ts";
import { DistributedHandover } from "./handover.ts";
import { distributedHealer } from "./healer.ts";
import { DistributedInbox } from "./inbox.ts";
import type { LocalServices } from "./local-services.ts";
import { NodeClient } from "./node-client.ts";
import { DistributedOperations } from "./operations.ts";
import { distributedQuarantine } from "./quarantine.ts";
import { distributedReloads } from "./reloads.ts";
import { DistributedRoutes } from "./routes.ts";
import { distributedScale } from "./scale.ts";
import { DistributedTasks } from "./tasks.ts";
import { distributedThreats } from "./threats.ts";
import { distributedTraces } from "./traces.ts";

/** How long a replay waits for the shared store to confirm this node's journal, ms. */
const CONFIRM_MS = 2000;

/** Dependencies of {@link DistributedServices}. */
export interface DistributedPorts
  extends Omit<DistributedFreezerPorts, "freezer" | "nodes">,
    Pick<GossipPorts, "origin" | "clock"> {
  readonly local: LocalServices;
}

/** The services of a multi-node mesh. Each wraps its local counterpart, and handles the calls of other nodes to it. */
export class DistributedServices implements MeshServices {
  readonly nodes: NodeClient;
  readonly gossip: Gossip;
  readonly events: DistributedEvents;
  readonly reports: MeshReports;
  readonly deadLetters: MeshServices["deadLetters"];
  readonly conflicts: MeshServices["conflicts"];
  readonly quarantine: MeshServices["quarantine"];
  readonly inbox: DistributedInbox;
  readonly handover: DistributedHandover;
  readonly scale: MeshServices["scale"];
  readonly freezer: DistributedFreezer;
  readonly circuits: DistributedCircuits;
  readonly threats: MeshServices["threats"];
  readonly route: DistributedRoutes;
  readonly operations: DistributedOperations;
  readonly traces: MeshServices["traces"];
  readonly tasks: DistributedTasks;
  readonly actors: MeshServices["actors"];
  readonly roles: Roles;
  readonly healer: MeshServices["healer"];
  readonly reloads: MeshServices["reloads"];

  constructor(ports: DistributedPorts) {
    const { local, endpoint, later, log } = ports;
    const nodes = new NodeClient(endpoint.rpc);
    this.nodes = nodes;
    this.events = new DistributedEvents(local.events);
    const gossip = openGossip({ ...ports, events: this.events, name: () => nodes.name });
    this.gossip = gossip;
    this.reports = {
      kpis: () => gossip.kpis(),
      incidents: () => gossip.incidents(),
      meshStatus: (status) =>
        nodes.member ? { ...gossip.status(status), nodes: nodes.member.status() } : status,
    };
    const confirm = callConfirmer(endpoint, ports.clock, later);
    const isConfirmed = (): Promise<boolean> =>
      confirm(Promise.resolve(true), CONFIRM_MS).catch(() => false);
    this.deadLetters = distributedDeadLetters(local.deadLetters, nodes, gossip, isConfirmed);
    endpoint.dropLetters = (messages) => local.deadLetters.drop(messages);
    this.conflicts = distributedConflicts(local.conflicts, nodes, local.hasSharedStore());
    this.quarantine = distributedQuarantine(local.quarantine, nodes);
    this.inbox = new DistributedInbox(local.inbox, nodes, later);
    this.handover = new DistributedHandover(local, nodes, endpoint, log);
    this.scale = distributedScale(local.scale, nodes, endpoint.topology, this.handover);
    this.freezer = new DistributedFreezer({ ...ports, freezer: local.freezer, nodes });
    this.circuits = new DistributedCircuits(local.circuits, nodes, gossip);
    this.threats = distributedThreats(local.threats, nodes, gossip);
    this.route = new DistributedRoutes(local.route, nodes, log);
    this.operations = new DistributedOperations({ ...ports, nodes });
    this.traces = distributedTraces(local, nodes, endpoint.gateway.inbound);
    this.tasks = new DistributedTasks(local.tasks, nodes, endpoint.gateway);
    this.actors = distributedActors(local, nodes, gossip);
    this.roles = localRoles(local.roles, nodes);
    this.healer = distributedHealer(local.healer, nodes);
    this.reloads = distributedReloads(local.reloads, nodes, later);
  }
}
