import { MessageChannel, type MessagePort } from "node:worker_threads";
import type { MeshPlan } from "../../actors/thread/memory.ts";
import { reviveError } from "../../base/api/actor/error-details.ts";
import { MeshError } from "../../base/api/actor/errors.ts";
import type { Clock, Log } from "../../base/api/actor/ports.ts";
import type { AdapterService } from "../../base/api/mesh/agent-api.ts";
import { backOffMs } from "../../base/platform/back-off.ts";
import type { LogOptions } from "../../base/platform/logging/log.ts";
import { Deferred, withinMs } from "../../base/platform/promises.ts";
import type { Session } from "../../base/trust/lanes/trust-plan.ts";
import { ringDoorbell } from "../../mailbox/doorbell.ts";
import { controlOf } from "../../mailbox/lanes.ts";
import {
  CONTROL_BOOTED,
  CONTROL_COMMAND,
  CONTROL_CURRENT,
  CONTROL_EPOCH,
  CONTROL_FROZEN,
  CONTROL_QUIET,
  CONTROL_STATE,
  CONTROL_STUCK,
  CONTROL_THREAD_ID,
  CONTROL_TRACED,
  Command,
  ThreadState,
} from "../../mailbox/layout.ts";
import type { PoolListener } from "../../supervisors/worker-host.ts";
import type { ModuleVersions } from "../modules/module-versions.ts";
import { type StartService, serveAdapterServices } from "./main-thread-rpc.ts";
import { endUnusedThreads, type ThreadPool } from "./thread-pool.ts";
import {
  createGate,
  isNearT,
  isOpen,
  needsWarmUp,
  setGate,
  type WarmUpGate,
} from "./warmup-gate.ts";
import type { SpareTask, WorkerEnd, WorkerTask } from "./worker.ts";

/** Delay from the start of a mesh until the spare thread is created, ms. It also waits until the workers run. */
const SPARE_AFTER_MS = 1_000;
/** The same for a small mesh, which has often stopped by then without needing a spare. */
const SMALL_SPARE_AFTER_MS = 5_000;
const SPARE_AGAIN_MS = 500;
/** The spare does not begin to load this long before a T, ms. It waits for operations for at most the second time. */
const SPARE_BEFORE_T_MS = 5_000;
const MAX_SPARE_WAIT_MS = 10_000;
/** Interval at which the agents are counted while they are too few for a warm-up, ms. */
const COUNT_MS = 250;
/** A terminated thread that has not ended after this long is in a native call, ms. */
const EXIT_MS = 1_000;
/** The control words that say whose code was running when a thread died. */
const BLAME_WORDS = [CONTROL_CURRENT, CONTROL_TRACED];

/** The dependencies of {@link WorkerPool}. */
export interface PoolParts {
  readonly threads: ThreadPool;
  readonly plan: MeshPlan;
  /** The size of the mesh decides about the JIT warm-up: its rows, used or not, and those reserved for named agents. */
  readonly size: { readonly agents: number; readonly named: number };
  freeNamedRows(): number;
  /** Without the user's code a worker hardly ever dies, so a small mesh saves the memory of a spare until one has. */
  readonly runsUserCode: boolean;
  readonly clock: Clock;
  readonly logOptions: Omit<LogOptions, "thread">;
  readonly log: Log;
  readonly listener: PoolListener;
  /** The main-thread services, by module. */
  readonly services: Promise<readonly AdapterService[]>;
  readonly serveStart?: StartService;
  /** The module versions that a new worker starts with. */
  readonly versions: ModuleVersions;
  /** Opens the session of a thread's new incarnation. */
  readonly openSession: ((thread: number, epoch: number) => Session) | undefined;
  /** Handles the requests that a thread's agents make to the mesh itself. */
  call(thread: number, request: unknown): Promise<unknown>;
}

/** Called with the thread of a lost worker and the reason. */
export type LossListener = (thread: number, reason: string) => void;

