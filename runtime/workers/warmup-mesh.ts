import { journalBytes, journalRing } from "../../actors/thread/journal-memory.ts";
import type { MainSink } from "../../actors/thread/main-sink.ts";
import { createWaits, type MeshPlan, viewMemory } from "../../actors/thread/memory.ts";
import { nameTableBytes } from "../../actors/thread/name-table.ts";
import type { TimerId, TimerTarget, TimerWheel } from "../../actors/thread/timer-wheel.ts";
import type { Behavior } from "../../base/api/actor/behavior.ts";
import type { Clock } from "../../base/api/actor/ports.ts";
import { createTopology, type Topology } from "../../base/coordination/topology/topology.ts";
import { seededRandom, systemClock } from "../../base/platform/clock.ts";
import { traceContinuations } from "../../base/platform/continuation-tracer.ts";
import { afterMicrotasks } from "../../base/platform/scheduler.ts";
import { lieDown } from "../../mailbox/doorbell.ts";
import { CONTROL_EPOCH } from "../../mailbox/layout.ts";
import { OperationFlag } from "../../mailbox/operation-frame.ts";
import type { Ring } from "../../mailbox/ring.ts";
import type { GatherPlan } from "../../operations/orchestrator/gather.ts";
import { ScatterGather } from "../../operations/orchestrator/scatter-gather.ts";
import { CustodyReader } from "../../operations/sector/custody-reader.ts";
import { barePlan } from "../config/bare-plan.ts";
import { Dispatcher } from "../dispatch/dispatcher.ts";
import { BEHAVIORS, MESSAGES } from "./warmup-behaviors.ts";
import { bootWorker } from "./worker-boot.ts";

/** Sectors per worker. The second worker never runs; it exists so that some agents are on another thread. */
const SECTORS = 2;
const WORKERS = 2;
const CLUSTERS = 5;
const JOURNAL_RING_BYTES = 256 * 1024;
const SPAWNS = 100;
/** Times that each cluster's summary is refreshed per takeover. */
const FOLDS = 3;
const CUSTODY_BYTES = 4 * 1024 * 1024;
/** Few, because each takeover allocates tables for that many asks. */
const WATCHED_ASKS = 2_048;

/** The usual lead time of an operation, virtual ms. */
export const ARRIVAL_MS = 200;
/** In virtual time: the step per cycle, and the duration of an operation. */
const STEP_MS = 1.25;
const OPERATION_MS = 400;
/** As in a default cascade of a mesh with a data directory. */
const TIMED_FLAGS =
  OperationFlag.EARLIEST |
  OperationFlag.HOLD |
  OperationFlag.LARGE |
  OperationFlag.WAVE |
  OperationFlag.JOURNALED;
const LEFT_OPEN_MS = 4 * STEP_MS;

/** Microtask turns that a handler needs to resume after its timer. */
const SETTLE_TURNS = 4;

/** More than a new timer wheel has room for, and more reuses of one timer than its id can count as a small integer. */
const TIMERS = 1_100;
/** More than a cycle fires. */
const DUE_AT_ONCE = 40;

/** More shapes than V8 tracks for one call. */
const IDLE_TARGETS: readonly TimerTarget[] = Array.from("abcde", (field) => ({
  [field]: 0,
  onTimer() {},
}));
const silent = { debug() {}, info() {}, warn() {}, error() {} };
const answerNothing = (): Promise<unknown> => Promise.resolve();
const deaf: MainSink = {
  onReport() {},
  onResponse() {},
  onIncidents() {},
  onDeadLetter() {},
  onConflict() {},
};

/**
 * The meshes of this thread's warm-ups, four at most. They stay reachable for two reasons. V8 discards optimized code
 * when the last object of a shape that it has seen is collected. And once glibc has freed a buffer of several MiB, it
 * serves all smaller ones from pools that it does not give back.
 */
const meshes: WarmUpMesh[] = [];

/** The main dispatcher and one worker of the warm-up mesh. */
export class WarmUpMesh {
  /** A realistic time with a fraction: code optimized for integers would deoptimize on the first real time. */
  readonly clock: { ms: number } = { ms: Math.floor(systemClock.nowMs()) + 0.5 };
  /** READY answers, summed over all operations. */
  readyCount = 0;
  /** The number of sectors whose agents run, which are the first. */
  readonly sectors: number = SECTORS;
  readonly topology: Topology;
  /** The `NameTable` of a mesh of named agents. */
  readonly table: SharedArrayBuffer;
  readonly #plan: MeshPlan;
  readonly #gathers: ScatterGather;
  readonly #pause: () => Promise<boolean>;
  readonly #allAgents: Int32Array;
  readonly #main: Dispatcher;
  /** Only if the real mesh has a journal. What they get is discarded. */
  readonly #journalRings: readonly Ring[];
  #worker: Dispatcher | undefined;
  #epoch = 0;

