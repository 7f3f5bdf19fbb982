import type { Failpoint } from "../../actors/thread/context.ts";
import { type MeshPlan, viewMemory } from "../../actors/thread/memory.ts";
import type { Behavior } from "../../base/api/actor/behavior.ts";
import type { Log } from "../../base/api/actor/ports.ts";
import { seededRandom } from "../../base/platform/clock.ts";
import {
  type ContinuationTracer,
  traceContinuations,
} from "../../base/platform/continuation-tracer.ts";
import { lieDown, standUp } from "../../mailbox/doorbell.ts";
import { controlOf } from "../../mailbox/lanes.ts";
import {
  CONTROL_BOOTED,
  CONTROL_CURRENT,
  CONTROL_EPOCH,
  CONTROL_PARKED,
  CONTROL_STATE,
  ThreadState,
} from "../../mailbox/layout.ts";
import type { Death } from "../../runtime/dispatch/crash-recovery.ts";
import { Dispatcher } from "../../runtime/dispatch/dispatcher.ts";
import { bootWorker, stopWorker } from "../../runtime/workers/worker-boot.ts";
import type { PoolListener, WorkerHost } from "../../supervisors/worker-host.ts";
import { Event, type EventTrace } from "./event-trace.ts";
import type { Oracle } from "./oracle.ts";
import type { SeededRandom } from "./random.ts";
import { ageWaitingMessages, startLanesBelowWrap } from "./ring-positions.ts";
import type { VirtualTime } from "./virtual-time.ts";

/** Range of the delay from a worker's death until its successor starts, ms. */
const REPLACED_FROM_MS = 60;
const REPLACED_TO_MS = 300;
/** A thread with work that it cannot do yet retries after this time, ms. */
const SPIN_MS = 0.05;

/** What a thread did in a step of the simulation; `none` when no thread could run. */
export type Step = "worked" | "slept" | "none";

/** Thrown at a failpoint to unwind a thread that has died. */
class ThreadDeath extends Error {}

/** One life of a simulated worker. */
export interface Incarnation {
  readonly dispatcher: Dispatcher;
  isAlive(): boolean;
}

/** The dependencies of the simulated threads. */
export interface ThreadsPorts {
  readonly plan: MeshPlan;
  /** By module; or a function that makes them for each incarnation of a worker. */
  readonly behaviors: readonly Behavior[] | ((incarnation: Incarnation) => readonly Behavior[]);
  readonly time: VirtualTime;
  readonly chance: SeededRandom;
  readonly trace: EventTrace;
  readonly oracle: Oracle;
  readonly log: Log;
  /** Main's handler for lost and recovered workers. */
  readonly listener: () => PoolListener;
  /** Called when a thread dies, with its event loop and everything that its agents awaited. */
  readonly onDeath: (thread: number) => void;
  /** If given, lanes start just below their wrap, and the messages that wait at a death are days old. */
  readonly positions?: SeededRandom | undefined;
  /** Lets a test inject a bug into a thread that is about to start. */
  readonly sabotage?: ((dispatcher: Dispatcher) => void) | undefined;
}

/** A simulated thread: a dispatcher that the simulator cycles. */
class SimulatedThread {
  readonly index: number;
  readonly control: Int32Array;
  dispatcher: Dispatcher | undefined;
  restarts = 0;
  /** The thread does not run until this time. */
  stalledUntilMs = 0;
  /** Total length of its stalls, including any in progress. */
  stalledMs = 0;
  /** The time of its last death. */
  lostMs = 0;
  booting = false;
  /** While it sleeps: the time at which its next timer is due. */
  dueMs = 0;
  /** The failpoint at which it will die next. */
  armed: Failpoint | undefined;
  /** The delay before its successor starts, ms; random when undefined. */
  absentMs: number | undefined;
  /** True if it was killed deliberately. */
  blameless = false;
  /** Ends its trace of continuations, which a real thread's death would. */
  endTrace: (() => void) | undefined;
  /** Events that arrived while it was stalled. */
  readonly missed: (() => void)[] = [];

  constructor(plan: MeshPlan, index: number) {
    this.index = index;
    this.control = controlOf(plan.memory.control, index);
  }
}

/**
 * Simulates all of a mesh's threads on one. Each step runs a duty cycle of a random thread that is awake or due. The
 * threads sleep and wake through the real doorbells, die at any failpoint or between two cycles, stall, hang, and are
 * replaced by successors.
 */
export class Threads implements WorkerHost {
  readonly #ports: ThreadsPorts;
  readonly #threads: SimulatedThread[] = [];
  readonly #runnable: SimulatedThread[] = [];
  #isHalted = false;

