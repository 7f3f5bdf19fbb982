import type { CellTable } from "../../actors/cell/cell-table.ts";
import type { Checkpoints } from "../../actors/cell/checkpoints.ts";
import type { ConflictSink, Cycle, Hooks, SupervisorHooks } from "../../actors/hooks.ts";
import type { ActorLifecycle } from "../../actors/lifecycle/actor-lifecycle.ts";
import type { Aborts } from "../../actors/messaging/aborts.ts";
import type { DeadLetterRouter } from "../../actors/messaging/dead-letter-router.ts";
import type { Inbox } from "../../actors/messaging/inbox.ts";
import type { PayloadReader } from "../../actors/messaging/payload-reader.ts";
import type { ReplyRouter } from "../../actors/messaging/reply-router.ts";
import type { Outbox } from "../../actors/sending/outbox.ts";
import type { SharedPayloads } from "../../actors/sending/shared-payloads.ts";
import type { Spans } from "../../actors/sending/spans.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import type { TurnRunner } from "../../actors/turns/turn-runner.ts";
import type { GrowingCapabilityTable } from "../../base/coordination/registry/capability.ts";
import { backOffMs } from "../../base/platform/back-off.ts";
import { wallOffsetMs } from "../../base/platform/clock.ts";
import { pauseOn } from "../../base/platform/promises.ts";
import type { Scheduler } from "../../base/platform/scheduler.ts";
import type { ArrivalPlanner } from "../../operations/sector/arrival-planner.ts";
import type { SectorCoordinator } from "../../operations/sector/sector-coordinator.ts";
import type { FreezeBarrier } from "../../storage/freeze/freeze-barrier.ts";
import type { ThreadJournal } from "../../storage/journal/thread-journal.ts";
import type { ScheduleClock } from "./schedules/schedule-table.ts";

/** The parts of a worker thread that named agents run on. */
export interface ThreadParts {
  readonly thread: ThreadContext;
  readonly hooks: Pick<Hooks, "bind" | "conflicts" | "cycle" | "supervisor">;
  readonly cells: CellTable;
  readonly aborts: Aborts;
  readonly inbox: Inbox;
  readonly spans: Spans;
  readonly payloadReader: PayloadReader;
  readonly payloads: SharedPayloads;
  readonly checkpoints: Checkpoints;
  readonly outbox: Outbox;
  readonly replyRouter: ReplyRouter;
  readonly deadLetterRouter: DeadLetterRouter;
  readonly lifecycle: ActorLifecycle;
  readonly turnRunner: TurnRunner;
  readonly sectorCoordinator: SectorCoordinator;
  readonly arrivalPlanner: ArrivalPlanner;
  readonly capabilities: GrowingCapabilityTable;
  readonly journal: ThreadJournal | undefined;
  readonly freezeBarrier: FreezeBarrier;
}

/** The {@link ThreadParts} together with the most used fields of the thread's context. */
export interface NamedThread
  extends Omit<ThreadParts, "thread" | "hooks">,
    Pick<ThreadContext, "plan" | "view" | "ports" | "codec" | "wheel" | "counters" | "mailboxes"> {
  readonly context: ThreadContext;
  readonly cycle: Cycle;
  readonly supervisor: SupervisorHooks;
  readonly conflicts: ConflictSink;
  /** See {@link wheelScheduler}. */
  readonly later: Scheduler;
}

/** Collects the parts of a thread that has been built. */
export function namedThread(parts: ThreadParts): NamedThread {
  const { thread: context, hooks } = parts;
  const { plan, view, ports, codec, wheel, counters, mailboxes } = context;
  const later = wheelScheduler(context);
  return {
    ...parts,
    context,
    plan,
    view,
    ports,
    codec,
    wheel,
    counters,
    mailboxes,
    later,
    cycle: hooks.cycle,
    supervisor: hooks.supervisor,
    conflicts: hooks.conflicts,
  };
}

/** Schedules on a thread's timer wheel, which pauses with a frozen mesh and ends with the mesh. */
export function wheelScheduler(
  thread: Pick<ThreadContext, "wheel" | "ports" | "nudge">,
): Scheduler {
  return (delayMs, onTimer) => {
    const timer = thread.wheel.schedule(thread.ports.clock.nowMs() + delayMs, { onTimer }, 0);
    thread.nudge();
    return () => void thread.wheel.cancel(timer);
  };
}

/**
 * The clock with which this start of the mesh converts delays to dates. Without a journal `run` is 0, because no
 * schedule survives a restart.
 */
export function scheduleClock(
  { plan, ports }: Pick<ThreadContext, "plan" | "ports">,
  offsetMs: number = wallOffsetMs(ports.clock),
): ScheduleClock {
  return { run: plan.journal?.run ?? 0, offsetMs };
}

/** Resolves after `delayMs` on the thread's timer wheel, which is paused while the mesh is frozen. */
export function pause(thread: NamedThread, delayMs: number): Promise<void> {
  return pauseOn(thread.later, delayMs);
}

/** Resolves when the thread is not frozen. */
export function thawed(thread: NamedThread): Promise<void> {
  return new Promise((resolve) => thread.freezeBarrier.whenRunning(resolve));
}

/** The delay before a store operation is tried again, ms, after `failures` failures in a row. */
export function retryDelayMs(failures: number): number {
  return backOffMs({ firstMs: 50, mostMs: 5000 }, failures + 1);
}

/** Like {@link committed}, but leaves the commit to the next cycle, so that many callers share it. */
export function committedSoon({ journal, context }: NamedThread): Promise<void> {
  return new Promise((resolve, reject) => {
    if (journal === undefined) resolve();
    else journal.onDisk(resolve, reject);
    context.touch();
    context.nudge();
  });
}

/** Resolves when nothing that this thread has done so far can be undone by a crash. Call it between cycles. */
export function committed(thread: NamedThread): Promise<void> {
  return new Promise((resolve, reject) => {
    if (thread.journal === undefined) resolve();
    else thread.journal.onDisk(resolve, reject);
    thread.cycle.commitBetweenCycles();
    thread.context.nudge();
  });
}
