import { thrownMessage } from "../api/actor/error-details.ts";
import { type MeshError, SpawnLimitError } from "../api/actor/errors.ts";
import { isRefusal, type RefusalError, reasonOf, refuse } from "../api/actor/refusal.ts";
import { asResult, type Result, ready } from "../api/actor/result.ts";
import type { Signal } from "../api/actor/signal.ts";
import { UnsupportedValueError } from "../api/actor/unsupported-value.ts";
import { observeOutcome } from "../coordination/profile.ts";
import type { Registry } from "../coordination/registry.ts";
import { RouteMark, type RouteMarks } from "../coordination/routes.ts";
import { AuthorizedMessage } from "../mailbox/authorized-message.ts";
import type { Custody } from "../mailbox/custody.ts";
import {
  FRAME_DEADLINE_F64,
  FRAME_LENGTH,
  FRAME_SEQUENCE_F64,
  FRAME_TYPE,
  FrameFlag,
  FrameKind,
  frameFlags,
  frameKind,
  framePriority,
  frameType,
} from "../mailbox/frame.ts";
import {
  CONTROL_CURRENT,
  CONTROL_CURRENT_SLOT,
  CONTROL_CYCLES,
  CONTROL_SINCE_F64,
  CONTROL_TURNS,
  Count,
  SLOT_FRAME,
} from "../mailbox/layout.ts";
import { EMPTY } from "../mailbox/mailboxes.ts";
import { FULL } from "../mailbox/ring.ts";
import { turnsMsPerCommit } from "../thread/commit-size.ts";
import type { ThreadContext } from "../thread/context.ts";
import type { ActorLifecycle } from "./actor-lifecycle.ts";
import { AwaitingTurns, isThenable } from "./awaiting-turns.ts";
import type { BehaviorSwap } from "./behavior-swap.ts";
import { type AgentCell, forgetTurn } from "./cell.ts";
import type { CellTable } from "./cell-table.ts";
import type { Checkpoints } from "./checkpoints.ts";
import { SnapshotError } from "./checkpoints.ts";
import type { DeathWatch } from "./death-watch.ts";
import type { Hooks, TurnHooks } from "./hooks.ts";
import type { CapabilityGuard } from "./messaging/capability-guard.ts";
import { DeadLetterCode } from "./messaging/dead-letter-code.ts";
import type { DeadLetterRouter } from "./messaging/dead-letter-router.ts";
import { failureText, MAX_REASON } from "./messaging/failure-text.ts";
import type { Outbox } from "./messaging/outbox.ts";
import type { PayloadReader } from "./messaging/payload-reader.ts";
import { ProducerPacing } from "./messaging/producer-pacing.ts";
import type { ReplyRouter } from "./messaging/reply-router.ts";
import type { SendDeduplicator } from "./messaging/send-deduplicator.ts";
import type { Spans } from "./messaging/spans.ts";
import { isTraced } from "./messaging/spans.ts";
import { Rollback } from "./rollback.ts";
import { unstashRunning } from "./stashes.ts";
import { isTimeoutError } from "./timeout-error.ts";
import { isRevoked, NO_BAR, PROBE, skipReason } from "./turn-guards.ts";
import { TurnTimes } from "./turn-times.ts";

/** Consecutive turns of one agent before the next agent is served: trades fairness against throughput. */
const TURNS_AN_AGENT = 16;
/**
 * Turns before the cycle commits and checks timers, lanes and the event loop again. Each commit may wake another
 * thread, which costs as much as a hundred short turns.
 */
const TURNS_PER_CYCLE = 2048;
/**
 * What turns do after an `await` runs between two cycles, where no time budget applies. So a backlog begins with few
 * suspended turns a cycle, which double while the gap between cycles stays short and halve when it does not. Otherwise
 * thousands of short continuations in a row would look like one hang.
 */
const FIRST_SUSPENSIONS = 64;
const FEWEST_SUSPENSIONS = 4;
const SHORT_GAP_MS = 20;
const UNMEASURED = { rttMs: 0, processingMs: 0 };
/** Time budget for a cycle's turns while releases are pending, ms: those must be punctual to well under 1 ms. */
const CYCLE_WITH_RELEASES_MS = 0.25;

const { FROZEN } = RouteMark;
const READY = ready();
const UNDECODABLE = Symbol("undecodable");

/** The bits of a frame's type word that make no difference to its turn: its priority, and how its payload is written. */
const INDIFFERENT = frameType(
  0,
  3,
  FrameFlag.NOTHING | FrameFlag.NUMBER | FrameFlag.KEYED | FrameFlag.VOLATILE,
);

type TurnRunnerHooks = Pick<
  Hooks,
  | "conflicts"
  | "cycle"
  | "freezeGate"
  | "inbox"
  | "journal"
  | "operations"
  | "supervisor"
  | "timings"