interface HostedWorker {
  readonly thread: number;
  readonly control: Int32Array;
  abort: AbortController;
  restarts: number;
  /** Ended, and not retried. */
  ended: boolean;
  /** Its last incarnation has stopped its agents and journaled their states. */
  hasStopped: boolean;
  /** Ends the back-off before the next start attempt; undefined unless the worker is backing off. */
  retryNow: (() => void) | undefined;
  failures: number;
  /** The incarnation is being terminated deliberately. */
  blameless: boolean;
  running: Promise<void>;
  /** Main's port to the running incarnation; undefined between incarnations. */
  port: MessagePort | undefined;
}

/** A worker that dies this often in a row before its agents are ready is retried with back-off from then on. */
const MAX_BOOT_FAILURES = 5;
/** The first and the longest back-off delay, ms. The delay doubles each time. */
const BACK_OFF = { firstMs: 2_000, mostMs: 10_000 };

/**
 * Hosts the workers on a piscina pool, with one endless task per thread. A task that rejects (crash) or is aborted
 * (hang, kill) runs again on another worker, with the same memory and the next epoch, once the old thread has exited.
 * One spare thread has the runtime preloaded and waits to take over. It runs none of the user's code until then.
 */
export class WorkerPool {
  readonly #parts: PoolParts;
  /** Undefined if the mesh can never have enough agents for a warm-up. */
  readonly #warmUpGate: WarmUpGate | undefined;
  readonly #workers: HostedWorker[] = [];
  readonly #lossListeners = new Set<LossListener>();
  #spare: NodeJS.Timeout | undefined;
  #hasSpare = false;
  #counting: NodeJS.Timeout | undefined;
  /** Resolves when the spare thread has loaded its modules, or has failed to. */
  #loading: Promise<unknown> = Promise.resolve();
  #giveUpSpare = (): void => {};
  #stopping = false;
  /** Resolves when the stop waits no longer for the workers. */
  readonly #graceOver = new Deferred<void>();

  constructor(parts: PoolParts) {
    const { threads, plan, size, log } = parts;
    this.#parts = parts;
    this.#warmUpGate = needsWarmUp(size.agents, plan.threads - 1) ? createGate() : undefined;
    threads.on("error", (error: Error) => {
      log.error({ error: error.message }, "worker pool");
      this.#failQueued(error);
    });
  }

