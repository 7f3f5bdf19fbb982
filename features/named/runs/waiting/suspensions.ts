import { deadlineOf } from "../../../../actors/cell/current-message.ts";
import { GATEWAY_IDS } from "../../../../actors/messaging/gateway.ts";
import { actionOf, isWake } from "../../../../base/api/named/call.ts";
import { afterMicrotasks } from "../../../../base/platform/scheduler.ts";
import { FrameKind } from "../../../../mailbox/frame.ts";
import * as Frame from "../../../../mailbox/frame-fields.ts";
import { CONTROL_COMMAND, Command, SLOT_FRAME } from "../../../../mailbox/layout.ts";
import { isOverflowed } from "../../../../mailbox/overflow-store.ts";
import type { Activation } from "../../activation.ts";
import { fieldsOf, headerOf } from "../../calls/call-header.ts";
import { Verb } from "../../calls/protocol.ts";
import type { WorkerParts } from "../../worker-parts.ts";
import { requestIn } from "../child-protocol.ts";
import type { Run } from "../run.ts";
import type { Interrupts } from "./interrupts.ts";
import { readCall, type WaitingCall } from "./waiting-calls.ts";
import { blockedUntilMsOf, idleUntilMsOf } from "./wake-times.ts";

/**
 * A waiting run is suspended after its kind's `idleMs`, clamped to these limits, ms. It is suspended only if it still
 * has at least `MIN_IDLE_MS` to wait.
 */
const MIN_IDLE_MS = 1000;
const MAX_IDLE_MS = 60_000;
/** A run that is suspended because its child has no row is replayed after this time, ms. */
const BLOCKED_RETRY_MS = 2000;
/** A stopping mesh waits for runs that will continue within this time, ms, and suspends the others. */
const STOP_WAIT_MS = 5000;
/**
 * Maximum total size of the calls and states of a worker's waiting runs, bytes. Beyond it, the oldest runs are
 * suspended early. Each run counts as at least `MIN_RUN_BYTES`.
 */
const MAX_WAITING_BYTES = 8 * 1024 * 1024;
const MIN_RUN_BYTES = 4096;
/** A mailbox with more calls than this is not scanned, and is assumed to have a call that waits for the run to end. */
const MAX_CHECKED_CALLS = 64;

/** Passed in place of an error to end the turn of a run that is being suspended. */
export class RunSuspension {
  /** When the run has to be replayed, ms since the epoch. */
  readonly wakeMs: number;

  constructor(wakeMs: number) {
    this.wakeMs = wakeMs;
  }
}

/** The dependencies of {@link Suspensions}. */
export interface SuspensionParts extends Pick<WorkerParts, "thread" | "directory" | "table"> {
  /**
   * Whether the agent has an open stream. Its run is then not suspended: the stream keeps the agent loaded anyway, and
   * may refer to state that a suspension would roll back.
   */
  hasStreams(activation: Activation): boolean;
  /** Whether to suspend each run as soon as that is possible, as a strict test mesh does. */
  readonly isEager: boolean;
  readonly interrupts: Pick<Interrupts, "hasHit">;
  readonly memory: { noteWritingRun(change: 1 | -1): void };
}

interface Waiting {
  readonly bytes: number;
  readonly cancelTimer: () => void;
}

/**
 * Suspends runs that only wait for a time: ends their turns, so that their agents can be unloaded. A run stays in
 * memory for a while first, because a replay costs time, and because the action may also be awaiting something outside
 * `ctx`.
 *
 * - If a call through `ctx.get` finds no room for its agent, the runs that await it, directly or through other agents,
 *   are suspended too: half of them each time that the mesh has made no room for 250 ms. Such a run withdraws its calls
 *   that have not begun, and repeats them once 2 s have passed and there is room. Timeouts, cancellations and the calls
 *   behind the run wait until then.
 * - Lack of room does not suspend a run that is inside a step or `ctx.all`, has an open stream, or is awaited by a
 *   caller other than a run. It also suspends none whose child could only have the run's own place, because streams or
 *   devices hold all others. The calls of these runs can time out.
 */
export class Suspensions {
  readonly #parts: SuspensionParts;
  /** The runs that may be suspended when their idle time has passed, least recently active first. */
  readonly #waiting = new Map<Run, Waiting>();
  /** The timers of runs that are about to be suspended, or wait for a caller to give up. */
  readonly #due = new Map<Run, () => void>();
  /** The runs that are tried again once their history is written. */
  readonly #flushing = new WeakSet<Run>();
  #waitingBytes = 0;
  #isStopping = false;