>;

/** The collaborators of {@link TurnRunner}. */
export interface TurnRunnerParts {
  readonly thread: ThreadContext;
  readonly hooks: TurnRunnerHooks;
  readonly cells: CellTable;
  readonly payloadReader: PayloadReader;
  readonly spans: Spans;
  readonly deduplicator: SendDeduplicator;
  readonly checkpoints: Checkpoints;
  readonly outbox: Outbox;
  readonly replyRouter: ReplyRouter;
  readonly deadLetterRouter: DeadLetterRouter;
  readonly capabilityGuard: CapabilityGuard;
  readonly deathWatch: DeathWatch;
  readonly behaviorSwap: BehaviorSwap;
  readonly lifecycle: ActorLifecycle;
}

/** Runs agents' turns, one message at a time per agent, and records each turn's outcome. */
export class TurnRunner implements TurnHooks {
  readonly times: TurnTimes;
  readonly #thread: ThreadContext;
  readonly #hooks: TurnRunnerHooks;
  readonly #cells: CellTable;
  readonly #payloadReader: PayloadReader;
  readonly #spans: Spans;
  readonly #deduplicator: SendDeduplicator;
  readonly #checkpoints: Checkpoints;
  readonly #outbox: Outbox;
  readonly #replyRouter: ReplyRouter;
  readonly #deadLetterRouter: DeadLetterRouter;
  readonly #capabilityGuard: CapabilityGuard;
  readonly #deathWatch: DeathWatch;
  readonly #behaviorSwap: BehaviorSwap;
  readonly #rollback: Rollback;
  readonly #pacing: ProducerPacing;
  readonly #marks: Uint16Array;
  readonly #delayedUntilMs: Float64Array;
  // Copies of fields of the thread, which V8 would otherwise look up again after every call.
  readonly #custody: Custody;
  readonly #registry: Registry;
  readonly #routes: RouteMarks;
  readonly #control: Int32Array;
  readonly #controlDoubles: Float64Array;
  /** Whether turns may share a reading of the clock in this cycle: not while releases have to be punctual. */
  #mayShareClock = false;
  /** Turns that the next cycle may suspend, while there is a backlog; 0 when the last cycle left none. */
  #suspendable = 0;
  #first: Parameters<TurnRunner["runFirst"]>[0] | undefined = undefined;
  readonly #serveOne = (agent: number): number => this.#serve(agent);
  readonly #suspensions = new AwaitingTurns((cell, slot, value, error) =>
    this.#resume(cell, slot, value, error),
  );

  /** Continuations of the turns that wait for their sends to go out. */
  readonly #unsent = new WeakMap<AgentCell, () => void>();

  constructor({
    thread,
    hooks,
    cells,
    payloadReader,
    spans,
    deduplicator,
    checkpoints,
    outbox,
    replyRouter,
    deadLetterRouter,
    capabilityGuard,
    deathWatch,
    behaviorSwap,
    lifecycle,
  }: TurnRunnerParts) {
    this.#thread = thread;
    this.#hooks = hooks;
    this.#cells = cells;
    this.#payloadReader = payloadReader;
    this.#spans = spans;
    this.#deduplicator = deduplicator;
    this.#checkpoints = checkpoints;
    this.#outbox = outbox;
    this.#replyRouter = replyRouter;
    this.#deadLetterRouter = deadLetterRouter;
    this.#capabilityGuard = capabilityGuard;
    this.#deathWatch = deathWatch;
    this.#behaviorSwap = behaviorSwap;
    this.#rollback = new Rollback({
      thread,
      hooks,
      cells,
      checkpoints,
      outbox,
      replyRouter,
      behaviorSwap,
      lifecycle,
    });
    this.#pacing = new ProducerPacing(thread);
    this.#marks = thread.view.routes.marks;
    this.#delayedUntilMs = thread.view.gauge.delayedUntilMs;
    this.#custody = thread.view.custody;
    this.#registry = thread.view.registry;
    this.#routes = thread.view.routes;
    this.#control = thread.view.control;
    this.#controlDoubles = thread.view.controlDoubles;
    this.times = new TurnTimes(thread);
  }

  /** True when the agent cannot take a turn now: suspended in one, frozen, restarting, or gone. */
  isBusy(agent: number): boolean {
    return !this.#isReady(this.#cells.cellOf(agent));
  }

  #isReady(cell: AgentCell | undefined): cell is AgentCell {
    return (
      cell !== undefined && !cell.busy && cell.alive && (this.#marks[cell.self] & FROZEN) === 0
    );
  }

  /** Has the next {@link run} begin with `work`, which serves agents out of order and returns the number of turns. */
  runFirst(work: (serve: (agent: number) => number) => number): void {
    this.#first = work;
  }

  /** Serves runnable agents in queue order, within the cycle's budget; returns the number of turns. */
  run(): number {
    const { runQueue, releases, trust } = this.#thread;
    const startMs = this.#thread.nowMs;
    const budgetMs = releases.size > 0 ? CYCLE_WITH_RELEASES_MS : turnsMsPerCommit(trust);
    const suspendable = this.#mostSuspensions(startMs - this.times.sinceMs);
    const mostSuspended = this.#suspensions.size + suspendable;
    this.times.sinceMs = startMs;
    this.#mayShareClock = releases.size === 0;
    const first = this.#first;
    this.#first = undefined;
    let turns = first === undefined ? 0 : first(this.#serveOne);
    // What `first` did besides turns is no part of the next one's time.
    if (first !== undefined) this.times.sinceMs = this.#thread.refreshClock();
    while (runQueue.length > 0 && turns < TURNS_PER_CYCLE) {
      turns += this.#serve(runQueue.shift());
      if (this.#thread.nowMs - startMs > budgetMs || this.#suspensions.size >= mostSuspended) break;
    }
    this.times.catchUp();
    this.#suspendable = runQueue.length > 0 ? suspendable : 0;
    return turns;
  }

  #mostSuspensions(gapMs: number): number {
    if (this.#suspendable === 0) return FIRST_SUSPENSIONS;
    return gapMs < SHORT_GAP_MS
      ? Math.min(TURNS_PER_CYCLE, 2 * this.#suspendable)
      : Math.max(FEWEST_SUSPENSIONS, this.#suspendable >> 1);
  }

  #serve(agent: number): number {
    const { mailboxes, runQueue } = this.#thread;
    for (let turns = 0; turns < TURNS_AN_AGENT; turns++) {
      const cell = this.#cells.cellOf(agent);
      if (!this.#isReady(cell)) return turns;
      if (this.#delayedUntilMs[agent] > 0 && this.#isDelayed(agent)) return turns;
      let slot = mailboxes.pop(agent);
      if (slot <= EMPTY) {
        if (slot === EMPTY) return turns;
        slot = this.#hooks.inbox.load(agent, slot);
        if (slot === FULL) return turns;
        if (slot === EMPTY) continue;
      }
      if (this.#isOrdinary(cell, slot)) this.#ordinaryTurn(cell, slot);
      else if (this.#isHeld(cell, slot)) return turns;
      else if (this.#isImmediate(slot)) this.#immediateTurn(cell, slot);
      else this.#turn(cell, slot);
      if (mailboxes.depth[agent] === 0) return turns + 1;
    }
    runQueue.push(agent);
    return TURNS_AN_AGENT;
  }

  #isDelayed(agent: number): boolean {
    return this.#thread.mailboxes.depth[agent] > 0 && this.#pacing.delays(agent);
  }

  /** Puts a message back if the journal has no space for its turn. */
  #isHeld(cell: AgentCell, slot: number): boolean {
    const { journal } = this.#hooks;
    const { mailboxes, view } = this.#thread;
    if (journal === undefined || !this.#isPromised(cell, slot) || journal.hasRoom) return false;
    const { words } = view.custody;
    const at = slot + SLOT_FRAME;
    const type = words[at + FRAME_TYPE];
    // An operation counts no bytes against the mailbox.
    const bytes = frameKind(type) === FrameKind.OPERATION ? 0 : words[at + FRAME_LENGTH];
    mailboxes.pushFront(cell.self, framePriority(type), slot, bytes);
    journal.hold(cell.self);
    return true;
  }

  /** Whether the turn's effects must be journaled. */
  #isPromised(cell: AgentCell, slot: number): boolean {
    const type = this.#thread.view.custody.words[slot + SLOT_FRAME + FRAME_TYPE];
    return (
      (frameFlags(type) & FrameFlag.DURABLE) !== 0 ||
      cell.behavior.durable === true ||
      (frameKind(type) === FrameKind.OPERATION && this.#hooks.operations.isJournaled(slot))
    );
  }

  /** Whether the message is a tell without a deadline or a trace, and nothing of its turn goes to the journal. */
  #isOrdinary(cell: AgentCell, slot: number): boolean {
    const { words, doubles } = this.#custody;
    const at = slot + SLOT_FRAME;
    return (
      (words[at + FRAME_TYPE] & ~INDIFFERENT) === FrameKind.TELL &&
      doubles[(at >> 1) + FRAME_DEADLINE_F64] === 0 &&
      cell.behavior.durable !== true
    );
  }

  /** The fast path of a turn: {@link #turn} without the steps that an ordinary message does not need. */
  #ordinaryTurn(cell: AgentCell, slot: number): void {
    if (!this.#routes.isClear && this.#skips(cell, slot)) return;
    const message = this.#decode(cell, slot);
    if (message === UNDECODABLE) return;
    this.#enter(cell, slot, this.#mayShareClock);
    let result: unknown;
    try {
      result = this.#receive(cell, slot, message);
    } catch (error) {
      this.#threw(cell, error);
      return;
    }
    this.#leave();
    if ((result !== undefined && result !== READY) || !this.#leavesNothing(cell)) {
      this.#returned(cell, result);
      return;
    }
    this.times.end(cell.self, true);
    observeOutcome(this.#registry, cell.self, true);
    const { counts, cycle } = this.#thread.counters;
    counts[Count.HANDLED]++;
    if (this.#custody.isSentIn(slot, cycle)) {
      // Neither a successor nor the journal knows of it, so its slot need not wait for the commit.
      this.#custody.recycle(slot);
      counts[Count.IN_FLIGHT]--;
    } else {
      this.#hooks.cycle.finish(slot, true);
    }
    cell.slot = 0;
  }

  /** Whether the message is an untraced operation that asks nothing of the agent but one turn. */
  #isImmediate(slot: number): boolean {
    const type = this.#custody.words[slot + SLOT_FRAME + FRAME_TYPE];
    return (
      frameKind(type) === FrameKind.OPERATION &&
      !isTraced(type) &&
      this.#hooks.operations.isImmediate(slot)
    );
  }

  /** The fast path of an operation's turn. It reads the clock, because its deadline and reported latency are exact. */
  #immediateTurn(cell: AgentCell, slot: number): void {
    this.times.catchUp();
    const deadlineMs = this.#custody.doubles[((slot + SLOT_FRAME) >> 1) + FRAME_DEADLINE_F64];
    const maySkip = deadlineMs <= this.#thread.nowMs || !this.#routes.isClear;
    if (maySkip && this.#skips(cell, slot)) return;
    const message = this.#decode(cell, slot);
    if (message === UNDECODABLE) return;
    this.#enter(cell, slot, false);
    let result: unknown;
    try {
      result = this.#receive(cell, slot, message);
    } catch (error) {
      this.#threw(cell, error);
      return;
    }
    this.#leave();
    if ((result !== undefined && result !== READY) || !this.#leavesNothing(cell)) {
      this.#returned(cell, result);
      return;
    }
    this.times.end(cell.self, true);
    observeOutcome(this.#registry, cell.self, true);
    this.#hooks.operations.noteReady(slot, cell.self);
    cell.slot = 0;
  }

  /** Whether a turn that has returned leaves nothing to do: no snapshot, no waiting send, and no per-turn fields. */
  #leavesNothing(cell: AgentCell): boolean {
    return (
      cell.alive &&
      cell.extras === undefined &&
      cell.sendsWaiting === 0 &&
      cell.behavior.snapshot === undefined &&
      (this.#routes.isClear || !isRevoked(this.#marks, cell, FrameKind.TELL))
    );
  }

  /** The turn of any message. */
  #turn(cell: AgentCell, slot: number): void {
    const type = this.#custody.words[slot + SLOT_FRAME + FRAME_TYPE];
    // Its deadline is compared with the exact time.
    this.times.catchUp();
    if (this.#skips(cell, slot)) return;
    if (frameKind(type) === FrameKind.OPERATION && this.#hooks.operations.isKnown(slot, cell.self))
      return;
    const message = this.#decode(cell, slot);
    if (message === UNDECODABLE) return;
    this.#enter(cell, slot, false);
    let result: unknown;
    try {
      result = isTraced(type)
        ? this.#handleTraced(cell, slot, type, message)
        : this.#handle(cell, slot, type, message);
    } catch (error) {
      this.#threw(cell, error);
      return;
    }
    this.#leave();
    this.#returned(cell, result);
  }

  /** Disposes of the message if it may not have its turn. */
  #skips(cell: AgentCell, slot: number): boolean {
    const reason = skipReason(this.#thread, this.#hooks, cell, slot);
    if (reason === NO_BAR) return false;
    if (this.#isOperation(slot)) this.#hooks.operations.skip(slot, cell.self);
    else this.#deadLetterRouter.deadLetter(slot, reason);
    return true;
  }

  /** The message in `slot`, or {@link UNDECODABLE} after disposing of it. */
  #decode(cell: AgentCell, slot: number): unknown {
    const { words, bytes } = this.#custody;
    try {
      return this.#payloadReader.decodeWhole(words, bytes, slot + SLOT_FRAME);
    } catch (error) {
      if (this.#isOperation(slot)) this.#hooks.operations.refuse(slot, cell.self, error);
      else this.#deadLetterRouter.deadLetter(slot, DeadLetterCode.UNDECODABLE);
      return UNDECODABLE;
    }
  }

  #isOperation(slot: number): boolean {
    return frameKind(this.#custody.words[slot + SLOT_FRAME + FRAME_TYPE]) === FrameKind.OPERATION;
  }

  /** Before the handler: tells the watchdog and a successor of this thread which message is running. */
  #enter(cell: AgentCell, slot: number, mayShareClock: boolean): void {
    this.times.begin(cell.self, mayShareClock);
    const control = this.#control;
    control[CONTROL_TURNS]++;
    this.#controlDoubles[CONTROL_SINCE_F64] = this.#thread.nowMs;
    control[CONTROL_CURRENT_SLOT] = slot;
    control[CONTROL_CURRENT] = cell.self + 1;
    cell.slot = slot;
    this.#deduplicator.begin(cell);
  }

  /** After the handler has returned. */
  #leave(): void {
    this.#thread.ports.failpoint?.("turn-returned");
    this.#control[CONTROL_CURRENT] = 0;
  }

  #threw(cell: AgentCell, error: unknown): void {
    this.#control[CONTROL_CURRENT] = 0;
    this.#measure(cell);
    this.times.catchUp();
    if (cell.alive) this.fail(cell, error);
  }

  /** Ends or suspends a turn whose handler has returned `result`. */
  #returned(cell: AgentCell, result: unknown): void {
    // The turn itself may have ended the incarnation (a child's escalation), which consumed its message.
    if (!cell.alive) {
      if (isThenable(result)) result.then(undefined, ignore);
      return;
    }
    if (isThenable(result)) {
      this.#suspend(cell, result);
      return;
    }
    let snapshot = 0;
    try {
      if (cell.extras?.sends !== undefined) snapshot = this.#rollback.confirm(cell, result);
    } catch (error) {
      this.#measure(cell);
      this.fail(cell, error);
      return;
    }
    if (cell.sendsWaiting > 0) {
      this.#discard(cell, snapshot);
      this.#hold(cell);
      this.#whenSent(cell, result);
    } else {
      this.#measure(cell);
      this.#complete(cell, result, snapshot);
    }
  }

  /** Frees a prepared snapshot, if there is one: its turn has failed, or will take another when it ends. */
  #discard(cell: AgentCell, snapshot: number): void {
    if (snapshot !== 0) this.#checkpoints.discard(cell.self, snapshot);
  }

  /** Apart from {@link #turn}, where the closure would cost every turn an allocation. */
  #handleTraced(cell: AgentCell, slot: number, type: number, message: unknown): unknown {
    return this.#spans.turn(cell, slot, () => this.#handle(cell, slot, type, message));
  }

  /** Passes the message to the right hook of the behavior. */
  #handle(cell: AgentCell, slot: number, type: number, message: unknown): unknown {
    const kind = frameKind(type);
    if (kind === FrameKind.SIGNAL) return this.#signal(cell, message as Signal);
    if ((type & PROBE) !== 0) return this.#answerProbe(cell);
    if (kind === FrameKind.OPERATION && this.#hooks.operations.isActing(slot, cell.self))
      return cell.behavior.act?.(cell.state, message, cell.context);
    return this.#receive(cell, slot, message);
  }

  #receive(cell: AgentCell, slot: number, message: unknown): unknown {
    const { behavior, state } = cell;
    this.#thread.ports.overhear?.(cell.address, AuthorizedMessage.contentOf(message));
    if (behavior.guarded === undefined && !(message instanceof AuthorizedMessage))
      return behavior.receive(state, message, cell.context);
    const refusal = this.#capabilityGuard.refusal(cell, slot, message);
    return refusal ?? behavior.receive(state, AuthorizedMessage.contentOf(message), cell.context);
  }

  #measure(cell: AgentCell): void {
    this.times.end(cell.self, cell.extras?.measured === undefined);
  }

  /** Answers a liveness probe: the agent got its turn, and its remote system, if any, responds. */
  #answerProbe(cell: AgentCell): unknown {
    // A probe's duration says nothing about the agent's processing time.
    cell.more.measured ??= UNMEASURED;
    const probe = cell.behavior.probe?.(cell.state, cell.context);
    return isThenable(probe) ? probe.then(nothing) : undefined;
  }

  #signal(cell: AgentCell, signal: Signal): unknown {
    if (signal.type === "terminated") this.#deathWatch.heard(cell.context.self, signal.actor);
    return cell.behavior.signal?.(cell.state, signal, cell.context);
  }

  /** Suspends the turn until the promise settles. */
  #suspend(cell: AgentCell, promise: PromiseLike<unknown>): void {
    this.#hold(cell);
    this.#suspensions.begin(cell, cell.slot, promise);
  }

  /** Blocks the agent's other turns until this one resumes. */
  #hold(cell: AgentCell): void {
    const { registry } = this.#thread.view;
    const nowMs = this.times.suspended(cell.self);
    cell.busy = true;
    registry.currentSinceMs[cell.self] = nowMs;
    if (cell.slot !== 0) registry.currentMessage[cell.self] = this.#sequenceOf(cell.slot);
  }

  #resume(cell: AgentCell, slot: number, value: unknown, error: unknown): void {
    // The incarnation may have ended meanwhile: its message was dealt with then.
    if (!cell.alive || cell.slot !== slot || !cell.busy) return;
    const { view } = this.#thread;
    const { timings, freezeGate } = this.#hooks;
    const sends = cell.extras?.sends;
    if (sends !== undefined) sends.isSettled = true;
    if (freezeGate.stands) {
      freezeGate.whenGoing(() => this.#resume(cell, slot, value, error));
      return;
    }
    const lastMs = this.#thread.nowMs;
    const nowMs = this.#thread.refreshClock();
    const continuedMs = (nowMs - lastMs) / (this.#suspensions.size + 1);
    // Continuations run between cycles, and a long run of them is both a backlog and progress.
    this.#thread.stalls?.busy(nowMs);
    view.control[CONTROL_CYCLES]++;
    let snapshot = 0;
    try {
      if (error === undefined && sends !== undefined)
        snapshot = this.#rollback.confirm(cell, value);
    } catch (thrown) {
      this.#resume(cell, slot, undefined, thrown ?? new Error("threw without a reason"));
      return;
    }
    if (error === undefined && cell.sendsWaiting > 0) {
      this.#discard(cell, snapshot);
      this.#whenSent(cell, value);
      return;
    }
    const { journal } = this.#hooks;
    if (journal !== undefined && this.#isPromised(cell, slot) && !journal.hasRoom) {
      this.#discard(cell, snapshot);
      journal.whenRoom(() => this.#resume(cell, slot, value, error));
      return;
    }
    const { registry } = view;
    const sinceMs = registry.currentSinceMs[cell.self];
    this.times.resumed(cell.self, nowMs, continuedMs, cell.extras?.measured === undefined);
    if (error !== undefined && cell.deadlineMs <= nowMs)
      registry.abandonedSinceMs[cell.self] = sinceMs;
    if (error === undefined) timings.answered(cell.self, slot, sinceMs);
    registry.currentSinceMs[cell.self] = 0;
    cell.busy = false;
    if (error === undefined) this.#complete(cell, value, snapshot);
    else this.fail(cell, error);
    this.wake(cell.self);
    this.#thread.nudge();
  }

  /** Queues an agent that has messages, if it can take a turn. */
  wake(agent: number): void {
    const { mailboxes, runQueue } = this.#thread;
    if (mailboxes.depth[agent] > 0 && !this.isBusy(agent)) runQueue.push(agent);
  }

  /** Completes the turn once its waiting sends have gone out. */
  #whenSent(cell: AgentCell, value: unknown): void {
    const { slot } = cell;
    this.#unsent.set(cell, () => this.#resume(cell, slot, value, undefined));
  }

  /**
   * Called when a cell's last waiting send has gone out. The turn must end in the same cycle: a death in between would
   * redeliver its message and repeat its sends.
   */
  onSendsDone(cell: AgentCell): void {
    const end = this.#unsent.get(cell);
    this.#unsent.delete(cell);
    end?.();
  }

  /** `prepared` is the turn's snapshot if that has been taken already, else 0. */
  #complete(cell: AgentCell, returned: unknown, prepared: number): void {
    const { view, counters } = this.#thread;
    const { operations, supervisor } = this.#hooks;
    const slot = cell.slot;
    const type = view.custody.words[slot + SLOT_FRAME + FRAME_TYPE];
    const kind = frameKind(type);
    const { extras } = cell;
    if (extras?.stash?.[extras.stash.length - 1] === slot) {
      this.#endTurn(cell);
      if (extras.stopping === true) supervisor.ended(cell);
      return;
    }
    if (isRevoked(this.#marks, cell, type)) {
      this.#discard(cell, prepared);
      this.spend(cell, "its keys were revoked while it worked");
      if (extras?.stopping === true) supervisor.ended(cell);
      return;
    }
    // Undefined for a refusal. Checking `state` first spares READY results the slower `isRefusal`.
    let result: Result | undefined;
    // Saving and answering can both fail, and neither may count unless both succeed.
    let snapshot = prepared;
    try {
      if (kind === FrameKind.SIGNAL) result = ready();
      else if ((returned as Result | undefined)?.state === 1 || !isRefusal(returned))
        result = asResult(returned);
      const onlyLooks = kind === FrameKind.OPERATION && operations.onlyLooks(slot);
      if (snapshot === 0 && cell.behavior.snapshot !== undefined && !onlyLooks)
        snapshot = this.#checkpoints.prepare(cell);
      if (result !== undefined) {
        if (kind === FrameKind.ASK)
          this.#replyRouter.answer(slot, result, cell.behavior.durable === true);
        else if (kind === FrameKind.OPERATION) operations.respond(slot, cell.self, result);
      }
    } catch (error) {
      this.#discard(cell, snapshot);
      this.fail(cell, error);
      return;
    }
    if (snapshot !== 0) this.#checkpoints.commit(cell.self, snapshot, this.#isPromised(cell, slot));
    if (result === undefined) {
      this.#refuse(cell, returned as RefusalError);
      if (extras?.stopping === true) supervisor.ended(cell);
      return;
    }
    const { registry } = view;
    observeOutcome(registry, cell.self, true);
    if (result.state === -1 && !operations.isHedge(slot, cell.self)) {
      counters.counts[Count.CONFLICTS]++;
      this.#hooks.conflicts.note(cell.self, slot, result.conflict);
    }
    if (kind === FrameKind.OPERATION) {
      operations.note(slot, cell.self, result.state);
    } else {
      counters.counts[Count.HANDLED]++;
      this.#hooks.cycle.finish(slot, true);
    }
    if (extras?.measured !== undefined && extras.measured !== UNMEASURED) {
      this.#hooks.timings.selfReported.turned(cell.self, extras.measured);
    }
    this.#endTurn(cell);
    if (extras?.stopping === true) supervisor.ended(cell);
  }

  /**
   * The current turn threw. A refusal, a snapshot that cannot be saved and a timeout end just this turn. Anything else
   * is a failure: the message is consumed, and the supervisor decides what happens to the agent.
   */
  fail(cell: AgentCell, thrown: unknown): void {
    const { view } = this.#thread;
    const { supervisor } = this.#hooks;
    const slot = cell.slot;
    const isNoFault = thrown instanceof UnsupportedValueError || thrown instanceof SpawnLimitError;
    const error = isNoFault ? this.#asRefusal(cell, thrown) : thrown;
    if (isRefusal(error)) {
      const end = (): void => this.#refuse(cell, error);
      if (cell.behavior.snapshot === undefined) end();
      else this.#rollback.rollBack(cell, end);
      if (cell.extras?.stopping === true) supervisor.ended(cell);
      return;
    }
    if (error instanceof SnapshotError) {
      supervisor.rolledBack(cell.self, error);
      const reason = `${error.message}; its previous state is kept`;
      this.#rollback.rollBack(cell, () => this.spend(cell, reason, error));
      return;
    }
    const isAborted = cell.extras?.controller?.signal.aborted === true;
    const isLate = isAborted || cell.deadlineMs <= this.#thread.nowMs;
    if (isLate && isTimeoutError(error, isAborted)) {
      this.#expireRunning(cell);
      return;
    }
    // Cancel the pending reload: the next incarnation starts with the current version and any rollback state.
    if (cell.extras?.nextBehavior !== undefined) cell.extras.nextBehavior = undefined;
    this.spend(cell, thrownMessage(error, MAX_REASON), error);
    // If the restart's `init` hangs, the watchdog blames this message.
    const { control } = view;
    control[CONTROL_CURRENT_SLOT] = slot;
    control[CONTROL_CURRENT] = cell.self + 1;
    supervisor.fail(cell, error);
    control[CONTROL_CURRENT] = 0;
  }

  /** An answer or a sent message that cannot be copied, or one child too many: a restart would fix nothing. */
  #asRefusal(cell: AgentCell, { code, message }: MeshError): RefusalError {
    // Logged, because the sender of a tell gets no error.
    this.#thread.ports.log.warn({ actor: cell.address, code }, message);
    return refuse(code, message);
  }

  /** Ends the turn with its handler's refusal. The agent has worked as it should, so its reliability does not fall. */
  #refuse(cell: AgentCell, refusal: RefusalError): void {
    const { view, counters, plan } = this.#thread;
    const { operations } = this.#hooks;
    const { slot } = cell;
    const reason = reasonOf(refusal, plan.maxPayloadBytes);
    unstashRunning(cell);
    observeOutcome(view.registry, cell.self, true);
    const kind = frameKind(view.custody.words[slot + SLOT_FRAME + FRAME_TYPE]);
    if (kind === FrameKind.OPERATION) {
      const part = operations.partIn(slot);
      if (part !== undefined && !operations.isHedge(slot, cell.self))
        this.#outbox.posts.respond(cell.self, part.operation, 0, reason);
      operations.note(slot, cell.self, 0);
    } else if (kind === FrameKind.ASK) {
      this.#replyRouter.answerRefusal(slot, reason, cell.behavior.durable === true);
      counters.counts[Count.HANDLED]++;
      this.#hooks.cycle.finish(slot, true);
    } else {
      this.#deadLetterRouter.deadLetter(slot, DeadLetterCode.REFUSED);
    }
    this.#endTurn(cell);
  }

  /** The handler gave up because its message's deadline passed or its caller aborted: no failure of the agent. */
  #expireRunning(cell: AgentCell): void {
    const { view } = this.#thread;
    const { operations } = this.#hooks;
    const slot = cell.slot;
    unstashRunning(cell);
    const waitedFor = cell.extras?.waitsFor;
    this.#endTurn(cell);
    if (waitedFor !== undefined) cell.more.waitedFor = waitedFor;
    const kind = frameKind(view.custody.words[slot + SLOT_FRAME + FRAME_TYPE]);
    if (kind === FrameKind.OPERATION) {
      operations.skip(slot, cell.self);
      return;
    }
    if (kind === FrameKind.ASK) this.#replyRouter.expire(slot);
    this.#deadLetterRouter.deadLetter(slot, DeadLetterCode.EXPIRED);
  }

  /** Consumes the message of a turn that will not complete. An asker gets the reason and what was `thrown`. */
  spend(cell: AgentCell, reason: string, thrown?: unknown): void {
    const { view, counters, plan } = this.#thread;
    const { operations } = this.#hooks;
    const slot = cell.slot;
    if (slot === 0) return;
    if (cell.behavior.snapshot !== undefined && this.#checkpoints.survivesFailure(cell.behavior))
      this.#outbox.dropDurable(cell);
    unstashRunning(cell);
    const kind = frameKind(view.custody.words[slot + SLOT_FRAME + FRAME_TYPE]);
    observeOutcome(view.registry, cell.self, false);
    if (kind === FrameKind.ASK)
      this.#replyRouter.refuse(
        slot,
        FrameFlag.FAILED,
        failureText(reason, thrown, plan.maxPayloadBytes),
      );
    if (kind === FrameKind.OPERATION) {
      operations.note(slot, cell.self, 0);
    } else {
      counters.counts[Count.HANDLED]++;
      this.#hooks.cycle.finish(slot, false);
    }
    this.#endTurn(cell);
  }

  /**
   * Cuts off an open turn as its worker's death would. An ordinary message returns to the front of the mailbox for the
   * agent's next host, and an operation stays open. At shutdown, only durable or journaled turns are cut off.
   */
  cutOff(cell: AgentCell, isMeshEnd: boolean): void {
    const { view, mailboxes } = this.#thread;
    const { operations } = this.#hooks;
    const { slot } = cell;
    if (slot === 0) return;
    const { words } = view.custody;
    const at = slot + SLOT_FRAME;
    const type = words[at + FRAME_TYPE];
    const isOperation = frameKind(type) === FrameKind.OPERATION;
    const isDurable = (frameFlags(type) & FrameFlag.DURABLE) !== 0;
    if (isMeshEnd && !(isOperation ? operations.isJournaled(slot) : isDurable)) return;
    unstashRunning(cell);
    // Keep the record of its sends, including those of the open cycle, so that the repeat does not resend them.
    this.#deduplicator.leave(cell);
    const controller = cell.extras?.controller;
    this.#endTurn(cell);
    // Keep the controller: the end of the incarnation, which follows, aborts the turn's remaining work.
    if (controller !== undefined) cell.more.controller = controller;
    if (isOperation) {
      operations.skip(slot, cell.self, true);
      return;
    }
    words[at + FRAME_TYPE] = type | (FrameFlag.REDELIVERED << 16);
    mailboxes.pushFront(cell.self, framePriority(type), slot, words[at + FRAME_LENGTH]);
  }

  #endTurn(cell: AgentCell): void {
    // What is still deferred belongs to a turn that is not rolled back, such as one that timed out.
    if (cell.extras?.sends !== undefined) this.#outbox.flush(cell.extras.sends);
    this.#deduplicator.end(cell);
    cell.slot = 0;
    const { extras } = cell;
    if (extras === undefined) return;
    if (extras.deadlineTimer) this.#thread.wheel.cancel(extras.deadlineTimer);
    cell.endWaits();
    forgetTurn(extras);
    if (extras.nextBehavior !== undefined) this.#behaviorSwap.late(cell);
  }

  #sequenceOf(slot: number): number {
    return (
      this.#thread.view.custody.doubles[((slot + SLOT_FRAME) >>> 1) + FRAME_SEQUENCE_F64] % 2 ** 32
    );
  }
}

function ignore(): void {}

function nothing(): undefined {
  return undefined;
}
