import type { Behavior } from "../../actors/behavior.ts";
import type { Clock } from "../../actors/ports.ts";
import { lieDown } from "../../mailbox/doorbell.ts";
import { CONTROL_EPOCH } from "../../mailbox/layout.ts";
import { OperationFlag } from "../../mailbox/operation-frame.ts";
import { Dispatcher } from "../dispatch/dispatcher.ts";
import { Estate } from "../dispatch/estates.ts";
import type { MainSink } from "../dispatch/main-sink.ts";
import { seededRandom, systemClock } from "../machine/clock.ts";
import { afterMicrotasks } from "../machine/later.ts";
import type { GatherPlan } from "../operations/gather.ts";
import { Gathers } from "../operations/gathers.ts";
import { barePlan } from "../plan/bare-plan.ts";
import { type MeshPlan, viewMemory } from "../plan/memory.ts";
import { CAST, LINES } from "./rehearsal-cast.ts";
import { bootShard } from "./shard-boot.ts";

/** Operations with a T after which V8 has compiled what they go through. */
const OPERATIONS = 40;
/** Successions after which the same is true of what a successor does until all its agents have answered. */
const SUCCESSIONS = 12;
/** The same before with a handful of agents: all that can happen has happened then, and nothing is compiled yet. */
const WALKS = 10;
/** Of each of two workers. The other is there in name only, for a mesh has agents that are not this thread's. */
const SECTORS = 2;
const WORKERS = 2;
const CLUSTERS = 5;
const AGENTS_A_CLUSTER = 30;
const SPAWNS = 100;
/** Times that each cluster is summed up at a succession. */
const FOLDS = 3;
const CUSTODY_BYTES = 4 * 1024 * 1024;

/** Of the mesh's own time: how far it goes on with each cycle, and how long its operations take. */
const STEP_MS = 1.25;
const ARRIVAL_MS = 200;
const OPERATION_MS = 400;
/** Messages that wait for each agent at a loss where there are many: more than queues have room for at first. */
const MANY = 5;

/** Real time for which it may hold up the thread, ms. */
const SLICE_MS = 1;
/** Microtask turns that a handler needs to go on after its timer. */
const SETTLE_TURNS = 4;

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
 * Lets a new thread practise: its first operation would find nothing compiled, take three times as long as the second,
 * and have thousands of agents be late for T. So the thread makes a small mesh of its own, in memory and under a clock
 * of its own, and asks its agents again and again, a millisecond at a time, until `isOver` says that there is real
 * work. With `takesOver` it has the agents come back as after a loss too, again and again: whoever waits for those of a
 * lost thread would wait for the compiler otherwise. What is compiled holds for objects that are laid out like those
 * that it was tried on: hence `plan`, that of the thread's own mesh, and many kinds of agents and messages. Resolves to
 * how many agents were READY in the last mesh that it made.
 */
export async function rehearse(
  plan: MeshPlan,
  isOver: () => boolean,
  takesOver = false,
): Promise<number> {
  let sinceMs = systemClock.nowMs();
  /** Lets others have the thread, when it is time; true when the rehearsal is over. */
  const pause = async (): Promise<boolean> => {
    if (systemClock.nowMs() - sinceMs < SLICE_MS) return false;
    await new Promise(setImmediate);
    sinceMs = systemClock.nowMs();
    return isOver();
  };
  if (takesOver) {
    const few = new Stage(plan, 1, pause);
    for (let i = 0; i < WALKS; i++)
      if ((await few.takeOver(MANY)) || (await few.ask(ARRIVAL_MS))) return few.readyCount;
  }
  const stage = new Stage(plan, AGENTS_A_CLUSTER, pause);
  for (let i = 0; takesOver && i < SUCCESSIONS; i++)
    if (await stage.takeOver(i === 0 ? MANY : 1)) return stage.readyCount;
  await stage.succeed(CAST[0]);
  for (let i = 0; i < OPERATIONS; i++) if (await stage.ask(ARRIVAL_MS)) break;
  return stage.readyCount;
}

