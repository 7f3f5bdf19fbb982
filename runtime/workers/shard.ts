import { type MessagePort, threadId } from "node:worker_threads";
import type { Behavior } from "../../actors/behavior.ts";
import { describeError, type ErrorDetails } from "../../actors/error-details.ts";
import { MeshError } from "../../actors/errors.ts";
import type { Clock } from "../../actors/ports.ts";
import {
  CONTROL_BOOTED,
  CONTROL_COMMAND,
  CONTROL_STATE,
  CONTROL_THREAD_ID,
  Command,
  ThreadState,
} from "../../mailbox/layout.ts";
import type { AgentHost } from "../api/agent-api.ts";
import { Dispatcher } from "../dispatch/dispatcher.ts";
import type { SavedState } from "../dispatch/requests.ts";
import type { Death } from "../dispatch/succession.ts";
import { seededRandom, systemClock } from "../machine/clock.ts";
import { afterMicrotasks } from "../machine/later.ts";
import { createLog, type LogOptions } from "../machine/log.ts";
import { catchStrayErrors, crashThread } from "../machine/stray-errors.ts";
import { openTelemetry } from "../machine/telemetry.ts";
import { type MeshPlan, viewMemory } from "../plan/memory.ts";
import type { Session } from "../trust/trust-plan.ts";
import { importAhead, loadBehavior, loadBehaviors, loadBreeds } from "./behavior-modules.ts";
import { DeskLine, MAIN_DESK } from "./desk-line.ts";
import { runDuty } from "./duty.ts";
import { rehearse } from "./rehearsal.ts";
import { bootShard } from "./shard-boot.ts";
import { type Changed, serveVersions, type VersionOrder } from "./version-line.ts";

/** Cycles after the agents have stopped: far more than the lanes can hold. */
const LAST_CYCLES = 10_000;

/** After this time a successor has answered those who waited for it, and a series of deaths is over. */
const SETTLED_MS = 3_000;

/** What the pool passes to a shard. */
export interface ShardTask {
  readonly plan: MeshPlan;
  readonly thread: number;
  readonly epoch: number;
  /** By module: the URL of the version that holds. */
  readonly sources: readonly string[];
  /** It is the first of this process, not the successor of one that died. */
  readonly first: boolean;
  /** What it signs with; where nothing is signed, absent. Another comes by the lifeline when this is half over. */
  readonly session?: Session;
  /** How the previous incarnation ended. */
  readonly death: Death;
  /** Count more than what it has left: that is of a version of their module that was taken back. */
  readonly states: readonly SavedState[];
  readonly log: Omit<LogOptions, "thread">;
  /** Enough agents to be rehearsed for. */
  readonly practises: boolean;
  /** Closes when the thread has really ended, however it ended: main waits for that. Agents call main over it. */
  readonly lifeline: MessagePort;
}

/** What a shard says when it has ended in good order. */
export interface ShardEnd {
  readonly epoch: number;
  /** It has not even begun: its modules could not be loaded, which trying again does not heal. */
  readonly unloadable?: {
    readonly code: string;
    readonly sentence: string;
    readonly cause: ErrorDetails | undefined;
  };
}

/** A task that is none: when it is done its thread has loaded all that it takes, and waits to be needed. */
export interface SpareTask {
  readonly spare: true;
  readonly plan: MeshPlan;
  /** As in {@link ShardTask}: imported ahead, as main has them imported, which runs no agent either. */
  readonly sources: readonly string[];
  /** As in {@link ShardTask}: it rehearses until it is needed. */
  readonly practises: boolean;
}

/** This thread has its one task; until then it may practise. */
let isNeeded = false;
/** It has done so to the end. */
let isPractised = false;

/**
 * The one task of a worker thread: take over what a predecessor left, make the agents ready, and run the
 * duty cycle until main says stop.
 */
export default async function runShard(task: ShardTask | SpareTask): Promise<ShardEnd | undefined> {
  if ("spare" in task) {
    // The workers that serve have loaded the same modules, and report the same errors.
    if (!isNeeded) catchStrayErrors(() => {});
    await importAhead(task.sources);
    if (task.practises) practise(task.plan);
    return undefined;
  }
  isNeeded = true;
  return serve(task).catch((error) => endThread(error));
}

function practise(plan: MeshPlan): void {
  const done = (): void => {
    isPractised = !isNeeded;
  };
  // Who fails here tries again when it serves, and has a log then.
  rehearse(plan, () => isNeeded, true).then(done, () => {});
}

/**
 * A task that fails would leave its thread alive, and with it the timers and sockets of agents that write
 * to memory which is the successor's by then. So the thread goes down with it.
 */
function endThread(error: unknown): Promise<never> {
  crashThread(error);
  return new Promise(() => {});
}

