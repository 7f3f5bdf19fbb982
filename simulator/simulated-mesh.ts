import type { Behavior } from "../actors/behavior.ts";
import { createCapabilityTable } from "../coordination/capability.ts";
import { placeSectors } from "../coordination/placement.ts";
import { createTopology, sectorOf, type TopologyOptions } from "../coordination/topology.ts";
import { Headquarters } from "../runtime/headquarters.ts";
import type { Later } from "../runtime/machine/later.ts";
import type { MeshPlan } from "../runtime/plan/memory.ts";
import { Chance } from "./chance.ts";
import { EventTrace } from "./event-trace.ts";
import type { JournalDisk } from "./journal-disk.ts";
import { SimulatedJournal } from "./simulated-journal.ts";
import { planOf, SILENT } from "./simulation.ts";
import { Threads } from "./threads.ts";
import { VirtualTime } from "./virtual-time.ts";
import { Witness } from "./witness.ts";

/** Microtask turns after each step. */
const SETTLE_TURNS = 8;
const TICK_MS = 1_000;

/** What meshes have in common that run in one virtual time. */
export interface MeshWorld {
  readonly time: VirtualTime;
  readonly trace: EventTrace;
  readonly witness: Witness;
  /** All that is left to chance follows from it. */
  readonly seed: number;
}

/** A world that begins, with meshes of so many agents. */
export function meshWorld(seed: number, agents: number): MeshWorld {
  const time = new VirtualTime();
  const trace = new EventTrace();
  return { time, trace, witness: new Witness(seed, time, trace, agents), seed };
}

/** What a simulated mesh is made of. */
export interface SimulatedMeshOptions {
  readonly topology: TopologyOptions;
  readonly workers: number;
  readonly custodyBytes?: number;
  /** Of all agents. */
  readonly behavior: Behavior;
  /** Other meshes of this world have chance of their own. */
  readonly number: number;
  /** It is one of several nodes, and has no agents until it is given sectors. */
  readonly hasNodes: boolean;
  /** What it keeps a journal on, and goes on from; without one nothing is durable. */
  readonly disk?: JournalDisk | undefined;
}

/** A mesh of its own in a virtual time that it may share with others: main and workers, without load and faults. */
export class SimulatedMesh {
  readonly headquarters: Headquarters;
  readonly threads: Threads;
  readonly plan: MeshPlan;
  readonly journal: SimulatedJournal | undefined;
  /** False from when its process is gone: nothing that was still to happen in it does. */
  isAlive = true;
  readonly #time: VirtualTime;

  constructor(world: MeshWorld, options: SimulatedMeshOptions) {
    const { time, seed } = world;
    const { behavior, number, hasNodes, disk } = options;
    this.#time = time;
    const topology = createTopology(options.topology);
    const parts = { ...options, seed: seed + number };
    const journal = disk && new SimulatedJournal(world, disk, options, () => this.isAlive);
    this.journal = journal;
    const plan = {
      ...planOf(parts, topology, [behavior], new Uint16Array(topology.agents)),
      ...(journal !== undefined && { journal: journal.plan, hasNodes }),
    };
    this.plan = plan;
    this.threads = new Threads({
      ...world,
      plan,
      behaviors: [behavior],
      chance: new Chance(seed, `threads ${number}`),
      log: SILENT,
      listener: () => this.headquarters.losses,
      onDeath() {},
    });
    this.headquarters = new Headquarters({
      plan,
      capabilities: createCapabilityTable([]),
      clock: time,
      later: this.later,
      log: SILENT,
      workers: this.threads,
      hasNodes,
      journal,
      ...(journal?.cut !== undefined && { from: journal.cut }),
    });
  }

  /** Does something in the event loop of its main, when that moves. */
  inside(act: () => void): void {
    // It may stand still, and die before it goes on.
    if (this.isAlive) this.threads.inside(0, () => this.isAlive && act());
  }

  /** Timers of its main. */
  readonly later: Later = (ms, act) => this.#time.later(ms, () => this.inside(act));

  /** Lets time pass in the turn of an agent; for ever when its thread dies. */
  wait(agent: number, ms: number): Promise<void> {
    const { threads } = this;
    const { topology } = this.headquarters.dispatcher.view;
    // Also while its sector leaves, when it is said to live on main.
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
    this.journal?.begin(this.headquarters.dispatcher, (act) => this.inside(act));
    await this.threads.start(this.headquarters.dispatcher);
    await this.headquarters.conflicts.open();
    this.headquarters.become("running");
  }

  /** From now on it looks after itself once a second. */
  keepHouse(): void {
    this.headquarters.tick();
    this.later(TICK_MS, () => this.keepHouse());
  }
}

/**
 * Lets meshes go on together until then, or until there is nothing to do at the moment and it is done. `meshes` is
 * asked at each step: some may die, and others begin.
 */
export async function passUntil(
  { time, witness }: MeshWorld,
  meshes: () => readonly SimulatedMesh[],
  untilMs: number,
  isDone: () => boolean,
): Promise<void> {
  while (time.currentMs < untilMs && witness.violation === undefined) {
    const happened = time.happen();
    let stepped = 0;
    for (const { threads, journal } of meshes()) {
      if (threads.step() !== "none") stepped++;
      if (journal?.step() === true) stepped++;
    }
    for (let i = 0; i < SETTLE_TURNS; i++) await undefined;
    if (stepped > 0 || happened > 0) continue;
    if (isDone()) return;
    const nextMs = Math.min(...meshes().map(({ threads }) => threads.nextMs));
    time.jumpTo(Math.min(untilMs, time.nextMs, nextMs));
  }
}