  constructor(ports: ThreadsPorts) {
    this.#ports = ports;
    const { plan, positions } = ports;
    for (let index = 0; index < plan.threads; index++) {
      this.#threads.push(new SimulatedThread(plan, index));
      if (positions !== undefined) startLanesBelowWrap(plan, index, positions);
    }
  }

  /** Registers main's dispatcher and starts all workers. */
  async start(main: Dispatcher): Promise<void> {
    this.#threads[0].dispatcher = main;
    for (const thread of this.#threads.slice(1)) await this.#boot(thread);
  }

  /** The dispatcher of a thread; undefined while it is dead. */
  dispatcherOf(index: number): Dispatcher | undefined {
    return this.#threads[index].dispatcher;
  }

  /** True when the thread is alive and its agents are up. */
  isUp(index: number): boolean {
    const { dispatcher, booting } = this.#threads[index];
    return dispatcher !== undefined && !booting;
  }

  /** Whether every thread is alive and its agents are up. */
  get areUp(): boolean {
    return this.#threads.every(({ index }) => this.isUp(index));
  }

  /** Whether the thread could do something now. */
  #canRun(thread: SimulatedThread, nowMs: number): boolean {
    if (thread.dispatcher === undefined || thread.booting || thread.stalledUntilMs > nowMs)
      return false;
    return Atomics.load(thread.control, CONTROL_PARKED) === 0 || thread.dueMs <= nowMs;
  }

  /** Runs one cycle of a random runnable thread. */
  step(): Step {
    const { time, chance } = this.#ports;
    const nowMs = time.currentMs;
    let length = 0;
    for (const thread of this.#threads)
      if (this.#canRun(thread, nowMs)) this.#runnable[length++] = thread;
    if (length === 0) return "none";
    return this.#cycle(this.#runnable[length === 1 ? 0 : chance.below(length)]);
  }

  #cycle(thread: SimulatedThread): Step {
    const { time, trace, oracle } = this.#ports;
    const dispatcher = thread.dispatcher as Dispatcher;
    standUp(thread.control);
    let worked: boolean;
    try {
      worked = dispatcher.cycle();
    } catch (error) {
      // ThreadDeath is a death at a failpoint. Any other error is a bug in the runtime or the simulator.
      if (!(error instanceof ThreadDeath)) this.#accuse(thread.index, error);
      return "worked";
    }
    oracle.step++;
    trace.note(time.elapsedMs, Event.cycle, thread.index, worked ? 1 : 0);
    if (thread.dispatcher !== dispatcher) return "worked";
    dispatcher.thread.clockStale = true;
    if (worked) return "worked";
    lieDown(thread.control);
    const nowMs = time.currentMs;
    // As in `duty.ts`, a thread checks once more before it sleeps. If its work is blocked, it retries soon.
    const { wheel, releases } = dispatcher.thread;
    const waitMs = dispatcher.busy
      ? SPIN_MS
      : Math.min(wheel.nextDueMs(nowMs), releases.nextDueMs(nowMs));
    thread.dueMs = nowMs + waitMs;
    return "slept";
  }

  #accuse(index: number, error: unknown): void {
    const text = error instanceof Error ? (error.stack ?? error.message) : String(error);
    this.#ports.oracle.accuse("sound", `thread ${index}: ${text}`);
  }

  /** The virtual time at which the next thread wakes on its own, ms. */
  get nextMs(): number {
    let nextMs = Number.POSITIVE_INFINITY;
    for (const { dispatcher, booting, stalledUntilMs, dueMs } of this.#threads) {
      if (dispatcher === undefined || booting) continue;
      nextMs = Math.min(nextMs, Math.max(dueMs, stalledUntilMs));
    }
    return nextMs;
  }

  /** Like {@link nextMs}, but skips heartbeats and the turns of a timer wheel on which nothing is due. */
  get nextWorkMs(): number {
    let nextMs = Number.POSITIVE_INFINITY;
    for (const { dispatcher, booting, stalledUntilMs, dueMs } of this.#threads) {
      if (dispatcher === undefined || booting) continue;
      const { wheel, releases } = dispatcher.thread;
      const workMs = dispatcher.busy
        ? 0
        : Math.min(wheel.earliestMs(dispatcher.heartbeats), releases.earliestMs());
      nextMs = Math.min(nextMs, Math.max(workMs, stalledUntilMs, dueMs));
    }
    return nextMs;
  }

