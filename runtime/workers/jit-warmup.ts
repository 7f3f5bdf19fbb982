import type { Behavior } from "../../api/actor/behavior.ts";
import type { Clock } from "../../api/actor/ports.ts";
import { lieDown } from "../../mailbox/doorbell.ts";
import { controlDoublesOf, controlOf } from "../../mailbox/lanes.ts";
import { CONTROL_ARRIVAL_F64, CONTROL_EPOCH, CONTROL_TURNS } from "../../mailbox/layout.ts";
import { OperationFlag } from "../../mailbox/operation-frame.ts";
import type { GatherPlan } from "../../operations/orchestrator/gather.ts";
import { ScatterGather } from "../../operations/orchestrator/scatter-gather.ts";
import { CustodyReader } from "../../operations/sector/custody-reader.ts";
import { seededRandom, systemClock } from "../../platform/clock.ts";
import { shrinkHeap } from "../../platform/heap.ts";
import { afterMicrotasks, turnOfEventLoop } from "../../platform/scheduler.ts";
import type { MainSink } from "../../thread/main-sink.ts";
import { type MeshPlan, viewMemory } from "../../thread/memory.ts";
import type { TimerId, TimerTarget, TimerWheel } from "../../thread/timer-wheel.ts";
import { barePlan } from "../config/bare-plan.ts";
import { Dispatcher } from "../dispatch/dispatcher.ts";
import { bootShard } from "./shard-boot.ts";
import { CAST, LINES } from "./warmup-behaviors.ts";

/** Number of timed operations after which V8 has compiled their code path. */
const OPERATIONS = 40;
/** Operations without a T, or with one that is too soon, have short paths of their own, which need fewer runs. */
const TIMED_PER_IMMEDIATE = 5;
/** Number of takeovers after which V8 has compiled the recovery path, up to the answers of all agents. */
const SUCCESSIONS = 12;
/** Each takeover leaves buffers behind, and the allocator keeps as much memory as they took at their peak. */
const SUCCESSIONS_PER_COLLECTION = 4;
/** Earlier takeovers with only a few agents. They exercise every branch before anything is compiled. */
const WALKS = 10;
/** Sectors per worker. The second worker never runs; it exists so that some agents are on another thread. */
const SECTORS = 2;
const WORKERS = 2;
const CLUSTERS = 5;
const AGENTS_PER_CLUSTER = 30;
const SPAWNS = 100;
/** Times that each cluster's summary is refreshed per takeover. */
const FOLDS = 3;
const CUSTODY_BYTES = 4 * 1024 * 1024;

/** In virtual time: the step per cycle, the lead time and the duration of an operation. */
const STEP_MS = 1.25;
const ARRIVAL_MS = 200;
const OPERATION_MS = 400;
/** A lead time for which some agents are skipped and some are late, as in a real mesh. */
const SOON_MS = 45;
/** As in a default cascade of a mesh with a data directory. */
const TIMED_FLAGS =
  OperationFlag.EARLIEST |
  OperationFlag.HOLD |
  OperationFlag.LARGE |
  OperationFlag.WAVE |
  OperationFlag.JOURNALED;
const LEFT_OPEN_MS = 4 * STEP_MS;
/** Messages waiting per agent in a takeover with a backlog: more than a queue's initial capacity. */
const MANY = 5;

/** Real time for which the warm-up may block the thread, ms. */
const SLICE_MS = 1;
/** The warm-up's pause while the mesh is busy, ms, and the most such pauses between two slices. */
const BUSY_PAUSE_MS = 20;
const MOST_PAUSES = 5;
/** A worker is busy above this rate of turns. The first call of a named agent takes as long as fifty tells. */
const [BUSY_TURNS_PER_MS, BUSY_NAMED_TURNS_PER_MS] = [200, 4];
/** The spare pauses this long before and after a T, ms: the compiler's threads take a while to finish their jobs. */
const BEFORE_T_MS = 400;
const AFTER_T_MS = 100;
/** The most that it pauses for all operations together, ms, so that a steady tick does not keep it cold. */
const MOST_FOR_OPERATIONS_MS = 10_000;
/** Microtask turns that a handler needs to resume after its timer. */
const SETTLE_TURNS = 4;

/** More than a new timer wheel has room for, and more reuses of one timer than its id can count as a small integer. */
const TIMERS = 1_100;

const idleTarget: TimerTarget = { onTimer() {} };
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
 * Warms up the JIT on a new thread. Without it, the first operation takes three times as long as the second, and
 * thousands of agents miss T. The thread builds a small in-memory mesh with a virtual clock and runs operations on it,
 * a millisecond at a time, until `isOver` reports real work. With `takesOver` it also repeats crash recovery, so that a
 * real recovery does not wait for the compiler.
 *
 * Optimized code is valid only for the object shapes it has seen. That is why this takes `plan`, the plan of the
 * thread's real mesh, and uses many kinds of agents and messages. Resolves to the number of READY answers in the last
 * mesh that it built. It awaits `betweenSlices` after each millisecond.
 */
