import { randomUUID } from "node:crypto";
import { type MessagePort, threadId } from "node:worker_threads";
import type { SavedState } from "../../actors/thread/control-requests.ts";
import { type MeshPlan, viewMemory } from "../../actors/thread/memory.ts";
import type { Behavior } from "../../base/api/actor/behavior.ts";
import { describeError, type ErrorDetails } from "../../base/api/actor/error-details.ts";
import { MeshError } from "../../base/api/actor/errors.ts";
import type { Clock } from "../../base/api/actor/ports.ts";
import { seededRandom, systemClock } from "../../base/platform/clock.ts";
import { traceContinuations } from "../../base/platform/continuation-tracer.ts";
import { systemThreadId, threadProcessorMs } from "../../base/platform/core-waits.ts";
import { shrinkHeap, usedHeapBytes } from "../../base/platform/heap.ts";
import { createLog, type LogOptions } from "../../base/platform/logging/log.ts";
import { limitRepeats } from "../../base/platform/logging/repeat-limit.ts";
import { openTelemetry } from "../../base/platform/logging/telemetry.ts";
import { afterMicrotasks, backgroundLater } from "../../base/platform/scheduler.ts";
import { catchStrayErrors, crashThread } from "../../base/platform/stray-errors.ts";
import type { Session } from "../../base/trust/lanes/trust-plan.ts";
import {
  CONTROL_ARRIVAL_F64,
  CONTROL_BOOTED,
  CONTROL_COMMAND,
  CONTROL_START_MS_F64,
  CONTROL_SYSTEM_THREAD_ID,
  CONTROL_THREAD_ID,
  CONTROL_TURNS,
  Command,
} from "../../mailbox/layout.ts";
import type { Death } from "../dispatch/crash-recovery.ts";
import { Dispatcher } from "../dispatch/dispatcher.ts";
import { type ModuleHost, prepareImports } from "../modules/behavior-modules.ts";
import { serveVersions } from "../modules/reload-channel.ts";
import { ThreadVersions } from "../modules/thread-versions.ts";
import { runDuty } from "./duty.ts";
import { hasReachedT, inSlices, untilCalm, warmUpRecovery, yieldToWorkers } from "./jit-warmup.ts";
import { MAIN_SERVICE, MainThreadRpc } from "./main-thread-rpc.ts";
import { isOpen, untilOpen, type WarmUpGate } from "./warmup-gate.ts";
import { bootWorker, stopWorker } from "./worker-boot.ts";

/** A successor delays its warm-up this long, ms: by then it has cleared its backlog and repeated crashes are over. */
const SETTLED_MS = 3_000;
/** For this long before a T, the spare leaves the cores to the workers, ms. They send from the operation's start. */
const WORKERS_FIRST_MS = 5000;
/** A thread without a turn for this long after its warm-up counts as idle, ms. */
const IDLE_MS = 1_000;

/** What the pool passes to a worker. */
export interface WorkerTask {
  readonly plan: MeshPlan;
  readonly thread: number;
  readonly epoch: number;
  /** By module: the URL of the active version. */
  readonly sources: readonly string[];
  /** True for the thread's first incarnation in this process, false for a successor. */
  readonly first: boolean;
  /** The signing session; absent when signing is off. A renewal arrives over `lifeline` halfway through its life. */
  readonly session?: Session;
  /** How the previous incarnation ended. */
  readonly death: Death;
  /** Agent states that override the predecessor's, which came from a module version that was rolled back. */
  readonly states: readonly SavedState[];
  readonly log: Omit<LogOptions, "thread">;
  /** Opens when the mesh has enough agents for JIT warm-up; undefined if it never can. */
  readonly warmUpGate: WarmUpGate | undefined;
  /** Closes when the thread has exited for any reason; main waits for that. Agents also call main over it. */
  readonly lifeline: MessagePort;
}

