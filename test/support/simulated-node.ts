import type { JoinedNode } from "../../base/api/mesh/node-api.ts";
import { NO_PEERS } from "../../base/api/mesh/peers.ts";
import type { NodeEndpoint } from "../../features/network/nodes/gateway/node-endpoint.ts";
import { membership } from "../../features/network/nodes/membership.ts";
import { connectLetters } from "../../features/network/nodes/services/dead-letters.ts";
import { DistributedEvents } from "../../features/network/nodes/services/events.ts";
import { openGossip } from "../../features/network/nodes/services/gossip-sources.ts";
import { NodeClient } from "../../features/network/nodes/services/node-client.ts";
import { DistributedOpenOperations } from "../../features/network/nodes/services/open-operations.ts";
import {
  type OperationTakeovers,
  operationTakeovers,
} from "../../features/network/nodes/services/operation-takeovers.ts";
import type { NodeBus } from "../../features/network/nodes/transport/node-bus.ts";
import { localServices } from "../../runtime/main/local-services.ts";
import { SILENT } from "../../testing/simulator/simulation.ts";
import type { NodeLine, NodeServer } from "./node-network.ts";
import { type MeshWorld, SimulatedMesh, type SimulatedMeshOptions } from "./simulated-mesh.ts";

const TIMEOUT_MS = 2_000;
const DRAIN_MS = 100;
const STOP_MS = 600;
const TICK_MS = 1_000;

/** The options of a simulated node. */
export interface SimulatedNodeOptions extends Omit<SimulatedMeshOptions, "hasNodes"> {
  readonly name: string;
  readonly leaseMs: number;
  /** The number of nodes that are to share the sectors. */
  readonly expected: number;
  /** Wraps the node's connection. */
  readonly guard?: (line: NodeBus) => NodeBus;
}

/** One of several nodes: a simulated mesh with the real leases and links, and a connection to the server. */
export class SimulatedNode {
  readonly name: string;
  readonly mesh: SimulatedMesh;
  readonly line: NodeLine;
  readonly member: JoinedNode;
  readonly operations: DistributedOpenOperations;
  readonly #takeovers: OperationTakeovers;
  /** True once it has joined the others. */
  isReady = false;

  constructor(world: MeshWorld, server: NodeServer, options: SimulatedNodeOptions) {
    const { name, leaseMs, expected, number, guard } = options;
    this.name = name;
    const peers = { ...NO_PEERS };
    const mesh = new SimulatedMesh(world, { ...options, hasNodes: true, peers });
    this.mesh = mesh;
    const { mainServices } = mesh;
    const local = localServices(mainServices);
    const endpoint = mainServices.nodes as NodeEndpoint;
    const events = new DistributedEvents(local.events);
    const origin = `i${number}`;
    openGossip({ local, endpoint, events, clock: world.time, name: () => name, origin });
    connectLetters(endpoint, local.deadLetters);
    const nodes = new NodeClient(endpoint.rpc);
    const ports = { local, endpoint, nodes, clock: world.time, later: mesh.later, log: SILENT };
    this.operations = new DistributedOpenOperations(ports);
    this.#takeovers = operationTakeovers({ ...ports, ended: this.operations.ended });
    this.line = server.line((act) => mesh.inside(act));
    this.member = membership({
      options: { leaseMs, expected, patienceMs: TIMEOUT_MS, drainMs: DRAIN_MS, frames: "core" },
      name,
      incarnation: origin,
      bus: guard?.(this.line) ?? this.line,
      endpoint,
      cut: undefined,
      isFresh: false,
      tail: mesh.journal?.tail,
      clock: world.time,
      later: mesh.later,
      soon: (act) => void mesh.later(0, act),
      log: SILENT,
      onLoss() {},
      onConfig() {},
    });
    nodes.connect(this.member);
    peers.hasOperation = (messageId, id) => this.operations.isElsewhere(messageId, id);
  }

  get isAlive(): boolean {
    return this.mesh.isAlive;
  }

  /** Whether this node runs the sector's agents. */
  runs(sector: number): boolean {
    return this.mesh.mainServices.nodes?.isHere(sector) === true;
  }

  /** Resolves when it runs its share of the sectors and knows which nodes run the others. */
  async join(): Promise<void> {
    await this.mesh.start();
    await this.member.join();
    this.member.onStarted();
    this.isReady = true;
    this.mesh.runHousekeeping();
    this.mesh.inside(() => this.mesh.mainServices.resumePending());
    this.#tick();
  }

  #tick(): void {
    this.operations.tick();
    this.#takeovers.tick();
    this.mesh.later(TICK_MS, () => this.#tick());
  }

  /** Hands over its sectors and, if that succeeds, leaves gracefully. Its process then ends. */
  async stop(): Promise<void> {
    this.isReady = false;
    await this.member.leave(STOP_MS);
    // A simulated node's workers are never stopped, so they would keep running after its journal has ended.
    const { nodes } = this.member.status();
    const isFree =
      nodes.find(({ here }) => here)?.sectors === 0 &&
      this.mesh.mainServices.nodes?.gateway.unfinishedInbound === 0;
    try {
      if (isFree) await this.member.close();
    } catch (error) {
      // The process of a node that could not hand over its journal ends too, and the others continue as after a crash.
      if ((error as { code?: string }).code !== "MESH_HANDOVER") throw error;
    }
    this.die();
  }

  /** Kills the node's process. */
  die(): void {
    this.mesh.isAlive = false;
    void this.line.close();
  }
}