  constructor(parts: SuspensionParts) {
    this.#parts = parts;
  }

  get isMeshStopping(): boolean {
    const { control } = this.#parts.thread.view;
    return this.#isStopping || Atomics.load(control, CONTROL_COMMAND) === Command.STOP;
  }

  /** Notes that a run has been active, and may now only wait. */
  watch(run: Run): void {
    const { thread } = this.#parts;
    const { kind, cell, activation, isOver } = run.transaction;
    this.forget(run);
    if (isOver || !cell.alive) return;
    const idleMs = Math.min(MAX_IDLE_MS, Math.max(MIN_IDLE_MS, kind.idleMs));
    const held = thread.view.overflow.lengthOf(cell.slot) + (activation.record?.length ?? 0);
    const bytes = Math.max(MIN_RUN_BYTES, held);
    const cancelTimer = thread.later(idleMs, () => this.#try(run));
    this.#waiting.set(run, { bytes, cancelTimer });
    this.#waitingBytes += bytes;
    if (this.#isStopping || this.#parts.isEager || this.#isShortOfRows()) this.suspendAll();
    for (const oldest of this.#waiting.keys()) {
      if (this.#waitingBytes <= MAX_WAITING_BYTES) break;
      this.#trySoon(oldest);
    }
  }

  forget(run: Run): void {
    const waiting = this.#waiting.get(run);
    waiting?.cancelTimer();
    this.#waitingBytes -= waiting?.bytes ?? 0;
    this.#waiting.delete(run);
    this.#due.get(run)?.();
    this.#due.delete(run);
  }

  /** Suspends every run that can be, without waiting for its idle time. */
  suspendAll(): void {
    for (const run of this.#waiting.keys()) this.#trySoon(run);
  }

  /** Whether a run awaits an agent for which `blocks` is true, and could be suspended meanwhile. */
  isBlocked(run: Run, blocks: (agent: string) => boolean): boolean {
    const { thread } = this.#parts;
    const { activation, cell } = run.transaction;
    if (this.#retryMsOf(run, blocks) === undefined || !run.storage.log?.isNearlyWritten)
      return false;
    if (!cell.alive || this.#parts.hasStreams(activation)) return false;
    return this.#callerUntilMs(run) <= thread.ports.clock.nowMs();
  }

  /**
   * Suspends a run that {@link isBlocked}, so that its row can be given to another agent. The calls behind the run then
   * wait for a row too, because they would replay it at once. Returns false if the run has to stay.
   */
  suspendBlocked(run: Run): boolean {
    const { activation } = run.transaction;
    const { deadline } = run.transaction.waits;
    const wakeMs = this.#retryMsOf(run, () => true);
    if (wakeMs === undefined || !this.#parts.directory.requeue(activation)) return false;
    deadline?.endTurn(new RunSuspension(wakeMs));
    run.children.withdraw();
    return true;
  }

  #retryMsOf(run: Run, blocks: (agent: string) => boolean): number | undefined {
    return blockedUntilMsOf(run, run.wallMs() + BLOCKED_RETRY_MS, blocks);
  }

  /**
   * Called when the mesh begins to stop. From now on, runs retry after errors that the stop causes, and waiting runs
   * are suspended so that they do not delay the stop.
   */
  beginStop(): void {
    this.#isStopping = true;
    for (const run of [...this.#due.keys()]) this.#trySoon(run);
    this.suspendAll();
  }

  #isShortOfRows(): boolean {
    for (const rows of this.#parts.directory.sectors) if (rows.isShort) return true;
    return false;
  }

  /**
   * Tries to suspend a run in a later cycle. Until then it counts toward the memory backlog. A cycle fires only a few
   * timers, so a burst would otherwise begin runs faster than it suspends them, and hold them all in memory.
   */
  #trySoon(run: Run): void {
    const { thread, memory, isEager } = this.#parts;
    this.forget(run);
    if (isEager) {
      // A timer would need virtual time to pass, and the test's next call would come first.
      afterMicrotasks(() => {
        if (!run.transaction.isOver) this.#try(run);
        run.nudge();
      });
      return;
    }
    const cancelTimer = thread.later(0, () => this.#try(run));
    memory.noteWritingRun(1);
    this.#due.set(run, () => {
      cancelTimer();
      memory.noteWritingRun(-1);
    });
  }

  #tryAfter(run: Run, delayMs: number): void {
    this.forget(run);
    this.#due.set(
      run,
      this.#parts.thread.later(delayMs, () => this.#try(run)),
    );
  }

  #try(run: Run): void {
    const { transaction } = run;
    const { log } = run.storage;
    const wakeMs = idleUntilMsOf(run);
    this.forget(run);
    if (wakeMs === undefined || log === undefined || !transaction.cell.alive) return;
    if (this.#parts.hasStreams(transaction.activation)) return;
    const leftMs = wakeMs - run.wallMs();
    const leastMs = this.#isStopping ? STOP_WAIT_MS : MIN_IDLE_MS;
    if (leftMs < leastMs && !run.isHeldByStop) return;
    const nowMs = this.#parts.thread.ports.clock.nowMs();
    const neededMs = Math.max(this.#callerUntilMs(run), this.#mailboxUntilMs(run)) - nowMs;
    if (neededMs > 0) {
      if (neededMs < leftMs) this.#tryAfter(run, neededMs + 1);
    } else if (log.isNearlyWritten) transaction.waits.deadline?.endTurn(new RunSuspension(wakeMs));
    else void this.#tryAfterFlush(run);
  }

  /** One at a time for each run: two would each find the other's write in progress, and begin another, endlessly. */
  async #tryAfterFlush(run: Run): Promise<void> {
    if (this.#flushing.has(run)) return;
    this.#flushing.add(run);
    await run.storage.flushSoon();
    this.#flushing.delete(run);
    if (!run.transaction.isOver) this.#trySoon(run);
  }

  /**
   * Until when the run's caller waits for the answer, ms of the mesh clock. 0 if none waits, or if the caller is a
   * parent run, which can ask again later.
   */
  #callerUntilMs({ transaction: { cell, header } }: Run): number {
    const { view, sectorCoordinator } = this.#parts.thread;
    const kind = view.custody.kindOf(cell.slot);
    if (kind === FrameKind.TELL || this.#isCallerStopping(cell.slot)) return 0;
    if (kind === FrameKind.OPERATION)
      return sectorCoordinator.parts.partIn(cell.slot)?.closeMs ?? 0;
    return fieldsOf(header).parentRun === undefined ? deadlineOf(view, cell.slot) : 0;
  }

  /** With several nodes, only this process's own calls end with it. Other callers get their answer from the next node. */
  #isCallerStopping(slot: number): boolean {
    const { view, plan } = this.#parts.thread;
    if (!this.#isStopping || !plan.hasNodes) return this.#isStopping;
    const { words, doubles } = view.custody;
    const at = slot + SLOT_FRAME;
    return (
      Frame.kind(words, at) === FrameKind.ASK &&
      Frame.source(words, at) === view.topology.orchestrator &&
      Frame.operation(doubles, at) < GATEWAY_IDS
    );
  }

  /**
   * Until when a call in the mailbox waits for the run to end, ms of the mesh clock. Suspending earlier is useless,
   * because that call would replay the run at once.
   */
  #mailboxUntilMs(run: Run): number {
    const { thread, interrupts } = this.#parts;
    const { activation } = run.transaction;
    const { row } = activation;
    if (thread.mailboxes.depth[row] > MAX_CHECKED_CALLS) return Number.POSITIVE_INFINITY;
    let untilMs = 0;
    thread.mailboxes.remove(row, (entry) => {
      const call = readCall(thread, entry);
      if (call !== undefined && isHarmless(call, run)) return false;
      const staysDue = isOverflowed(entry) || (call && interrupts.hasHit(activation, entry));
      const endMs = staysDue ? Number.POSITIVE_INFINITY : deadlineOf(thread.view, entry);
      untilMs = Math.max(untilMs, endMs);
      return false;
    });
    return untilMs;
  }
}

/** Whether a call's turn would leave the run suspended. */
function isHarmless({ message, origin }: WaitingCall, run: Run): boolean {
  if (isWake(message) || actionOf(message) === Verb.LOAD) return true;
  const request = requestIn(message);
  if (request !== undefined) return !request.cancels;
  return (
    fieldsOf(headerOf(message)).parentRun !== undefined && origin === run.storage.log?.record.origin
  );
}