/** Main and a worker of the small mesh. */
class Stage {
  /** As of day, with a fraction: compiled for whole numbers, all would be compiled anew at the first real time. */
  readonly clock = { ms: Math.floor(systemClock.nowMs()) + 0.5 };
  /** Agents that were READY, in all operations. */
  readyCount = 0;
  readonly #plan: MeshPlan;
  readonly #gathers: Gathers;
  readonly #pause: () => Promise<boolean>;
  readonly #everybody: Int32Array;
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
    this.#pause = pause;
    const agents = SECTORS * CLUSTERS * agentsPerCluster;
    this.#everybody = Int32Array.from({ length: agents }, (_, agent) => agent);
    this.#plan = laidOutLike(like, barePlan(topology, WORKERS, CUSTODY_BYTES));
    const onReport: MainSink["onReport"] = (ring, word) => this.#gathers.onReport(ring, word);
    const [clock, random] = [this.#clock, seededRandom(1)];
    const ports = { clock, random, log: silent, sink: { ...deaf, onReport } };
    this.#main = new Dispatcher(this.#plan, viewMemory(this.#plan, 0, 1), ports);
    this.#gathers = new Gathers(this.#main);
  }

  /** The worker's next incarnation takes over, and has its agents ready. */
  async succeed(behavior: Behavior): Promise<void> {
    const view = viewMemory(this.#plan, 1, ++this.#epoch);
    view.control[CONTROL_EPOCH] = this.#epoch;
    const clock = this.#epoch % 2 === 0 ? this.#clock : this.#otherClock;
    const [random, call] = [seededRandom(1), answerNothing];
    // In the order in which `shard.ts` has them.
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
    await bootShard(this.#shard, [behavior], { blameless: true, current: 0 });
  }

  /** What a worker that takes over meets: messages that wait, more of them, and who asks all. True when it is over. */
  async takeOver(told: number): Promise<boolean> {
    this.#tellAll(told);
    // As who stands in for a lost worker does.
    new Estate(this.#plan, this.#main.view.topology, 1).parts();
    await this.succeed(CAST[this.#epoch % CAST.length]);
    // Every other one has been there for long, and is slower than it was.
    const { registry } = this.#main.view;
    for (let agent = 0; agent < this.#everybody.length; agent += 2) {
      registry.handled[agent] = 1_000;
      registry.baselineScore[agent] = 1e-3;
    }
    // The heartbeats of all, which a worker of thousands sends before anyone has a turn.
    for (let i = 0; i < SECTORS * CLUSTERS * FOLDS; i++)
      this.#shard?.heart.refresh(i % (SECTORS * CLUSTERS));
    if (await this.ask(0)) return true;
    this.#tellAll(told);
    // Into custody, and no agent has its turn yet.
    while ((this.#shard?.drainLanes() ?? 0) > 0) this.#main.cycle();
    return false;
  }

  /** Asks all agents once, to be READY in so many ms or, with 0, as soon as they can. True when it is over. */
  async ask(inMs: number): Promise<boolean> {
    let isDone = false;
    const gathers = this.#gathers;
    const plan = planAt(this.clock.ms, inMs);
    gathers.scatter(gathers.nextOperation(), plan, gathers.sharesOf(this.#everybody), {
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

  /** Main tells each agent a few things. */
  #tellAll(told: number): void {
    const { outbox, view } = this.#main;
    const { orchestrator } = view.topology;
    for (let i = 0; i < told; i++)
      for (const agent of this.#everybody)
        outbox.tell(orchestrator, agent, LINES[(agent + i) % LINES.length], undefined, undefined);
    this.#main.cycle();
  }

  /** Goes on by a moment of the stage's own time. */
  async #step(): Promise<void> {
    this.clock.ms += STEP_MS;
    this.#main.cycle();
    // As it does where there is nothing to do: who publishes has somebody to wake.
    lieDown(this.#main.view.control);
    this.#shard?.cycle();
    for (let turn = 0; turn < SETTLE_TURNS; turn++) await undefined;
  }

  get #clock(): Clock {
    return { nowMs: () => this.clock.ms };
  }

  /** Shows the same. What is compiled for one clock is compiled again for that of the mesh, for two it is not. */
  get #otherClock(): Clock {
    const { clock } = this;
    return {
      nowMs() {
        return clock.ms;
      },
    };
  }
}

/** The same plan with its fields in the order of `model`, which this thread was sent. */
function laidOutLike(model: MeshPlan, plan: MeshPlan): MeshPlan {
  const fields = Object.keys(model).map((name) => [name, plan[name as keyof MeshPlan]]);
  return structuredClone(Object.fromEntries(fields));
}

/** An operation as `sync` is one: all READY by T, and acting then; without a T as soon as they can. */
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
    flags: OperationFlag.ROWS | (inMs === 0 ? 0 : OperationFlag.HOLD),
    threshold: 0,
    requiresLow: 0,
    requiresHigh: 0,
  };
}
