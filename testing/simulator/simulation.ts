import type { MeshPlan } from "../../actors/thread/memory.ts";
import type { Behavior } from "../../api/actor/behavior.ts";
import type { Log } from "../../api/actor/ports.ts";
import type { MeshStatus } from "../../api/mesh/mesh-api.ts";
import type { ConflictLog } from "../../api/services/conflict-log.ts";
import type { Kpis } from "../../coordination/kpis/kpis.ts";
import { createCapabilityTable } from "../../coordination/registry/capability.ts";
import { createRegistry } from "../../coordination/registry/registry.ts";
import { indexOfAddress } from "../../coordination/topology/address.ts";
import { placeIndices } from "../../coordination/topology/placement.ts";
import {
  createTopology,
  type Topology,
  type TopologyOptions,
} from "../../coordination/topology/topology.ts";
import type { DoneIds, LinkReceiver } from "../../network/nodes/transport/link.ts";
import { pauseOn } from "../../platform/promises.ts";
import { microtasksDone, turnOfEventLoop } from "../../platform/scheduler.ts";
import { barePlan } from "../../runtime/config/bare-plan.ts";
import type { Dispatcher } from "../../runtime/dispatch/dispatcher.ts";
import type { MainServices } from "../../runtime/main-services.ts";
import { SETTLE_TURNS } from "../../runtime/workers/duty.ts";
import { Watchdog } from "../../supervisors/watchdog.ts";
import type { TraceMix } from "../demo/traces.ts";
import { Accounts } from "./accounts.ts";
import { AgentFaults } from "./agent-faults.ts";
import { bookkeeper } from "./bookkeeper.ts";
import { Chaos } from "./chaos.ts";
import { Disk } from "./disk.ts";
import { Event, EventTrace } from "./event-trace.ts";
import {
  type Fault,
  type FaultCounts,
  type FaultProfile,
  noFaults,
  type ScriptedFault,
} from "./faults.ts";
import { checkConflicts, Invariants } from "./invariants.ts";
import type { LivePicture } from "./live-picture.ts";
import { Network } from "./network.ts";
import { Oracle, type Violation } from "./oracle.ts";
import { SeededRandom } from "./random.ts";
import { elsewhereAgent } from "./remote-agent.ts";
import { SimulatedSystems } from "./remote-systems.ts";
import { Replays } from "./replays.ts";
import { SimulatedHost } from "./simulated-host.ts";
import { StoredStates } from "./stored-states.ts";
import type { Threads } from "./threads.ts";
import { Transitions } from "./transitions.ts";
import { VirtualTime } from "./virtual-time.ts";
import { type Load, Workload } from "./workload.ts";

/** Module indexes. */
const ELSEWHERE = 0;
const BOOKKEEPER = 1;
/** One agent in this many is a bookkeeper. */
const BOOKKEEPER_EVERY = 10;

const SETTLED = Promise.resolve();
const TICK_MS = 1000;
const WATCHDOG_MS = 2000;
/** Short enough that the watchdog never mistakes an interval for a process pause. */
const WATCHDOG_EVERY_MS = 200;
/** How long a mesh without load may take to settle, ms. */
const REST_MS = 60_000;
/** Cycles between checks of the counts in a large mesh. A small mesh is checked after every cycle. */
const COUNTS_EVERY_LARGE = 64;
const LARGE_AGENTS = 5000;

