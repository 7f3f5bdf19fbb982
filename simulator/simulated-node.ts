import { MeshNode } from "../remote/mesh-node.ts";
import type { NodeBus } from "../remote/node-bus.ts";
import type { NodeSide } from "../runtime/nodes/node-side.ts";
import { NodesEvents } from "../runtime/nodes-events.ts";
import { openNewsDesk } from "../runtime/nodes-news.ts";
import type { NodeLine, NodeServer } from "./node-network.ts";
import { type MeshWorld, SimulatedMesh, type SimulatedMeshOptions } from "./simulated-mesh.ts";
import { SILENT } from "./simulation.ts";

const PATIENCE_MS = 2_000;
const DRAIN_MS = 100;
const STOP_MS = 600;

/** What a simulated node is made of. */
export interface SimulatedNodeOptions extends Omit<SimulatedMeshOptions, "hasNodes"> {
  readonly name: string;
  readonly leaseMs: number;
  /** Nodes that are to share the sectors. */
  readonly expected: number;
  /** Puts something between the node and its line. */
  readonly guard?: (line: NodeBus) => NodeBus;
}

/** One of several nodes: a mesh of its own, with the real leases and links, and its line to the server. */
export class SimulatedNode {
  readonly name: string;
  readonly mesh: SimulatedMesh;
  readonly line: NodeLine;
  readonly member: MeshNode;
  /** It has joined the others. */
  isReady = false;

  constructor(world: MeshWorld, server: NodeServer, options: SimulatedNodeOptions) {
    const { name, leaseMs, expected, number, guard } = options;
    this.name = name;
    const mesh = new SimulatedMesh(world, { ...options, hasNodes: true });
    this.mesh = mesh;
    const { headquarters } = mesh;
    const events = new NodesEvents(headquarters.listeners);
    const origin = `i${number}`;
    openNewsDesk({ headquarters, events, clock: world.time, name: () => name, origin });
    this.line = server.line((act) => mesh.inside(act));
    this.member = new MeshNode({
      options: { leaseMs, expected, patienceMs: PATIENCE_MS, drainMs: DRAIN_MS, frames: "core" },
      name,
      incarnation: origin,
      bus: guard?.(this.line) ?? this.line,
      side: headquarters.nodes as NodeSide,
      cut: undefined,
      isFresh: false,
      tail: mesh.journal?.tail,
      clock: world.time,
      later: mesh.later,
      soon: (act) => void mesh.later(0, act),
      log: SILENT,
      onLoss() {},
      onOrders() {},
    });
  }

  get isAlive(): boolean {
    return this.mesh.isAlive;
  }

  /** Whether it gives the agents of a sector their turns. */
  runs(sector: number): boolean {
    return this.mesh.headquarters.nodes?.isHere(sector) === true;
  }

  /** Resolves when it runs its share of the sectors and knows who runs the others. */
  async join(): Promise<void> {
    await this.mesh.start();
    await this.member.join();
    this.isReady = true;
    this.mesh.keepHouse();
  }

  /** Gives its sectors to others and says farewell; without that where it could not. Its process is gone then. */
  async stop(): Promise<void> {
    this.isReady = false;
    await this.member.leave(STOP_MS);
    // Nobody stops the workers of a simulated node: they would go on behind its journal's end.
    const { nodes } = this.member.status();
    const isFree =
      nodes.find(({ here }) => here)?.sectors === 0 && this.mesh.headquarters.nodes?.owed === 0;
    if (isFree) await this.member.close();
    this.die();
  }

  /** Its process is gone. */
  die(): void {
    this.mesh.isAlive = false;
    void this.line.close();
  }
}