export async function warmUp(
  plan: MeshPlan,
  isOver: () => boolean,
  takesOver = false,
  betweenSlices: () => Promise<void> = turnOfEventLoop,
): Promise<number> {
  let sinceMs = systemClock.nowMs();
  /** Yields the thread when the time slice is used up; true when the warm-up should end. */
  const pause = async (): Promise<boolean> => {
    if (systemClock.nowMs() - sinceMs < SLICE_MS) return false;
    await betweenSlices();
    sinceMs = systemClock.nowMs();
    return isOver();
  };
  if (takesOver) {
    const few = new Stage(plan, 1, pause);
    for (let i = 0; i < WALKS; i++)
      if ((await few.takeOver(MANY)) || (await few.ask(ARRIVAL_MS))) return few.readyCount;
    await few.leaveOpen();
  }
  const stage = new Stage(plan, AGENTS_PER_CLUSTER, pause);
  for (let i = 0; takesOver && i < SUCCESSIONS; i++) {
    if (i % SUCCESSIONS_PER_COLLECTION === 0) await shrinkHeap();
    if (await stage.takeOver(i === 0 ? MANY : 1)) return stage.readyCount;
  }
  // A second incarnation has its own callbacks, like the real one, so that no code is optimized for those of the first.
  await stage.succeed(CAST[0]);
  if (await stage.ask(ARRIVAL_MS)) return stage.readyCount;
  await stage.succeed(CAST[0]);
  for (let i = 0; i < OPERATIONS; i++) {
    if (await stage.ask(ARRIVAL_MS)) return stage.readyCount;
    if (i % TIMED_PER_IMMEDIATE !== 0) continue;
    if ((await stage.ask(0)) || (await stage.ask(SOON_MS))) return stage.readyCount;
  }
  await stage.leaveOpen();
  return stage.readyCount;
}

/**
 * What a thread awaits between the slices of its warm-up: up to 100 ms while a worker is busy. At full speed,
 * the warm-up and its compiler threads take a whole core for seconds. Under a moderate load it does not wait, so that
 * the spare is soon ready for a crash. It also waits around an operation's T, when the workers need every core.
 */
export function yieldToWorkers(plan: MeshPlan, clock: Clock = systemClock): () => Promise<void> {
  const controls = Array.from({ length: plan.threads - 1 }, (_, worker) =>
    controlOf(plan.memory.control, worker + 1),
  );
  const readTurns = () => ({
    atMs: clock.nowMs(),
    turns: controls.map((control) => Atomics.load(control, CONTROL_TURNS)),
  });
  const busyRate = plan.topology.named ? BUSY_NAMED_TURNS_PER_MS : BUSY_TURNS_PER_MS;
  let last = readTurns();
  const isBusy = (): boolean => {
    const before = last;
    last = readTurns();
    const most = busyRate * (last.atMs - before.atMs);
    // The counters wrap around.
    return last.turns.some((turns, worker) => ((turns - before.turns[worker]) | 0) > most);
  };
  const doubles = controls.map((_, worker) => controlDoublesOf(plan.memory.control, worker + 1));
  const isNearT = (): boolean =>
    doubles.some((control) => {
      const inMs = control[CONTROL_ARRIVAL_F64] - last.atMs;
      return control[CONTROL_ARRIVAL_F64] > 0 && inMs < BEFORE_T_MS && inMs > -AFTER_T_MS;
    });
  const pause = (): Promise<void> => new Promise((resolve) => setTimeout(resolve, BUSY_PAUSE_MS));
  let leftMs = MOST_FOR_OPERATIONS_MS;
  return async () => {
    for (let pauses = 0; pauses < MOST_PAUSES && isBusy(); pauses++) await pause();
    for (; leftMs > 0 && isNearT(); leftMs -= BUSY_PAUSE_MS) {
      await pause();
      last = readTurns();
    }
    await turnOfEventLoop();
  };
}

/**
 * The meshes of this thread's warm-ups, three at most. They stay reachable for two reasons. V8 discards optimized code
 * when the last object of a shape that it has seen is collected. And once glibc has freed a buffer of several MiB, it
 * serves all smaller ones from pools that it does not give back.
 */
const stages: Stage[] = [];