async function serve(task: ShardTask): Promise<ShardEnd> {
  const { plan, thread, epoch } = task;
  const clock: Clock = systemClock;
  const log = createLog({ ...task.log, thread: `worker-${thread}` });
  const view = viewMemory(plan, thread, epoch);
  const { control } = view;
  const random = seededRandom(plan.seed + thread * 7919 + epoch * 104_729);
  const { session, lifeline } = task;
  const line = new DeskLine(lifeline);
  // With the line: what is ordered while the agents are made ready waits, and is not lost.
  const changeVersions = serveVersions(lifeline);
  const call = (request: unknown): Promise<unknown> => line.call(MAIN_DESK, request);
  const overhear = (actor: string, message: unknown): void =>
    log.info({ actor, message }, "message received");
  const isLoud = task.log.bodies === true;
  const warn = (text: string): void => lifeline.postMessage({ kind: "converted", text });
  // All of them, in the order in which a thread that practises has them: see `rehearsal.ts`.
  const ports = {
    clock,
    random,
    log,
    call,
    session,
    warn,
    overhear: isLoud ? overhear : undefined,
    afterMicrotasks,
  };
  const dispatcher = new Dispatcher(plan, view, ports);
  catchStrayErrors((error, skipped) => dispatcher.agents.failures.stray(error, skipped));
  lifeline.on("message", (said: { readonly kind: string; readonly session: Session }) => {
    if (said.kind === "session") dispatcher.trust?.renew(said.session);
  });
  Atomics.store(control, CONTROL_BOOTED, 0);
  Atomics.store(control, CONTROL_THREAD_ID, threadId);
  const hostOf = (place: number): AgentHost => ({
    thread,
    topology: view.topology,
    clock,
    log,
    shared: plan.moduleMemory[place],
    call: (request) => line.call(place, request),
  });
  let behaviors: readonly Behavior[];
  try {
    behaviors = await loadBehaviors({ ...plan, modules: task.sources }, hostOf);
    dispatcher.belongings.breeds = await loadBreeds(task.sources);
    // After the modules, one of which may have registered it.
    dispatcher.spans.telemetry = await openTelemetry();
  } catch (error) {
    if (!task.first || !(error instanceof MeshError)) throw error;
    task.lifeline.close();
    // As a value, because a thrown error loses its class, and here its code is wanted, on the way to main.
    const cause = error.cause === undefined ? undefined : describeError(error.cause);
    return { epoch, unloadable: { code: error.code, sentence: error.message, cause } };
  }
  await bootShard(dispatcher, behaviors, task.death, task.states);
  const sources = [...task.sources];
  changeVersions((order) => changeVersion(dispatcher, order, sources, hostOf));
  const isStopped = (): boolean => Atomics.load(control, CONTROL_COMMAND) === Command.STOP;
  if (task.practises && !isPractised) {
    const isOver = (): boolean => dispatcher.operations.size > 0 || isStopped();
    const begin = (): void => {
      rehearse(plan, isOver).catch((error) => log.warn({ error }, "the rehearsal failed"));
    };
    setTimeout(begin, task.first ? 0 : SETTLED_MS);
  }
  await runDuty(dispatcher, isStopped);
  Atomics.store(control, CONTROL_STATE, ThreadState.STOPPING);
  dispatcher.nowMs = clock.nowMs();
  await dispatcher.journal?.flushAll();
  await dispatcher.agents.stopAll();
  dispatcher.agents.failures.report();
  // What still comes in finds its agent stopped, and what waited for room finds none: dead letters, all counted.
  dispatcher.outbox.abandon();
  for (let i = 0; i < LAST_CYCLES && dispatcher.cycle(); i++);
  dispatcher.commit();
  Atomics.store(control, CONTROL_STATE, ThreadState.STOPPED);
  task.lifeline.close();
  return { epoch };
}

/** Carries out what main orders: on this thread between two cycles, which the event loop is given. */
async function changeVersion(
  { agents, belongings, plan }: Dispatcher,
  order: VersionOrder,
  sources: string[],
  hostOf: (place: number) => AgentHost,
): Promise<Changed> {
  // A successor may have begun with the version of before already, and with the states of then.
  if (order.step === "settle" || (order.step === "back" && sources[order.module] === order.url)) {
    agents.swap.settle();
    return { agents: 0, unreadable: [] };
  }
  const { module, url } = order;
  const behavior = await loadBehavior(url, plan.moduleOptions[module], hostOf(module));
  const versions = sources.map((source, place) => (place === module ? url : source));
  const { origins, behaviors } = await loadBreeds(versions);
  // Nothing is waited for from here on: main has the answer before the new version can end this thread.
  const changed = agents.change(module, behavior, (own) =>
    order.step === "back"
      ? agents.swap.back(own, behavior, order.unreadable)
      : agents.swap.forward(own, behavior),
  );
  const { unreadable } = agents.swap;
  sources[module] = url;
  // Children that live are of the version that spawned them.
  const known = belongings.breeds.origins;
  belongings.breeds = { origins: new Map([...known, ...origins]), behaviors };
  return { agents: changed, unreadable };
}