/** What to simulate. */
export interface SimulationOptions {
  /** 0 to 2^53 − 1. It determines all randomness. */
  readonly seed: number;
  readonly topology: TopologyOptions;
  readonly workers: number;
  /** Virtual time, ms. The mesh then settles, which takes some more. */
  readonly forMs: number;
  readonly faults: FaultProfile;
  readonly script?: readonly ScriptedFault[];
  readonly load: Load;
  /** The traces that remote systems replay. */
  readonly traces: TraceMix;
  readonly custodyBytes?: number;
  /** Called with the elapsed virtual ms, about once a virtual second. */
  readonly onProgress?: (elapsedMs: number) => void;
  /** Gets the event trace as it comes. */
  readonly onTrace?: (bytes: Uint8Array) => void;
  /** Injects bugs into the mesh, for tests of the invariants. */
  readonly sabotage?: Sabotage;
  /** A running mesh for the simulation to imitate. There are then no bookkeepers. */
  readonly live?: LivePicture;
  /** Drives the mesh instead of `load`; the run ends when it does. */
  readonly use?: (mesh: MeshInUse) => Promise<void>;
}

/** The handle on a simulated mesh that `use` receives. */
export interface MeshInUse {
  readonly mainServices: MainServices;
  /** Lets virtual time pass, ms. */
  readonly pause: (ms: number) => Promise<void>;
  /** Virtual time since the beginning, ms. */
  readonly elapsedMs: () => number;
  /** Extends the time limit to at least `ms` from now. */
  readonly runFor: (ms: number) => void;
  /** Injects a fault now. */
  readonly inject: (fault: Fault) => void;
  /** Whether an agent is currently part of a timing attack. */
  readonly isInTimingAttack: (agent: number) => boolean;
}

/** Hooks that inject bugs into a simulated mesh. */
export interface Sabotage {
  readonly thread?: (dispatcher: Dispatcher) => void;
  readonly elsewhere?: (far: { receiver: LinkReceiver<unknown>; done: DoneIds }) => void;
  readonly mainServices?: (mainServices: MainServices) => void;
  readonly disk?: (log: { append: ConflictLog["append"] }, disk: Disk) => void;
}

/** The result of a run. */
export interface SimulationOutcome {
  readonly seed: number;
  readonly violation: Violation | undefined;
  readonly kpis: Kpis;
  readonly faults: FaultCounts;
  readonly status: MeshStatus;
  readonly operations: number;
  /** Virtual ms, including the time to settle. */
  readonly elapsedMs: number;
  /** Duty cycles. */
  readonly steps: number;
  /** Records of the event trace, and their SHA-256. */
  readonly events: number;
  readonly digest: string;
}

/** Runs a mesh through virtual time. The same options give the same trace, byte for byte. */
export async function simulate(options: SimulationOptions): Promise<SimulationOutcome> {
  return new Simulation(options).run();
}

class Simulation {
  readonly #options: SimulationOptions;
  readonly #time = new VirtualTime();
  readonly #trace: EventTrace;
  readonly #oracle: Oracle;
  readonly #host: SimulatedHost;
  readonly #threads: Threads;
  readonly #mainServices: MainServices;
  readonly #chaos: Chaos;
  readonly #workload: Workload;
  readonly #agentFaults: AgentFaults;
  readonly #accounts = new Accounts();
  readonly #invariants: Invariants;
  readonly #transitions: Transitions;
  readonly #stored: StoredStates;
  readonly #watchdog: Watchdog;
  readonly #disk = new Disk(this.#time);
  readonly #counts = noFaults();
  readonly #bookkeepers: readonly number[];
  readonly #countsEvery: number;