/** The main dispatcher and one worker of the warm-up mesh. */
class Stage {
  /** A realistic time with a fraction: code optimized for integers would deoptimize on the first real time. */
  readonly clock = { ms: Math.floor(systemClock.nowMs()) + 0.5 };
  /** READY answers, summed over all operations. */
  readyCount = 0;
  readonly #plan: MeshPlan;
  readonly #gathers: ScatterGather;
  readonly #pause: () => Promise<boolean>;
  readonly #allAgents: Int32Array;
  readonly #main: Dispatcher;
  #shard: Dispatcher | undefined;
  #epoch = 0;

  constructor(like: MeshPlan, agentsPerCluster: number, pause: () => Promise<boolean>) {
    const topology = {
      sectors: SECTORS * WORKERS,
      clustersPerSector: CLUSTERS,
      agentsPerCluster,
      spawnCapacity: SPAWNS,
      classes: { CLASS_A_EDGE: 1 },
    };
    stages.push(this);
    this.#pause = pause;
    const agents = SECTORS * CLUSTERS * agentsPerCluster;
    this.#allAgents = Int32Array.from({ length: agents }, (_, agent) => agent);
    this.#plan = laidOutLike(like, barePlan(topology, WORKERS, CUSTODY_BYTES));
    const onReport: MainSink["onReport"] = (ring, word) => this.#gathers.onReport(ring, word);
    const [clock, random] = [this.#clock, seededRandom(1)];
    const ports = { clock, random, log: silent, sink: { ...deaf, onReport } };
    this.#main = new Dispatcher(this.#plan, viewMemory(this.#plan, 0, 1), ports);
    this.#gathers = new ScatterGather(this.#main.thread, this.#main.cells, this.#main.outbox);
  }

  /** Starts the worker's next incarnation and makes its agents ready. */
  async succeed(behavior: Behavior): Promise<void> {
    const view = viewMemory(this.#plan, 1, ++this.#epoch);
    view.control[CONTROL_EPOCH] = this.#epoch;
    const clock = this.#epoch % 2 === 0 ? this.#clock : this.#otherClock;
    const [random, call] = [seededRandom(1), answerNothing];
    // Same field order as in `shard.ts`, so that the object shape matches.
    const ports = {
      clock,
      random,
      log: silent,
      call,
      session: undefined,
      warn() {},
      overhear: undefined,
      afterMicrotasks,
    };
    this.#shard = new Dispatcher(this.#plan, view, ports);
    for (const wheel of [this.#shard.thread.wheel, this.#shard.thread.releases]) age(wheel);
    await bootShard(this.#shard, [behavior], { blameless: true, current: 0 });
  }

  /** Exercises a takeover: a backlog, an operation, then more messages. True when the warm-up should end. */
  async takeOver(sent: number): Promise<boolean> {
    this.#tellAll(sent);
    // Read the custody, as main does for a lost worker.
    new CustodyReader(this.#plan, this.#main.view.topology, 1).parts();
    await this.succeed(CAST[this.#epoch % CAST.length]);
    // Make every other agent look long-running and slower than its baseline.
    const { registry } = this.#main.view;
    for (let agent = 0; agent < this.#allAgents.length; agent += 2) {
      registry.handled[agent] = 1_000;
      registry.baselineScore[agent] = 1e-3;
    }
    // A real worker sends the heartbeats of thousands of agents before any turn runs.
    for (let i = 0; i < SECTORS * CLUSTERS * FOLDS; i++)
      this.#shard?.heartbeats.refresh(i % (SECTORS * CLUSTERS));
    if (await this.ask(0)) return true;
    this.#tellAll(sent);
    // Move the messages into custody without running any turn.
    while ((this.#shard?.drainLanes() ?? 0) > 0) this.#main.cycle();
    return false;
  }

  /** Asks all agents to be READY in `inMs`, or as soon as possible for 0. True when the warm-up should end. */
  async ask(inMs: number): Promise<boolean> {
    let isDone = false;
    const gathers = this.#gathers;
    const plan = planAt(this.clock.ms, inMs);
    gathers.scatter(gathers.nextOperation(), plan, gathers.sharesOf(this.#allAgents), {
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

  /** Sends `sent` messages from main to each agent. */
  #tellAll(sent: number): void {
    const { outbox, view } = this.#main;
    const { orchestrator } = view.topology;
    for (let i = 0; i < sent; i++)
      for (const agent of this.#allAgents)
        outbox.tell(orchestrator, agent, LINES[(agent + i) % LINES.length], undefined, undefined);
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
    this.#shard?.cycle();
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
  const schedule = (): TimerId => wheel.schedule(0, idleTarget, 0.5);
  for (const id of Array.from({ length: TIMERS }, schedule)) wheel.cancel(id);
  for (let i = 0; i < TIMERS; i++) wheel.cancel(schedule());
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
      ttlMs: OPERATION_MS,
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
