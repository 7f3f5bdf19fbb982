import type { MeshReports, MeshServices } from "../../../api/mesh/mesh-services.ts";
import type { Roles } from "../../../api/services/roles-api.ts";
import type { Gossip } from "../gateway/gossip.ts";
import { callConfirmer } from "../replication/confirmed-calls.ts";
import { DistributedActors, localRoles } from "./actors.ts";
import { DistributedCircuits } from "./circuits.ts";
import { DistributedConflicts } from "./conflicts.ts";
import { DistributedDeadLetters } from "./dead-letters.ts";
import { DistributedEvents } from "./events.ts";
import { DistributedFreezer, type DistributedFreezerPorts } from "./freezer.ts";
import { type GossipPorts, openGossip } from "./gossip-sources.ts";
import { DistributedHandover } from "./handover.ts";
import { DistributedHealer } from "./healer.ts";
import { DistributedInbox } from "./inbox.ts";
import type { LocalServices } from "./local-services.ts";
import { NodeClient } from "./node-client.ts";
import { DistributedOperations } from "./operations.ts";
import { DistributedQuarantine } from "./quarantine.ts";
import { DistributedReloads } from "./reloads.ts";
import { DistributedRoutes } from "./routes.ts";
import { DistributedScale } from "./scale.ts";
import { DistributedTasks } from "./tasks.ts";
import { DistributedThreats } from "./threats.ts";
import { DistributedTraces } from "./traces.ts";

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
  readonly deadLetters: DistributedDeadLetters;
  readonly conflicts: DistributedConflicts;
  readonly quarantine: DistributedQuarantine;
  readonly inbox: DistributedInbox;
  readonly handover: DistributedHandover;
  readonly scale: DistributedScale;
  readonly freezer: DistributedFreezer;
  readonly circuits: DistributedCircuits;
  readonly threats: DistributedThreats;
  readonly route: DistributedRoutes;
  readonly operations: DistributedOperations;
  readonly traces: DistributedTraces;
  readonly tasks: DistributedTasks;
  readonly actors: DistributedActors;
  readonly roles: Roles;
  readonly healer: DistributedHealer;
  readonly reloads: DistributedReloads;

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
    this.deadLetters = new DistributedDeadLetters(local.deadLetters, nodes, gossip, isConfirmed);
    endpoint.dropLetters = (messages) => local.deadLetters.drop(messages);
    this.conflicts = new DistributedConflicts(local.conflicts, nodes, local.hasSharedStore());
    this.quarantine = new DistributedQuarantine(local.quarantine, nodes);
    this.inbox = new DistributedInbox(local.inbox, nodes, later);
    this.handover = new DistributedHandover(local, nodes, endpoint, log);
    this.scale = new DistributedScale(local.scale, nodes, endpoint.topology, this.handover);
    this.freezer = new DistributedFreezer({ ...ports, freezer: local.freezer, nodes });
    this.circuits = new DistributedCircuits(local.circuits, nodes, gossip);
    this.threats = new DistributedThreats(local.threats, nodes, gossip);
    this.route = new DistributedRoutes(local.route, nodes, log);
    this.operations = new DistributedOperations({ ...ports, nodes });
    this.traces = new DistributedTraces(local, nodes, endpoint.gateway.inbound);
    this.tasks = new DistributedTasks(local.tasks, nodes, endpoint.gateway);
    this.actors = new DistributedActors(local, nodes, gossip);
    this.roles = localRoles(local.roles, nodes);
    this.healer = new DistributedHealer(local.healer, nodes);
    this.reloads = new DistributedReloads(local.reloads, nodes, later);
  }
}