  constructor(
    like: MeshPlan,
    agentsPerCluster: number,
    pause: () => Promise<boolean>,
    isNamed = false,
  ) {
    const topology = {
      sectors: SECTORS * WORKERS,
      clustersPerSector: isNamed ? 0 : CLUSTERS,
      ...(isNamed && { named: SECTORS * WORKERS * CLUSTERS * agentsPerCluster }),
      agentsPerCluster,
      spawnCapacity: SPAWNS,
      classes: { CLASS_A_EDGE: 1 },
    };
    meshes.push(this);
    this.#pause = pause;
    const agents = SECTORS * CLUSTERS * agentsPerCluster;
    this.#allAgents = Int32Array.from({ length: agents }, (_, agent) => agent);
    const journal = like.journal && {
      ...like.journal,
      ringBytes: JOURNAL_RING_BYTES,
      overflowFiles: [],
      memory: new SharedArrayBuffer(journalBytes(WORKERS + 1, JOURNAL_RING_BYTES)),
    };
    this.topology = createTopology(topology);
    this.table = new SharedArrayBuffer(isNamed ? nameTableBytes(this.topology) : 0);
    const named = isNamed && { moduleMemory: [this.table] };
    const bare = barePlan(topology, WORKERS, CUSTODY_BYTES);
    const memory = { ...bare.memory, waits: createWaits(this.topology, WORKERS + 1, WATCHED_ASKS) };
    const plan = { ...bare, memory, cores: WORKERS, ...named };
    this.#plan = laidOutLike(like, journal ? { ...plan, journal } : plan);
    this.#journalRings = journal ? [journalRing(journal, 0), journalRing(journal, 1)] : [];
    const onReport: MainSink["onReport"] = (ring, word) => this.#gathers.onReport(ring, word);
    const [clock, random] = [this.#clock, seededRandom(1)];
    const ports = { clock, random, log: silent, isWarmUp: true, sink: { ...deaf, onReport } };
    this.#main = new Dispatcher(this.#plan, viewMemory(this.#plan, 0, 1), ports);
    this.#gathers = new ScatterGather(this.#main.thread, this.#main.cells, this.#main.outbox);
  }

  /** Starts the worker's next incarnation and makes its agents ready. */
  async restartWorker(behavior: Behavior): Promise<void> {
    const view = viewMemory(this.#plan, 1, ++this.#epoch);
    view.control[CONTROL_EPOCH] = this.#epoch;
    const clock = this.#epoch % 2 === 0 ? this.#clock : this.#otherClock;
    const [random, call] = [seededRandom(1), answerNothing];
    // Same field order as in `worker.ts`, so that the object shape matches.
    const ports = {
      clock,
      random,
      newSecret: undefined,
      log: silent,
      call,
      session: undefined,
      overhear: undefined,
      afterMicrotasks,
      traceContinuations,
      processorMs: () => this.clock.ms,
      isWarmUp: true,
    };
    this.#worker = new Dispatcher(this.#plan, view, ports);
    for (const wheel of [this.#worker.thread.wheel, this.#worker.thread.releases]) age(wheel);
    await bootWorker(this.#worker, [behavior], { blameless: true, current: 0 });
  }

  /** Exercises a takeover: a backlog, an operation, then more messages. True when the warm-up should end. */
  async takeOver(sent: number): Promise<boolean> {
    this.#tellAll(sent);
    // Read the custody, as main does for a lost worker.
    new CustodyReader(this.#plan, this.#main.view.topology, 1).parts();
    await this.restartWorker(BEHAVIORS[this.#epoch % BEHAVIORS.length]);
    // Make every other agent look long-running and slower than its baseline.
    const { registry } = this.#main.view;
    for (let agent = 0; agent < this.#allAgents.length; agent += 2) {
      registry.handled[agent] = 1_000;
      registry.baselineScore[agent] = 1e-3;
    }
    // A real worker sends the heartbeats of thousands of agents before any turn runs.
    for (let i = 0; i < SECTORS * CLUSTERS * FOLDS; i++)
      this.#worker?.heartbeats.refresh(i % (SECTORS * CLUSTERS));
    if (await this.ask(0)) return true;
    this.addBacklog(sent);
    return false;
  }

  /** Puts `sent` messages into each mailbox, without running any turn. */
  addBacklog(sent: number): void {
    this.#tellAll(sent);
    while ((this.#worker?.drainLanes() ?? 0) > 0) this.#main.cycle();
    this.#worker?.heartbeats.refresh(0);
  }

  /** Asks all agents to be READY in `inMs`, or as soon as possible for 0. True when the warm-up should end. */
  async ask(
    inMs: number,
    agents: Int32Array = this.#allAgents,
    changes?: Partial<GatherPlan>,
  ): Promise<boolean> {
    let isDone = false;
    const gathers = this.#gathers;
    const plan = Object.assign(planAt(this.clock.ms, inMs), changes);
    gathers.scatter(gathers.nextOperation(), plan, gathers.sharesOf(agents), {
      onEnd: (gather) => {
        isDone = true;
        this.readyCount += gather.counts.ready;
      },
    });
    while (!isDone) {
      await this.#step();
      if (await this.#pause()) return true;
    }
    return false;
  }

  /** Sends one message from main, and lets a step pass. True when the warm-up should end. */
  async tell(target: number, message: unknown): Promise<boolean> {
    this.#main.outbox.tell(this.topology.orchestrator, target, message, undefined, undefined);
    await this.#step();
    return this.#pause();
  }

  /** Sends `sent` messages from main to each agent. */
  #tellAll(sent: number): void {
    const { outbox, view } = this.#main;
    const { orchestrator } = view.topology;
    for (let i = 0; i < sent; i++)
      for (const agent of this.#allAgents)
        outbox.tell(
          orchestrator,
          agent,
          MESSAGES[(agent + i) % MESSAGES.length],
          undefined,
          undefined,
        );
    this.#main.cycle();
  }

  /** Starts an operation and stops just before T, so that objects of all its shapes stay alive. */
  async leaveOpen(): Promise<void> {
    const gathers = this.#gathers;
    const plan = planAt(this.clock.ms, ARRIVAL_MS);
    const shares = gathers.sharesOf(this.#allAgents);
    gathers.scatter(gathers.nextOperation(), plan, shares, { onEnd() {} });
    while (this.clock.ms < plan.arrivalMs - LEFT_OPEN_MS) {
      await this.#step();
      if (await this.#pause()) return;
    }
  }

  /** Advances virtual time by one step. */
  async #step(): Promise<void> {
    this.clock.ms += STEP_MS;
    this.#main.cycle();
    // Mark main as sleeping, as when idle, so that the wake-up path runs too.
    lieDown(this.#main.view.control);
    this.#worker?.cycle();
    for (const ring of this.#journalRings) {
      ring.release(ring.tail);
      ring.markSynced(ring.tail, this.#worker?.thread.counters.committed ?? 0);
    }
    for (let turn = 0; turn < SETTLE_TURNS; turn++) await undefined;
  }

  get #clock(): Clock {
    return { nowMs: () => this.clock.ms };
  }

  /** The same time through a second clock. Code optimized for one clock would deoptimize on the real one. */
  get #otherClock(): Clock {
    const { clock } = this;
    return {
      nowMs() {
        return clock.ms;
      },
    };
  }
}

/** Makes a wheel grow, and the id of its next timer exceed a small integer, as happens to a real one sooner or later. */
function age(wheel: TimerWheel): void {
  const schedule = (): TimerId => wheel.schedule(0, IDLE_TARGETS[0], 0.5);
  for (const id of Array.from({ length: TIMERS }, schedule)) wheel.cancel(id);
  for (let i = 0; i < TIMERS; i++) wheel.cancel(schedule());
  for (let i = 0; i < DUE_AT_ONCE; i++)
    wheel.schedule(0, IDLE_TARGETS[i % IDLE_TARGETS.length], 0.5);
}

/** Copies `plan` with the field order of `model`, the thread's real plan, so that the object shapes match. */
function laidOutLike(model: MeshPlan, plan: MeshPlan): MeshPlan {
  const fields = Object.keys(model).map((name) => [name, plan[name as keyof MeshPlan]]);
  return structuredClone(Object.fromEntries(fields));
}

/** The plan of an operation like `sync`: all READY by T, then act. Without a T, READY as soon as possible. */
function planAt(nowMs: number, inMs: number): GatherPlan {
  return {
    payload: { type: "sync" },
    facts: {
      messageId: "mjk2p1xc-4f21-1099511627777",
      correlationId: "mjk2p1xc",
      causationId: "",
      strategy: "broadcast",
      verb: "sync",
      ttlMs: OPERATION_MS + 0.5,
      payloadWeight: 1,
      requiresCapabilities: [],
      trinaryExpectation: 1,
    },
    root: undefined,
    createdMs: nowMs,
    arrivalMs: inMs === 0 ? 0 : nowMs + inMs,
    closeMs: nowMs + OPERATION_MS,
    deadlineMs: nowMs + OPERATION_MS,
    readyBy: 0.95,
    priority: 1,
    flags: OperationFlag.ROWS | (inMs === 0 ? 0 : TIMED_FLAGS),
    threshold: inMs === 0 ? 0 : SECTORS,
    requiresLow: 0,
    requiresHigh: 0,
  };
}