/** The result of a worker that ended without crashing. */
export interface WorkerEnd {
  readonly epoch: number;
  /** Set if the worker never started because its modules could not be loaded. Retrying would not help. */
  readonly unloadable?: {
    readonly code: string;
    readonly sentence: string;
    readonly cause: ErrorDetails | undefined;
  };
}

/** The spare thread's task: load the package, then stay idle until needed. */
export interface SpareTask {
  readonly spare: true;
  /** As in {@link WorkerTask}. They are not imported, because their top level may open files and connections. */
  readonly sources: readonly string[];
  /** Once the gate is open, the spare warms up until it is needed. */
  readonly warmUp?: { readonly gate: WarmUpGate; readonly plan: MeshPlan } | undefined;
}

/** Read before any agent's module is loaded, so that it is the same work on every machine. */
const startMs = threadProcessorMs();

/** True once this thread has its task as a worker; until then it may warm up. */
let isNeeded = false;

/**
 * The task of a worker thread: recover what a predecessor left, make the agents ready, and run the duty cycle until
 * main says stop.
 */
export default async function runWorker(
  task: WorkerTask | SpareTask,
): Promise<WorkerEnd | undefined> {
  if ("spare" in task) {
    // The running workers have the same preloads, and report the same errors.
    if (!isNeeded) catchStrayErrors(() => {});
    await prepareImports(task.sources);
    const { warmUp } = task;
    if (warmUp !== undefined) untilOpen(warmUp.gate).then(() => practise(warmUp.plan, warmUp.gate));
    return undefined;
  }
  isNeeded = true;
  return serve(task).catch((error) => endThread(error));
}

async function practise(plan: MeshPlan, gate: WarmUpGate): Promise<void> {
  const isOver = (): boolean => isNeeded || !isOpen(gate);
  if (plan.topology.named) await untilCalm(plan, isOver);
  if (isOver()) return;
  try {
    await warmUpRecovery(plan, isOver, yieldToWorkers(plan, systemClock, WORKERS_FIRST_MS));
    if (!isOver()) await shrinkHeap();
  } catch {
    // The spare has no log, and works without its warm-up: the next recovery only takes longer.
  }
}

/**
 * Crashes the thread when its task fails. Otherwise the thread would stay alive, and its agents' timers and sockets
 * would write to memory that the successor now owns.
 */
function endThread(error: unknown): Promise<never> {
  crashThread(error);
  return new Promise(() => {});
}