  /**
   * When a thread fails to load, piscina keeps its task queued and starts no other thread. So that task is failed here,
   * and retried like any failed start. `queueSize` leaves out the tasks for which a thread is still loading.
   */
  #failQueued(error: Error): void {
    if (this.#parts.threads.queueSize === 0) return;
    this.#giveUpSpare();
    for (const { port, control, abort } of this.#workers)
      if (port !== undefined && Atomics.load(control, CONTROL_THREAD_ID) === 0) abort.abort(error);
  }

  /** Starts every worker; {@link booted} counts the agents that are ready. */
  start(): void {
    if (this.#parts.runsUserCode) this.#keepSpare(SMALL_SPARE_AFTER_MS);
    if (this.#warmUpGate !== undefined) this.#warmUpWhenLarge(this.#warmUpGate);
    for (let thread = 1; thread < this.#parts.plan.threads; thread++) {
      const worker: HostedWorker = {
        thread,
        control: controlOf(this.#parts.plan.memory.control, thread),
        abort: new AbortController(),
        restarts: 0,
        ended: false,
        hasStopped: false,
        retryNow: undefined,
        failures: 0,
        blameless: false,
        running: Promise.resolve(),
        port: undefined,
      };
      this.#workers.push(worker);
      worker.running = this.#host(worker);
    }
  }

  /** Opens the gate, and brings the spare thread forward, as soon as the mesh has enough agents. */
  #warmUpWhenLarge(gate: WarmUpGate): void {
    const { size, plan, clock, freeNamedRows } = this.#parts;
    const spareAtMs = clock.nowMs() + SPARE_AFTER_MS;
    const check = (free: number): void => {
      if (!needsWarmUp(size.agents - free, plan.threads - 1)) return;
      clearInterval(this.#counting);
      setGate(gate, true);
      if (!this.#hasSpare) this.#keepSpare(Math.max(0, spareAtMs - clock.nowMs()));
    };
    check(size.named);
    if (isOpen(gate)) return;
    // A worker marks its rows as free while it starts.
    const count = (): unknown => this.running && check(freeNamedRows());
    this.#counting = setInterval(count, COUNT_MS).unref();
  }

  /** Schedules a spare thread to replace the next lost worker. */
  #keepSpare(afterMs: number, waitedMs = 0): void {
    clearTimeout(this.#spare);
    const make = async (): Promise<void> => {
      const { versions, plan, threads } = this.#parts;
      const gate = this.#warmUpGate;
      const sources = [...versions.sources];
      const task: SpareTask = { spare: true, sources, warmUp: gate && { gate, plan } };
      // If the pool stops or the spare dies meanwhile, there is no spare until the next worker is lost.
      if (!this.#stopping) await threads.run(task).catch(() => {});
    };
    this.#spare = setTimeout(() => {
      if (this.#stopping) return;
      // It would take a core from the workers that are starting.
      if (this.#isStarting) return this.#keepSpare(COUNT_MS);
      const { plan, clock } = this.#parts;
      if (waitedMs < MAX_SPARE_WAIT_MS && isNearT(plan, clock.nowMs(), SPARE_BEFORE_T_MS))
        return this.#keepSpare(COUNT_MS, waitedMs + COUNT_MS);
      this.#hasSpare = true;
      this.#loading = new Promise<void>((resolve, reject) => {
        this.#giveUpSpare = resolve;
        make().then(resolve, reject);
      });
    }, afterMs);
    this.#spare.unref();
  }

  get #isStarting(): boolean {
    return this.#workers.some(
      ({ restarts, control }) =>
        restarts === 0 && Atomics.load(control, CONTROL_STATE) === ThreadState.STARTING,
    );
  }

  /** The ports of the running workers, by thread. */
  get lines(): ReadonlyMap<number, MessagePort> {
    return new Map(
      this.#workers.flatMap(({ thread, port }) => (port === undefined ? [] : [[thread, port]])),
    );
  }

  /** Reports workers lost other than by `kill`, before their successor starts. Returns an unsubscribe function. */
  onLost(listener: LossListener): () => void {
    this.#lossListeners.add(listener);
    return () => this.#lossListeners.delete(listener);
  }

  /** Times the worker of `thread` was replaced. */
  restartsOf(thread: number): number {
    return this.#workers[thread - 1]?.restarts ?? 0;
  }

  /** Agents that are ready on all workers. */
  get booted(): number {
    let booted = 0;
    for (const worker of this.#workers) booted += Atomics.load(worker.control, CONTROL_BOOTED);
    return booted;
  }

  /** True when every worker has its agents ready and is running. */
  get running(): boolean {
    return this.#workers.every(
      (worker) => Atomics.load(worker.control, CONTROL_STATE) === ThreadState.RUNNING,
    );
  }

  /** Terminates a worker immediately. Its successor takes over and identifies the agent at fault. */
  replace(thread: number, reason: string): void {
    this.#workers[thread - 1]?.abort.abort(new Error(reason));
  }

  /** Like {@link replace}, but deliberate: no agent is blamed. */
  kill(thread: number, reason: string): void {
    const worker = this.#workers[thread - 1];
    if (worker === undefined || worker.abort.signal.aborted) return;
    worker.blameless = true;
    worker.abort.abort(new Error(reason));
  }

  /** Gives a worker a new signing session. */
  renew(thread: number, session: Session): void {
    this.#workers[thread - 1]?.port?.postMessage({ kind: "session", session });
  }

  /** Immediately retries a worker that failed to start, and resets its back-off; false if it is not backing off. */
  revive(thread: number): boolean {
    const worker = this.#workers[thread - 1];
    if (worker?.retryNow === undefined || this.#stopping) return false;
    worker.failures = 0;
    worker.retryNow();
    return true;
  }

  /** Ends the warm-up, which would take the idle time in which the agents are stored. */
  beginStop(): void {
    clearInterval(this.#counting);
    if (this.#warmUpGate !== undefined) setGate(this.#warmUpGate, false);
  }

  /** Tells all workers to stop their agents and return; kills those that have not within `graceMs`. */
  async stop(graceMs: number): Promise<void> {
    this.#stopping = true;
    clearTimeout(this.#spare);
    this.beginStop();
    for (const worker of this.#workers) {
      Atomics.store(worker.control, CONTROL_COMMAND, Command.STOP);
      ringDoorbell(worker.control);
      worker.retryNow?.();
    }
    const timer = setTimeout(() => {
      for (const worker of this.#workers) {
        if (worker.ended) continue;
        this.#parts.log.warn(
          { worker: worker.thread },
          `the worker did not stop within ${graceMs} ms; its unfinished turns and hooks are cut off`,
        );
        worker.abort.abort(new Error("did not stop in time"));
      }
      this.#graceOver.resolve();
    }, graceMs);
    await Promise.all(this.#workers.map((worker) => worker.running));
    clearTimeout(timer);
    // Node has been seen to abort the whole process if a thread is terminated while it loads modules.
    await this.#loading;
    const { threads, versions } = this.#parts;
    await (this.#workers.length === 0 ? endUnusedThreads(threads) : threads.destroy());
    await versions.copies.close();
  }

  /** After {@link stop}: the threads whose worker was dead, blocked or terminated, and so has not journaled its states. */
  get cutOff(): number[] {
    return this.#workers.filter(({ hasStopped }) => !hasStopped).map(({ thread }) => thread);
  }

  /** Runs a worker and its successors until it stops cleanly, or its modules fail to load when the mesh starts. */
  async #host(worker: HostedWorker): Promise<void> {
    const { clock, versions, listener, log } = this.#parts;
    for (;;) {
      const lostMs = worker.restarts === 0 ? 0 : clock.nowMs();
      const end = await this.#runOnce(worker, lostMs);
      worker.hasStopped = end === undefined;
      if (end === undefined || this.#stopping) break;
      Atomics.store(worker.control, CONTROL_STATE, ThreadState.LOST);
      await versions.pinChanged();
      // A MeshError here was reported by the worker: its modules cannot be loaded.
      if (end instanceof MeshError) {
        listener.onStartFailed(worker.thread, end);
        break;
      }
      // The agent that happened to be running is not to blame for a deliberate kill.
      if (worker.blameless) for (const word of BLAME_WORDS) Atomics.store(worker.control, word, 0);
      const backsOff = worker.failures >= MAX_BOOT_FAILURES;
      if (backsOff) {
        await this.#backOff(worker, end);
        await versions.pinChanged();
        if (this.#stopping) break;
      }
      worker.restarts++;
      worker.abort = new AbortController();
      if (backsOff) continue;
      log.error(
        { worker: worker.thread, reason: end.message },
        "worker lost; a successor takes over",
      );
      listener.onLost(worker.thread, end.message);
      if (worker.blameless) continue;
      for (const onLost of this.#lossListeners) onLost(worker.thread, end.message);
    }
    worker.ended = true;
    Atomics.store(worker.control, CONTROL_STATE, ThreadState.STOPPED);
  }

  /** Reports a worker that cannot start, and waits until it is to be retried. */
  #backOff(worker: HostedWorker, error: Error): Promise<void> {
    const retryMs = backOffMs(BACK_OFF, worker.failures - MAX_BOOT_FAILURES + 1);
    Atomics.store(worker.control, CONTROL_STATE, ThreadState.STOPPED);
    return new Promise((resolve) => {
      const retry = (): void => {
        clearTimeout(timer);
        worker.retryNow = undefined;
        Atomics.store(worker.control, CONTROL_STATE, ThreadState.LOST);
        resolve();
      };
      const timer = setTimeout(retry, this.#stopping ? 0 : retryMs);
      worker.retryNow = retry;
      this.#parts.listener.onStartFailed(worker.thread, error, retryMs);
    });
  }

  /** Runs one incarnation. Resolves once its thread has exited: to the error, or undefined for a clean stop. */
  async #runOnce(worker: HostedWorker, lostMs: number): Promise<Error | undefined> {
    const { port1, port2 } = new MessageChannel();
    const exited = new Promise<true>((resolve) => port1.once("close", () => resolve(true)));
    const { threads, plan, versions, services, logOptions, openSession, call } = this.#parts;
    const own = { call: (asked: unknown) => call(worker.thread, asked) };
    serveAdapterServices(port1, services, own, this.#parts.serveStart);
    worker.port = port1;
    // Pass the value to the successor and clear the word, so that any later value is the successor's own.
    const current = Atomics.exchange(worker.control, CONTROL_CURRENT, 0);
    const epoch = Atomics.add(worker.control, CONTROL_EPOCH, 1) + 1;
    Atomics.store(worker.control, CONTROL_STATE, ThreadState.STARTING);
    Atomics.store(worker.control, CONTROL_THREAD_ID, 0);
    // The predecessor may have been frozen, but this incarnation has not been told to freeze.
    Atomics.store(worker.control, CONTROL_FROZEN, 0);
    Atomics.store(worker.control, CONTROL_QUIET, 0);
    const session = openSession?.(worker.thread, epoch);
    const { blameless, restarts } = worker;
    const task: WorkerTask = {
      ...(session && { session }),
      plan,
      thread: worker.thread,
      epoch,
      sources: [...versions.sources],
      states: versions.states.get(worker.thread) ?? [],
      first: restarts === 0,
      death: { blameless, current, mayRecur: restarts > 0 && !blameless && current === 0 },
      log: logOptions,
      warmUpGate: this.#warmUpGate,
      lifeline: port2,
    };
    worker.blameless = false;
    const watch = lostMs === 0 ? undefined : this.#watchReturn(worker, lostMs);
    try {
      // piscina derives the type of this list from the wrong overload of `postMessage`.
      const how = { transferList: [port2] as object, signal: worker.abort.signal };
      const { unloadable } = (await threads.run(task, how)) as WorkerEnd;
      if (unloadable === undefined) return undefined;
      const { code, sentence: message, cause } = unloadable;
      return new MeshError(code, message, cause && { cause: reviveError(cause) });
    } catch (error) {
      if (Atomics.load(worker.control, CONTROL_STATE) === ThreadState.STARTING) worker.failures++;
      else {
        worker.failures = 0;
        // The worker resumed from these states, so the ones it left are newer.
        const { states } = versions;
        if (states.get(worker.thread) === task.states) states.delete(worker.thread);
      }
      // Already before the thread has ended, or the watchdog would report it again.
      Atomics.store(worker.control, CONTROL_STATE, ThreadState.LOST);
      const { signal } = worker.abort;
      return signal.aborted ? (signal.reason as Error) : (error as Error);
    } finally {
      clearInterval(watch);
      worker.port = undefined;
      const hasExited = await withinMs(exited, EXIT_MS);
      // No thread closes the port of a task that never began.
      if (!hasExited && Atomics.load(worker.control, CONTROL_THREAD_ID) !== 0)
        await this.#awaitStuck(worker, exited);
      port1.close();
    }
  }

  /**
   * Waits for a thread in a native call, which nothing can interrupt. It still has its sockets, and runs a few more
   * statements when the call returns, so a successor must not use its memory yet.
   */
  async #awaitStuck({ thread, control }: HostedWorker, exited: Promise<true>): Promise<void> {
    const { listener } = this.#parts;
    const blame = BLAME_WORDS.map((word) => Atomics.load(control, word));
    Atomics.store(control, CONTROL_STUCK, 1);
    if (!this.#stopping) listener.onStuck(thread, false);
    if (!(await Promise.race([exited, this.#graceOver.promise]))) listener.onStuck(thread, true);
    Atomics.store(control, CONTROL_STUCK, 0);
    // Those statements may have ended the turn that is to blame.
    for (const [i, word] of BLAME_WORDS.entries()) Atomics.store(control, word, blame[i]);
  }

  #watchReturn(worker: HostedWorker, lostMs: number): NodeJS.Timeout {
    const timer = setInterval(() => {
      if (Atomics.load(worker.control, CONTROL_STATE) !== ThreadState.RUNNING) return;
      clearInterval(timer);
      this.#parts.listener.onBack(worker.thread, this.#parts.clock.nowMs() - lostMs);
      this.#keepSpare(SPARE_AGAIN_MS);
    }, 5);
    return timer;
  }
}
