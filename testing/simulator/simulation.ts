import type { MeshPlan } from "../../actors/thread/memory.ts";
import type { Behavior } from "../../base/api/actor/behavior.ts";
import type { Log } from "../../base/api/actor/ports.ts";
import type { MeshStatus } from "../../base/api/mesh/status-api.ts";
import type { ConflictLog } from "../../base/api/services/conflict-log.ts";
import type { Kpis } from "../../base/coordination/kpis/kpis.ts";
import { createCapabilityTable } from "../../base/coordination/registry/capability.ts";
import { createRegistry } from "../../base/coordination/registry/registry.ts";
import { indexOfAddress } from "../../base/coordination/topology/address.ts";
import { placeIndices } from "../../base/coordination/topology/placement.ts";
import {
  createTopology,
  type Topology,
  type TopologyOptions,
} from "../../base/coordination/topology/topology.ts";
import { pauseOn } from "../../base/platform/promises.ts";
import { microtasksDone, turnOfEventLoop } from "../../base/platform/scheduler.ts";
import { barePlan } from "../../runtime/config/bare-plan.ts";
import type { Dispatcher } from "../../runtime/dispatch/dispatcher.ts";
import type { MainServices } from "../../runtime/main/main-services.ts";
import { SETTLE_TURNS } from "../../runtime/workers/duty.ts";
import { Watchdog } from "../../supervisors/watchdog.ts";
import type { TraceMix } from "../demo/traces.ts";
import { Accounts } from "./accounts.ts";
import { AgentFaults } from "./agent-faults.ts";
import { bookkeeper } from "./bookkeeper.ts";
import { startChaos } from "./chaos.ts";
import { Disk } from "./disk.ts";
import { Event, EventTrace } from "./event-trace.ts";
import {
  type Fault,
  type FaultCounts,
  type FaultProfile,
  HIGH_EPOCHS,
  noFaults,
  type ScriptedFault,
} from "./faults.ts";
import { checkConflicts, Invariants } from "./invariants.ts";
import type { LivePicture } from "./live-picture.ts";
import { Network } from "./network.ts";
import { Oracle, type Violation } from "./oracle.ts";
import { SeededRandom } from "./random.ts";
import { elsewhereAgent } from "./remote-agent.ts";
import { type ElsewherePorts, simulatedSystems } from "./remote-systems.ts";
import { Replays } from "./replays.ts";
import { SimulatedHost } from "./simulated-host.ts";
import { storedStatesCheck } from "./stored-states.ts";
import { followTransitions } from "./transitions.ts";
import { VirtualTime } from "./virtual-time.ts";
import { type Load, startWorkload } from "./workload.ts";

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
  readonly elsewhere?: ElsewherePorts["sabotage"];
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
  const { seed, faults: profile, sabotage, live, use } = options;
  const topology = createTopology(options.topology);
  const { agents } = topology;
  const time = new VirtualTime();
  const trace = new EventTrace(options.onTrace);
  const oracle = new Oracle(seed, time, trace, agents);
  const disk = new Disk(time);
  const accounts = new Accounts();
  const counts = noFaults();
  const chance = (name: string): SeededRandom => new SeededRandom(seed, name);
  const faults = { profile, counts, trace, time };
  const agentFaults = new AgentFaults({ ...faults, chance: chance("agents") }, seed);
  const network = new Network({ ...faults, chance: chance("network") }, agents);
  const moduleOf = live === undefined ? modulesOf(agents) : Uint16Array.from(live.skillsOf);
  const placement = placeIndices(topology, options.workers);
  const elsewhere = simulatedSystems({
    time,
    network,
    oracle,
    replays: new Replays(options.traces, topology, live),
    agents,
    inside: (agent, act) => threads.inside(placement[agent], act),
    sabotage: sabotage?.elsewhere,
  });
  const host = createHost();
  const { threads, mainServices } = host;
  sabotage?.mainServices?.(mainServices);
  const watchdog = new Watchdog(mainServices.dispatcher.plan, time, WATCHDOG_MS, (hang) =>
    mainServices.workerSupervisor.onHang(hang),
  );
  const mayCrash = (agent: number): boolean => live !== undefined || moduleOf[agent] !== BOOKKEEPER;
  const bookkeepers = [...moduleOf.keys()].filter((agent) => !mayCrash(agent));
  const invariants = new Invariants(mainServices.dispatcher, oracle);
  const checkStored = storedStatesCheck(mainServices.dispatcher, bookkeepers, oracle);
  const countsEvery = agents > LARGE_AGENTS ? COUNTS_EVERY_LARGE : 1;

  await host.boot();
  mainServices.setState("running");
  listen();
  const checkTransitions = followTransitions(mainServices, time, oracle, live?.mode);
  every(TICK_MS, tick);
  every(WATCHDOG_EVERY_MS, () => threads.inside(0, () => watchdog.check()));
  const beginMs = time.currentMs;
  for (const { atMs, fault } of options.script ?? [])
    time.at(beginMs + atMs, () => chaos.inject(fault));
  const targets = { threads, mainServices, network, disk, agentFaults, mayCrash };
  const chaos = startChaos({ ...faults, ...targets, chance: chance("faults") });
  const world = { time, trace, threads, mainServices, oracle, accounts, bookkeepers };
  const load = use === undefined ? options.load : undefined;
  const workload = startWorkload({ ...world, load, chance: chance("load") });
  await runLoad(beginMs + options.forMs);
  const kpis = mainServices.kpis();
  await rest();
  const status = mainServices.status();
  return {
    seed,
    violation: oracle.violation,
    kpis,
    faults: { ...counts },
    status,
    operations: workload.operations,
    elapsedMs: time.elapsedMs,
    steps: oracle.step,
    events: trace.length,
    digest: trace.digest(),
  };

  function createHost(): SimulatedHost {
    const threadOf = (agent: number): number => placement[agent];
    const agentOf = (capabilities: readonly string[]): Behavior<never> =>
      elsewhereAgent({ elsewhere, agentFaults, oracle, threadOf, capabilities }) as Behavior<never>;
    const behaviors = (
      live === undefined
        ? [agentOf(["elsewhere"]), bookkeeper(oracle, agentFaults)]
        : live.skills.map((skills) => agentOf(skills))
    ) as readonly Behavior[];
    const plan = planOf(options, topology, behaviors, moduleOf);
    const age = chance("epoch");
    return new SimulatedHost({
      plan,
      epoch: age.happens(profile.highEpochs) ? age.pick(HIGH_EPOCHS) : 0,
      positions: age.happens(profile.highPositions) ? age : undefined,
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
        const log = { ...disk.log };
        sabotage?.disk?.(log, disk);
        return log;
      },
      // A what-if simulation assumes that the operation is approved.
      ...(live !== undefined && { operators: { approve: async () => true } }),
    });
  }

  /** Runs the load until `untilMs`, or runs `use` if it is given. */
  async function runLoad(untilMs: number): Promise<void> {
    if (use === undefined) return passUntil(untilMs, () => false);
    let endMs = untilMs;
    let end: { readonly error?: unknown } | undefined;
    use({
      mainServices: mainServices,
      pause: (ms) => pauseOn(time.later, ms),
      elapsedMs: () => time.elapsedMs,
      runFor: (ms) => {
        endMs = Math.max(endMs, time.currentMs + ms);
      },
      inject: (fault) => chaos.inject(fault),
      isInTimingAttack: (agent) => agentFaults.conspires(agent),
    }).then(
      () => {
        end = {};
      },
      (error) => {
        end = { error };
      },
    );
    const shouldContinue = (): boolean => end === undefined && time.currentMs < endMs;
    while (shouldContinue() && oracle.violation === undefined)
      await passUntil(endMs, () => end !== undefined);
    if (end !== undefined && "error" in end) throw end.error;
    if (end === undefined && oracle.violation === undefined)
      oracle.accuse("settles", "the mesh is still in use after the simulated time has ended");
  }

  /** Advances time until `untilMs`, until `isDone`, or until an invariant is violated. */
  async function passUntil(untilMs: number, isDone: () => boolean): Promise<void> {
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
        if (++steps % countsEvery === 0) invariants.checkCounts();
        continue;
      }
      if (++rests % countsEvery === 0) threads.checkMissedWakeups();
      if (isDone()) return;
      time.jumpTo(Math.min(untilMs, time.nextMs, threads.nextMs));
    }
  }

  /** Stops faults and load, and checks that all work in progress finishes. */
  async function rest(): Promise<void> {
    chaos.end();
    workload.isOver = true;
    let quietSinceMs = 0;
    const restedMs = time.currentMs + REST_MS;
    const isAtRest = (): boolean => {
      invariants.checkCounts();
      const { waiting } = mainServices.conflicts.conflicts.counts();
      const isDone = workload.open === 0 && invariants.inFlight === 0 && waiting === 0;
      // A dead worker's books can be read only once its successor has them.
      const isQuiet = isDone && threads.areUp;
      if (!isQuiet) quietSinceMs = 0;
      else if (quietSinceMs === 0) quietSinceMs = time.currentMs;
      return isQuiet && time.currentMs - quietSinceMs > TICK_MS;
    };
    const dueMs = (): number => workload.latestMs + TICK_MS;
    let endMs: number;
    do {
      endMs = Math.max(restedMs, dueMs());
      await passUntil(endMs, isAtRest);
      // The last operation may have got its deadline only meanwhile, from a forecast.
    } while (workload.open > 0 && dueMs() > endMs);
    if (oracle.violation !== undefined) return;
    if (workload.open > 0) oracle.accuse("settles", `${workload.open} requests never finish`);
    invariants.checkNothingInFlight();
    checkConflicts(mainServices.conflicts.conflicts.counts(), disk, oracle);
    const books = checkStored();
    const { total } = mainServices.deadLetterStore.summary();
    const all = Object.values(total).reduce((sum, count) => sum + count, 0);
    accounts.audit(books, all - trace.count("dead-letter"), oracle);
  }

  function listen(): void {
    const { listeners } = mainServices;
    listeners.on("deadLetter", (letter) => {
      trace.note(time.elapsedMs, Event["dead-letter"], letter.id, letter.sequence);
      accounts.dead(letter);
    });
    listeners.on("threat", ({ id, kind, state, evidence }) => {
      // A simulated mesh has no operators, and its agents lie only when a fault tells them to.
      const isFalse =
        (kind === "orchestrator_compromise" && use === undefined) ||
        (kind === "timing_attack" && profile.byzantineShare === 0 && counts["timing-attack"] === 0);
      if (isFalse && state === "open") oracle.accuse("threats", `${id}: ${kind}: ${evidence}`);
    });
    listeners.on("incident", ({ delayMs, subject }) => {
      trace.note(time.elapsedMs, Event.incident, delayMs, 0);
      // Check now, before a lost state shows up as messages out of order.
      const agent = indexOfAddress(topology, subject);
      if (countsEvery === 1 && bookkeepers.includes(agent)) checkStored();
    });
  }

  function tick(): void {
    threads.inside(0, () => mainServices.tick());
    invariants.checkSupervisionTree(time.currentMs);
    invariants.checkConflictLog(disk);
    checkTransitions();
    // Reading every snapshot costs too much to do each second in a large mesh.
    if (countsEvery === 1) checkStored();
    options.onProgress?.(time.elapsedMs);
  }

  function every(everyMs: number, act: () => void): void {
    time.later(everyMs, () => {
      every(everyMs, act);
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