async function serve(task: WorkerTask): Promise<WorkerEnd> {
  const { plan, thread, epoch } = task;
  const clock: Clock = systemClock;
  const written = createLog({ ...task.log, thread: `worker-${thread}` });
  const log = limitRepeats(written, backgroundLater);
  const view = viewMemory(plan, thread, epoch);
  const { control } = view;
  const random = seededRandom(plan.seed + thread * 7919 + epoch * 104_729);
  const { session, lifeline } = task;
  const line = new MainThreadRpc(lifeline);
  // Listen from the start, so that commands sent while the agents start are queued, not lost.
  const changeVersions = serveVersions(lifeline);
  const call = (request: unknown): Promise<unknown> => line.call(MAIN_SERVICE, request);
  const overhear = (actor: string, message: unknown): void =>
    log.info({ actor, message }, "message received");
  const isLoud = task.log.bodies === true;
  // Keep the same fields in the same order as in `warmup-mesh.ts`, so that the object shape matches.
  const ports = {
    clock,
    random,
    newSecret: randomUUID,
    log,
    call,
    session,
    overhear: isLoud ? overhear : undefined,
    afterMicrotasks,
    traceContinuations,
    processorMs: threadProcessorMs,
    isWarmUp: false,
  };
  const dispatcher = new Dispatcher(plan, view, ports);
  catchStrayErrors((error, skipped) => dispatcher.supervisionTree.reportStrayError(error, skipped));
  lifeline.on("message", (said: { readonly kind: string; readonly session: Session }) => {
    if (said.kind === "session") dispatcher.thread.trust?.renew(said.session);
  });
  Atomics.store(control, CONTROL_BOOTED, 0);
  Atomics.store(control, CONTROL_THREAD_ID, threadId);
  Atomics.store(control, CONTROL_SYSTEM_THREAD_ID, systemThreadId());
  view.controlDoubles[CONTROL_START_MS_F64] = startMs;
  const hostOf = (place: number): ModuleHost => ({
    thread,
    topology: view.topology,
    clock,
    log: written,
    shared: plan.moduleMemory[place],
    roles: plan.moduleRoles?.[place],
    maxPayloadBytes: plan.maxPayloadBytes,
    heartbeatMs: plan.heartbeatMs,
    call: (request) => line.call(place, request),
  });
  const versions = new ThreadVersions(dispatcher, hostOf);
  let behaviors: readonly Behavior[];
  try {
    behaviors = await versions.begin(task.sources);
    // After the modules, one of which may have registered it.
    dispatcher.spans.telemetry = await openTelemetry();
  } catch (error) {
    if (!task.first || !(error instanceof MeshError)) throw error;
    task.lifeline.close();
    // Returned rather than thrown, because a thrown error loses its class and code on the way to main.
    const cause = error.cause === undefined ? undefined : describeError(error.cause);
    return { epoch, unloadable: { code: error.code, sentence: error.message, cause } };
  }
  await bootWorker(dispatcher, behaviors, task.death, task.states);
  const publishHeap = (): void => {
    view.heapBytes[thread] = usedHeapBytes();
  };
  publishHeap();
  setInterval(publishHeap, plan.heartbeatMs).unref();
  changeVersions((order) => versions.change(order));
  const isStopped = (): boolean => Atomics.load(control, CONTROL_COMMAND) === Command.STOP;
  if (task.warmUpGate !== undefined) {
    const gate = task.warmUpGate;
    const isOver = (): boolean => dispatcher.sectorCoordinator.parts.size > 0 || isStopped();
    const begin = async (): Promise<void> => {
      // Not awaited, because the gate may open meanwhile.
      if (!isOpen(gate)) shrinkHeapIfIdle(dispatcher, () => isOver() || isOpen(gate));
      await untilOpen(gate);
      // A stop also ends that wait, and must not load the warm-up's code.
      if (!isOpen(gate)) return;
      if (view.topology.named > 0) {
        // It goes on while an operation waits for its T, which is often the only idle time before the first.
        const isLate = (): boolean => hasReachedT(view) || !isOpen(gate);
        await untilCalm(plan, () => view.controlDoubles[CONTROL_ARRIVAL_F64] > 0);
        const { warmUpNamed } = await import("./named-warmup.ts");
        if (!isLate()) await warmUpNamed(plan, inSlices(isLate, yieldToWorkers(plan)));
      }
      if (isOver() || !isOpen(gate)) return;
      await shrinkHeapIfIdle(dispatcher, isOver);
    };
    const warn = (error: unknown): void => log.warn({ error }, "JIT warm-up failed");
    setTimeout(() => begin().catch(warn), task.first ? 0 : SETTLED_MS);
  }
  await runDuty(dispatcher, isStopped);
  await stopWorker(dispatcher);
  versions.close();
  log.flush();
  await flushOutput();
  task.lifeline.close();
  return { epoch };
}

/** Frees what the start and the warm-up have left, unless the pause could delay an agent. */
async function shrinkHeapIfIdle({ view }: Dispatcher, isOver: () => boolean): Promise<void> {
  const turns = view.control[CONTROL_TURNS];
  await new Promise((resolve) => setTimeout(resolve, IDLE_MS).unref());
  if (view.control[CONTROL_TURNS] === turns && !isOver()) await shrinkHeap();
}

/** A thread's output is buffered until main has taken the previous part, and what is left ends with the thread. */
async function flushOutput(): Promise<void> {
  for (const stream of [process.stdout, process.stderr])
    if (stream.writableLength > 0) await new Promise((resolve) => stream.write("", resolve));
}
