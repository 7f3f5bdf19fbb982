import type { ActorLifecycle } from "../actors/actor-lifecycle.ts";
import type { Checkpoints } from "../actors/checkpoints.ts";
import type { DeadLetterRouter } from "../actors/messaging/dead-letter-router.ts";
import type { Inbox } from "../actors/messaging/inbox.ts";
import type { Outbox } from "../actors/messaging/outbox.ts";
import type { PayloadReader } from "../actors/messaging/payload-reader.ts";
import type { ReplyRouter } from "../actors/messaging/reply-router.ts";
import type { TurnRunner } from "../actors/turn-runner.ts";
import type { Clock, Log } from "../api/actor/ports.ts";
import type { CycleCounters } from "../mailbox/cycle-counters.ts";
import type { Mailboxes } from "../mailbox/mailboxes.ts";
import type { PayloadCodec } from "../mailbox/payload.ts";
import type { FreezeBarrier } from "../persistence/freeze/freeze-barrier.ts";
import type { ThreadJournal } from "../persistence/journal/thread-journal.ts";
import { backOffMs } from "../platform/back-off.ts";
import type { MeshPlan, ThreadView } from "../thread/memory.ts";
import type { TimerWheel } from "../thread/timer-wheel.ts";

/** The parts of a worker thread that named agents run on. */
export interface NamedThread {
  readonly plan: MeshPlan;
  readonly view: ThreadView;
  readonly ports: { readonly clock: Clock; readonly log: Log };
  readonly nowMs: number;
  readonly codec: PayloadCodec;
  readonly wheel: TimerWheel;
  readonly ledger: CycleCounters;
  readonly mailboxes: Mailboxes;
  readonly inbox: Inbox;
  readonly payloadReader: PayloadReader;
  readonly checkpoints: Checkpoints;
  readonly outbox: Outbox;
  readonly answers: ReplyRouter;
  readonly deadLetterRouter: DeadLetterRouter;
  readonly agents: ActorLifecycle;
  readonly turns: TurnRunner;
  readonly journal: ThreadJournal | undefined;
  readonly freezeBarrier: FreezeBarrier;
  finish(slot: number, handled: boolean): void;
  commitBetweenCycles(): void;
  nudge(): void;
}

/** Resolves after `delayMs` on the thread's timer wheel, which stands still while the mesh is frozen. */
export function pause(thread: NamedThread, delayMs: number): Promise<void> {
  return new Promise((resolve) => {
    thread.wheel.schedule(thread.ports.clock.nowMs() + delayMs, { onTimer: () => resolve() }, 0);
    thread.nudge();
  });
}

/** Resolves when the thread is not frozen. */
export function thawed(thread: NamedThread): Promise<void> {
  return new Promise((resolve) => thread.freezeBarrier.whenGoing(resolve));
}

/** The delay before a store operation is tried again, ms, after `failures` failures in a row. */
export function retryDelayMs(failures: number): number {
  return backOffMs({ firstMs: 50, mostMs: 5000 }, failures + 1);
}