  constructor(options: SimulationOptions) {
    this.#options = options;
    const { seed, faults: profile, load, sabotage, live } = options;
    const topology = createTopology(options.topology);
    const { agents } = topology;
    const time = this.#time;
    const trace = new EventTrace(options.onTrace);
    const oracle = new Oracle(seed, time, trace, agents);
    this.#trace = trace;
    this.#oracle = oracle;
    const chance = (name: string): SeededRandom => new SeededRandom(seed, name);
    const faults = { profile, counts: this.#counts, trace, time };
    const agentFaults = new AgentFaults({ ...faults, chance: chance("agents") }, seed);
    this.#agentFaults = agentFaults;
    const network = new Network({ ...faults, chance: chance("network") }, agents);
    const moduleOf = live === undefined ? modulesOf(agents) : Uint16Array.from(live.skillsOf);
    const placement = placeIndices(topology, options.workers);
    const elsewhere = this.#elsewhere(network, topology, placement);
    const threadOf = (agent: number): number => placement[agent];
    const agentOf = (capabilities: readonly string[]): Behavior<never> =>
      elsewhereAgent({ elsewhere, agentFaults, oracle, threadOf, capabilities }) as Behavior<never>;
    const behaviors = (
      live === undefined
        ? [agentOf(["elsewhere"]), bookkeeper(oracle, agentFaults)]
        : live.skills.map((skills) => agentOf(skills))
    ) as readonly Behavior[];
    const plan = planOf(options, topology, behaviors, moduleOf);
    this.#host = new SimulatedHost({
      plan,
      behaviors,
      time,
      chance: chance("threads"),
      trace,
      oracle,
      log: SILENT,
      onDeath: (thread) => {
        for (let agent = 0; agent < agents; agent++)
          if (placement[agent] === thread) elsewhere.detach(agent);
      },
      sabotage: sabotage?.thread,
      capabilities: createCapabilityTable(plan.capabilities),
      openConflictLog: async () => {
        const log = { ...this.#disk.log };
        sabotage?.disk?.(log, this.#disk);
        return log;
      },
      // A what-if simulation assumes that the operation is approved.
      ...(live !== undefined && { operators: { approve: async () => true } }),
    });
    const { threads, mainServices } = this.#host;
    this.#threads = threads;
    this.#mainServices = mainServices;
    sabotage?.mainServices?.(mainServices);
    this.#watchdog = new Watchdog(plan, time, WATCHDOG_MS, (hang) =>
      mainServices.workerSupervisor.onHang(hang),
    );
    const mayCrash = (agent: number): boolean =>
      live !== undefined || moduleOf[agent] !== BOOKKEEPER;
    const bookkeepers = [...moduleOf.keys()].filter((agent) => !mayCrash(agent));
    this.#bookkeepers = bookkeepers;
    const targets = { threads, mainServices, network, disk: this.#disk, agentFaults, mayCrash };
    this.#chaos = new Chaos({ ...faults, ...targets, chance: chance("faults") });
    const world = { time, trace, threads, mainServices, oracle, accounts: this.#accounts };
    this.#workload = new Workload({ ...world, load, bookkeepers, chance: chance("load") });
    this.#invariants = new Invariants(mainServices.dispatcher, oracle);
    this.#stored = new StoredStates(mainServices.dispatcher, this.#bookkeepers, oracle);
    this.#transitions = new Transitions(mainServices, time, oracle, options.live?.mode);
    this.#countsEvery = agents > LARGE_AGENTS ? COUNTS_EVERY_LARGE : 1;
  }

  #elsewhere(network: Network, topology: Topology, placement: Uint8Array): SimulatedSystems {
    const { traces, live, sabotage } = this.#options;
    return new SimulatedSystems({
      time: this.#time,
      network,
      oracle: this.#oracle,
      replays: new Replays(traces, topology, live),
      agents: topology.agents,
      inside: (agent, act) => this.#threads.inside(placement[agent], act),
      sabotage: sabotage?.elsewhere,
    });
  }

  async run(): Promise<SimulationOutcome> {
    const { forMs, script = [] } = this.#options;
    await this.#host.boot();
    this.#mainServices.setState("running");
    this.#listen();
    this.#transitions.begin();
    this.#every(TICK_MS, () => this.#tick());
    this.#every(WATCHDOG_EVERY_MS, () => this.#threads.inside(0, () => this.#watchdog.check()));
    const beginMs = this.#time.currentMs;
    for (const { atMs, fault } of script)
      this.#time.at(beginMs + atMs, () => this.#chaos.inject(fault));
    this.#chaos.begin();
    await this.#runLoad(beginMs + forMs);
    const kpis = this.#mainServices.kpis();
    await this.#rest();
    const status = this.#mainServices.status();
    return {
      seed: this.#options.seed,
      violation: this.#oracle.violation,
      kpis,
      faults: { ...this.#counts },
      status,
      operations: this.#workload.operations,
      elapsedMs: this.#time.elapsedMs,
      steps: this.#oracle.step,
      events: this.#trace.length,
      digest: this.#trace.digest(),
    };
  }

  /** Runs the load until `untilMs`, or runs `use` if it is given. */
  async #runLoad(untilMs: number): Promise<void> {
    const { use } = this.#options;
    if (use === undefined) {
      this.#workload.begin();
      await this.#passUntil(untilMs, () => false);
      return;
    }
    const time = this.#time;
    let endMs = untilMs;
    let end: { readonly error?: unknown } | undefined;
    use({
      mainServices: this.#mainServices,
      pause: (ms) => pauseOn(time.later, ms),
      elapsedMs: () => time.elapsedMs,
      runFor: (ms) => {
        endMs = Math.max(endMs, time.currentMs + ms);
      },
      inject: (fault) => this.#chaos.inject(fault),
      isInTimingAttack: (agent) => this.#agentFaults.conspires(agent),
    }).then(
      () => {
        end = {};
      },
      (error) => {
        end = { error };
      },
    );
    const shouldContinue = (): boolean => end === undefined && time.currentMs < endMs;
    while (shouldContinue() && this.#oracle.violation === undefined)
      await this.#passUntil(endMs, () => end !== undefined);
    if (end !== undefined && "error" in end) throw end.error;
    if (end === undefined && this.#oracle.violation === undefined)
      this.#oracle.accuse("settles", "the mesh is still in use after the simulated time has ended");
  }

  /** Advances time until `untilMs`, until `isDone`, or until an invariant is violated. */
  async #passUntil(untilMs: number, isDone: () => boolean): Promise<void> {
    const time = this.#time;
    const threads = this.#threads;
    const oracle = this.#oracle;
    let steps = 0;
    let rests = 0;
    let loopMs = 0;
    while (time.currentMs < untilMs && oracle.violation === undefined) {
      // Yield, so that the host process can do other work such as reporting progress.
      if (time.currentMs - loopMs >= TICK_MS) {
        await turnOfEventLoop();
        loopMs = time.currentMs;
      }
      const happened = time.runDueEvents();
      const step = threads.step();
      if (step !== "none" || happened > 0) {
        // As in `duty.ts`: awaiting handlers get a few microtask turns after work, and all of them before a sleep.
        if (step === "worked") for (let i = 0; i < SETTLE_TURNS; i++) await SETTLED;
        else await microtasksDone();
        if (++steps % this.#countsEvery === 0) this.#invariants.checkCounts();
        continue;
      }
      if (++rests % this.#countsEvery === 0) threads.checkMissedWakeups();
      if (isDone()) return;
      time.jumpTo(Math.min(untilMs, time.nextMs, threads.nextMs));
    }
  }

  /** Stops faults and load, and checks that all work in progress finishes. */
  async #rest(): Promise<void> {
    this.#chaos.end();
    this.#workload.end();
    let quietSinceMs = 0;
    const restedMs = this.#time.currentMs + REST_MS;
    const isAtRest = (): boolean => {
      this.#invariants.checkCounts();
      const { waiting } = this.#mainServices.conflicts.conflicts.counts();
      const isDone = this.#workload.open === 0 && this.#invariants.inFlight === 0 && waiting === 0;
      // A dead worker's books can be read only once its successor has them.
      const isQuiet = isDone && this.#threads.areUp;
      if (!isQuiet) quietSinceMs = 0;
      else if (quietSinceMs === 0) quietSinceMs = this.#time.currentMs;
      return isQuiet && this.#time.currentMs - quietSinceMs > TICK_MS;
    };
    const dueMs = (): number => this.#workload.latestMs + TICK_MS;
    let endMs: number;
    do {
      endMs = Math.max(restedMs, dueMs());
      await this.#passUntil(endMs, isAtRest);
      // The last operation may have got its deadline only meanwhile, from a forecast.
    } while (this.#workload.open > 0 && dueMs() > endMs);
    if (this.#oracle.violation !== undefined) return;
    if (this.#workload.open > 0)
      this.#oracle.accuse("settles", `${this.#workload.open} requests never finish`);
    this.#invariants.checkNothingInFlight();
    checkConflicts(this.#mainServices.conflicts.conflicts.counts(), this.#disk, this.#oracle);
    this.#audit();
  }

  #audit(): void {
    const books = this.#stored.check();
    const { total } = this.#mainServices.deadLetterStore.summary();
    const all = Object.values(total).reduce((sum, count) => sum + count, 0);
    this.#accounts.audit(books, all - this.#trace.count("dead-letter"), this.#oracle);
  }

  #listen(): void {
    const { listeners } = this.#mainServices;
    listeners.on("deadLetter", (letter) => {
      this.#trace.note(this.#time.elapsedMs, Event["dead-letter"], letter.id, letter.sequence);
      this.#accounts.dead(letter);
    });
    listeners.on("threat", ({ id, kind, state, evidence }) => {
      // A simulated mesh has no operators, and its agents lie only when a fault tells them to.
      const { byzantineShare } = this.#options.faults;
      const isFalse =
        (kind === "orchestrator_compromise" && this.#options.use === undefined) ||
        (kind === "timing_attack" && byzantineShare === 0 && this.#counts["timing-attack"] === 0);
      if (isFalse && state === "open")
        this.#oracle.accuse("threats", `${id}: ${kind}: ${evidence}`);
    });
    listeners.on("incident", ({ delayMs, subject }) => {
      this.#trace.note(this.#time.elapsedMs, Event.incident, delayMs, 0);
      // Check now, before a lost state shows up as messages out of order.
      const agent = indexOfAddress(this.#mainServices.dispatcher.view.topology, subject);
      if (this.#countsEvery === 1 && this.#bookkeepers.includes(agent)) this.#stored.check();
    });
  }

  #tick(): void {
    this.#threads.inside(0, () => this.#mainServices.tick());
    this.#invariants.checkSupervisionTree(this.#time.currentMs);
    this.#invariants.checkConflictLog(this.#disk);
    this.#transitions.check();
    // Reading every snapshot costs too much to do each second in a large mesh.
    if (this.#countsEvery === 1) this.#stored.check();
    this.#options.onProgress?.(this.#time.elapsedMs);
  }

  #every(everyMs: number, act: () => void): void {
    this.#time.later(everyMs, () => {
      this.#every(everyMs, act);
      act();
    });
  }
}

export const SILENT: Log = Object.freeze({ debug() {}, info() {}, warn() {}, error() {} });

/** The plan of a simulated mesh whose agents have these behaviors. */
export function planOf(
  options: Pick<SimulationOptions, "topology" | "workers" | "seed" | "custodyBytes" | "live">,
  topology: Topology,
  behaviors: readonly Behavior[],
  moduleOf: Uint16Array,
): MeshPlan {
  const plan = barePlan(
    options.topology,
    options.workers,
    options.custodyBytes ?? 64 * 1024 * 1024,
  );
  const { isProgram } = createRegistry(plan.memory.registry, topology.rows);
  for (const agent of options.live?.programs ?? []) isProgram[agent] = 1;
  const capabilities = behaviors.flatMap(({ capabilities = [] }) => capabilities);
  return { ...plan, moduleOf, capabilities, seed: options.seed };
}

function modulesOf(agents: number): Uint16Array {
  return Uint16Array.from({ length: agents }, (_, agent) =>
    agent % BOOKKEEPER_EVERY === BOOKKEEPER_EVERY - 1 ? BOOKKEEPER : ELSEWHERE,
  );
}