  /** Stops the workers' agents as a stopping mesh does, and then the workers. */
  async stop(): Promise<void> {
    // As in a real pool, no successor starts any more.
    this.#isHalted = true;
    const workers = this.#threads.slice(1).filter(({ index }) => this.isUp(index));
    // They run no more cycles of their own.
    for (const thread of workers) thread.booting = true;
    const stopping = workers.map(({ dispatcher }) =>
      stopWorker(dispatcher as Dispatcher).catch((error) => {
        if (!(error instanceof ThreadDeath)) throw error;
      }),
    );
    await Promise.all(stopping);
    this.halt();
  }

  /** The workers that have not finished a {@link stop}. */
  get cutOff(): number[] {
    return this.#threads
      .slice(1)
      .filter(({ control }) => Atomics.load(control, CONTROL_STATE) !== ThreadState.STOPPED)
      .map(({ index }) => index);
  }

  /** Ends all workers at once and permanently, as the death of their process does. */
  halt(): void {
    this.#isHalted = true;
    for (const thread of this.#threads.slice(1)) {
      if (thread.dispatcher !== undefined) silence(thread.dispatcher);
      thread.endTrace?.();
      thread.dispatcher = undefined;
    }
  }

  /** Call it when no thread can run. A sleeping thread that has work is then reported as a lost wake-up. */
  checkMissedWakeups(): void {
    const nowMs = this.#ports.time.currentMs;
    for (const { index, dispatcher, booting, stalledUntilMs, dueMs } of this.#threads) {
      if (dispatcher === undefined || booting || stalledUntilMs > nowMs) continue;
      if (dueMs <= nowMs + SPIN_MS || !dispatcher.busy) continue;
      const untilMs = (dueMs - nowMs).toFixed(3);
      this.#ports.oracle.accuse(
        "sleeper",
        `thread ${index} sleeps for another ${untilMs} ms and has work`,
      );
    }
  }

  /** Runs `act` in a thread's event loop: now, or when its stall ends. It is dropped if the thread dies. */
  inside(index: number, act: () => void): void {
    const thread = this.#threads[index];
    if (thread.dispatcher === undefined) return;
    if (thread.stalledUntilMs > this.#ports.time.currentMs) thread.missed.push(act);
    else act();
  }

  /** Stalls a thread, as when a turn hangs or the machine does not schedule it. */
  stall(index: number, ms: number): void {
    const { time } = this.#ports;
    const thread = this.#threads[index];
    if (thread.dispatcher === undefined) return;
    const untilMs = time.currentMs + ms;
    thread.stalledUntilMs = Math.max(thread.stalledUntilMs, untilMs);
    if (ms === Number.POSITIVE_INFINITY) return;
    thread.stalledMs += ms;
    const { dispatcher } = thread;
    time.at(untilMs, () => {
      if (thread.dispatcher !== dispatcher || thread.stalledUntilMs > time.currentMs) return;
      for (const act of thread.missed.splice(0)) act();
    });
  }

  isStalled(index: number): boolean {
    return this.#threads[index].stalledUntilMs > this.#ports.time.currentMs;
  }

  /** A thread's total {@link stall} time, excluding endless hangs, ms. */
  stalledMsOf(index: number): number {
    return this.#threads[index].stalledMs;
  }

  restartsOf(index: number): number {
    return this.#threads[index].restarts;
  }

  kill(index: number, reason: string): void {
    this.#threads[index].blameless = true;
    this.replace(index, reason);
  }

  /** Schedules the death, so that it does not happen inside a cycle. */
  replace(index: number, reason: string): void {
    const { dispatcher } = this.#threads[index];
    const { time } = this.#ports;
    time.at(time.currentMs, () => {
      if (this.#threads[index].dispatcher === dispatcher) this.die(index, reason);
    });
  }

  /** Kills a worker whose successor starts only after `absentMs`. */
  lose(index: number, absentMs: number): void {
    this.#threads[index].absentMs = absentMs;
    this.kill(index, "lost for a while");
  }

  /** Kills a worker between two cycles, blaming no message, and starts its successor without delay. */
  async restartNow(index: number, reason: string): Promise<void> {
    const thread = this.#threads[index];
    if (!this.#end(thread, reason)) return;
    thread.blameless = true;
    await this.#boot(thread);
  }

  /** A simulated worker is never given up. */
  revive(): boolean {
    return false;
  }

  /** Makes the thread die the next time it reaches the failpoint, or after `withinMs` at the latest. */
  arm(index: number, point: Failpoint, withinMs: number, blameless = false): void {
    const { time } = this.#ports;
    const thread = this.#threads[index];
    const { dispatcher } = thread;
    if (dispatcher === undefined) return;
    thread.armed = point;
    thread.blameless ||= blameless;
    time.later(withinMs, () => {
      if (thread.dispatcher === dispatcher && thread.armed === point) this.die(index, "crashed");
    });
  }

  /** Kills a thread, which loses its uncommitted work and its agents' pending promises. */
  die(index: number, reason: string): void {
    const { time, chance } = this.#ports;
    const thread = this.#threads[index];
    if (!this.#end(thread, reason)) return;
    const absentMs = thread.absentMs ?? chance.between(REPLACED_FROM_MS, REPLACED_TO_MS);
    thread.absentMs = undefined;
    time.later(absentMs, () =>
      this.inside(0, () => {
        this.#boot(thread).catch((error) => this.#accuse(index, error));
      }),
    );
  }

  /** False if the thread is main or dead already. */
  #end(thread: SimulatedThread, reason: string): boolean {
    const { time, trace, listener, positions } = this.#ports;
    const { dispatcher, index } = thread;
    if (dispatcher === undefined || index === 0) return false;
    thread.dispatcher = undefined;
    thread.armed = undefined;
    thread.stalledUntilMs = 0;
    thread.missed.length = 0;
    thread.lostMs = time.currentMs;
    thread.endTrace?.();
    silence(dispatcher);
    if (positions !== undefined) ageWaitingMessages(dispatcher, positions);
    this.#ports.onDeath(index);
    thread.restarts++;
    trace.note(time.elapsedMs, Event["thread-lost"], index, thread.restarts);
    Atomics.store(thread.control, CONTROL_STATE, ThreadState.LOST);
    // Main reports the loss and starts the successor, and main may itself be stalled.
    this.inside(0, () => listener().onLost(index, reason));
    return true;
  }

  async #boot(thread: SimulatedThread): Promise<void> {
    const { plan, time, log, behaviors, trace, listener, sabotage } = this.#ports;
    const { control, index } = thread;
    if (this.#isHalted) return;
    // The same setup that the pool and a real worker do.
    const current = Atomics.exchange(control, CONTROL_CURRENT, 0);
    const epoch = Atomics.add(control, CONTROL_EPOCH, 1) + 1;
    Atomics.store(control, CONTROL_STATE, ThreadState.STARTING);
    Atomics.store(control, CONTROL_BOOTED, 0);
    const death: Death = { blameless: thread.blameless, current };
    thread.blameless = false;
    const trackedTrace: ContinuationTracer = (ownerNow, onSwitch) => {
      thread.endTrace = traceContinuations(ownerNow, onSwitch);
      return thread.endTrace;
    };
    const dispatcher = new Dispatcher(plan, viewMemory(plan, index, epoch), {
      clock: time,
      random: seededRandom(plan.seed + index * 7919 + epoch * 104_729),
      log,
      failpoint: (point) => this.#pass(thread, dispatcher, point),
      // The simulator's own agents never kill a thread after an `await`, and a trace would slow all simulated threads.
      traceContinuations: plan.topology.named ? trackedTrace : undefined,
    });
    thread.dispatcher = dispatcher;
    thread.booting = true;
    sabotage?.(dispatcher);
    try {
      const isAlive = (): boolean => thread.dispatcher === dispatcher;
      const own = typeof behaviors === "function" ? behaviors({ dispatcher, isAlive }) : behaviors;
      await bootWorker(dispatcher, own, death);
    } catch (error) {
      if (!(error instanceof ThreadDeath)) throw error;
      return;
    }
    if (thread.dispatcher !== dispatcher) return;
    thread.booting = false;
    thread.dueMs = time.currentMs;
    standUp(control);
    if (thread.restarts === 0) return;
    trace.note(time.elapsedMs, Event["thread-back"], index, epoch);
    this.inside(0, () => listener().onBack(index, time.currentMs - thread.lostMs));
  }

  #pass(thread: SimulatedThread, dispatcher: Dispatcher, point: Failpoint): void {
    // A dead thread's continuations may still run, and must stop here.
    if (thread.dispatcher !== dispatcher) throw new ThreadDeath();
    if (thread.armed !== point || thread.booting) return;
    this.die(thread.index, `crashed at ${point}`);
    throw new ThreadDeath();
  }
}

/** Marks a dead thread's agents as dead. Their promises may still settle, and must then have no effect. */
function silence({ cells, view }: Dispatcher): void {
  const { topology, placement, thread } = view;
  const end = (agent: number): void => {
    const cell = cells.cellOf(agent);
    if (cell !== undefined) cell.alive = false;
  };
  for (let agent = cells.range.from; agent < cells.range.to; agent++) end(agent);
  for (let agent = topology.spawnBase; agent < topology.rows; agent++)
    if (placement[agent] === thread) end(agent);
}
