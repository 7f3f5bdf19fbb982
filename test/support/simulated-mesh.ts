import type { MeshPlan } from "../../actors/thread/memory.ts";
import type { Behavior } from "../../base/api/actor/behavior.ts";
import { NO_PEERS, type Peers } from "../../base/api/mesh/peers.ts";
import { createCapabilityTable } from "../../base/coordination/registry/capability.ts";
import { placeSectors } from "../../base/coordination/topology/placement.ts";
import {
  createTopology,
  sectorOf,
  type TopologyOptions,
} from "../../base/coordination/topology/topology.ts";
import { microtasksDone } from "../../base/platform/scheduler.ts";
import { NodeEndpoint } from "../../features/network/nodes/gateway/node-endpoint.ts";
import { EventTrace } from "../../testing/simulator/event-trace.ts";
import type { JournalDisk } from "../../testing/simulator/journal-disk.ts";
import { Oracle } from "../../testing/simulator/oracle.ts";
import { SeededRandom } from "../../testing/simulator/random.ts";
import { SimulatedHost } from "../../testing/simulator/simulated-host.ts";
import { SimulatedJournal } from "../../testing/simulator/simulated-journal.ts";
import { planOf, SILENT } from "../../testing/simulator/simulation.ts";
import { VirtualTime } from "../../testing/simulator/virtual-time.ts";

const TICK_MS = 1_000;

/** The state shared by meshes that run in one virtual time. */
export interface MeshWorld {
  readonly time: VirtualTime;
  readonly trace: EventTrace;
  readonly oracle: Oracle;
  /** Determines all randomness. */
  readonly seed: number;
}

/** Creates a world for meshes of `agents` agents. */
export function meshWorld(seed: number, agents: number): MeshWorld {
  const time = new VirtualTime();
  const trace = new EventTrace();
  return { time, trace, oracle: new Oracle(seed, time, trace, agents), seed };
}

/** The options of a simulated mesh. */
export interface SimulatedMeshOptions {
  readonly topology: TopologyOptions;
  readonly workers: number;
  readonly custodyBytes?: number;
  /** The behavior of all agents. */
  readonly behavior: Behavior;
  /** Distinguishes this mesh's random streams from those of other meshes in the same world. */
  readonly number: number;
  /** True if it is one of several nodes, and has no agents until it is given sectors. */
  readonly hasNodes: boolean;
  /** The disk for its journal, from which it also recovers. Without one nothing is durable. */
  readonly disk?: JournalDisk | undefined;
  /** False if a write is acknowledged without waiting for a copy. */
  readonly isCopied?: boolean;
  /** What it needs from other nodes. */
  readonly peers?: Peers;
  /** As for `createMesh`. */
  readonly schedules?: object;
  /** Replaces the defaults. */
  readonly limits?: Pick<MeshPlan, "supervision" | "bounds" | "maxDeliveries">;
}

/** A simulated mesh (main and workers, without load or faults) in a virtual time that it may share with others. */
export class SimulatedMesh extends SimulatedHost {
  readonly plan: MeshPlan;
  readonly #time: VirtualTime;

  constructor(world: MeshWorld, options: SimulatedMeshOptions) {
    const { time, seed } = world;
    const { behavior, number, hasNodes, disk } = options;
    const topology = createTopology(options.topology);
    const parts = { ...options, seed: seed + number };
    const journal = disk && new SimulatedJournal(world, disk, options, () => this.isAlive);
    const plan = {
      ...planOf(parts, topology, [behavior], new Uint16Array(topology.agents)),
      ...options.limits,
      ...(journal !== undefined && { journal: journal.plan, hasNodes }),
    };
    super({
      ...world,
      plan,
      behaviors: [behavior],
      chance: new SeededRandom(seed, `threads ${number}`),
      log: SILENT,
      onDeath() {},
      capabilities: createCapabilityTable([]),
      openEndpoint: hasNodes ? (ports) => new NodeEndpoint(ports) : undefined,
      journal,
      schedules: options.schedules,
      peers: options.peers ?? NO_PEERS,
      ...(journal?.cut !== undefined && { from: journal.cut }),
    });
    this.plan = plan;
    this.#time = time;
  }

  /** Waits inside an agent's turn. Never resolves if the agent's thread dies. */
  wait(agent: number, ms: number): Promise<void> {
    const { threads } = this;
    const { topology } = this.mainServices.dispatcher.view;
    // Not from `placement`, which says main while the agent's sector is leaving.
    const home = placeSectors(topology.sectors, this.plan.threads - 1)[sectorOf(topology, agent)];
    const dispatcher = threads.dispatcherOf(home);
    return new Promise((resolve) =>
      this.#time.later(ms, () => {
        if (this.isAlive && threads.dispatcherOf(home) === dispatcher)
          threads.inside(home, resolve);
      }),
    );
  }

  /** Resolves when all its agents are up. */
  async start(): Promise<void> {
    await this.boot();
    this.mainServices.setState("running");
  }

  /** Starts the once-a-second housekeeping. */
  runHousekeeping(): void {
    this.mainServices.tick();
    this.later(TICK_MS, () => this.runHousekeeping());
  }
}

/**
 * Runs meshes together until `untilMs`, or until they are idle and `isDone`. `meshes` is called at each step, because
 * meshes may die and start.
 */
export async function passUntil(
  { time, oracle }: MeshWorld,
  meshes: () => readonly SimulatedMesh[],
  untilMs: number,
  isDone: () => boolean,
): Promise<void> {
  while (time.currentMs < untilMs && oracle.violation === undefined) {
    const happened = time.runDueEvents();
    let stepped = 0;
    for (const { threads, journal } of meshes()) {
      if (threads.step() !== "none") stepped++;
      if (journal?.step() === true) stepped++;
    }
    // A simulated worker has no `afterMicrotasks`, so it takes a turn that is still open at its next cycle for one that waits.
    await microtasksDone();
    if (stepped > 0 || happened > 0) continue;
    if (isDone()) return;
    const nextMs = Math.min(...meshes().map(({ threads }) => threads.nextMs));
    time.jumpTo(Math.min(untilMs, time.nextMs, nextMs));
  }
}
