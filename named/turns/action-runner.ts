import { isThenable } from "../../actors/awaiting-turns.ts";
import type { AgentCell } from "../../actors/cell.ts";
import { TurnEnd } from "../../actors/turn-end.ts";
import { describeError, summaryOf } from "../../api/actor/error-details.ts";
import { PayloadTooLargeError } from "../../api/actor/errors.ts";
import { isRefusal, refuse } from "../../api/actor/refusal.ts";
import { ready } from "../../api/actor/result.ts";
import { FRAME_TYPE, FrameKind, frameKind } from "../../mailbox/frame.ts";
import { SLOT_DEATHS, SLOT_FRAME } from "../../mailbox/layout.ts";
import { wallNowMs } from "../../platform/clock.ts";
import type { NameTable } from "../../thread/name-table.ts";
import { hashOf, kindOfName, sectorOfHash } from "../../thread/names.ts";
import type { Activation } from "../activation.ts";
import { nameTurn } from "../call-spans.ts";
import {
  type CallHeader,
  type HeaderFields,
  notFound,
  withoutHeader,
} from "../calls/call-header.ts";
import { type Call, errorReply, isCall, resultReply } from "../calls/calls.ts";
import { actionFeature, NewerStateError } from "../calls/code-features.ts";
import { DESTROYED, Verb } from "../calls/protocol.ts";
import { unknownAction } from "../calls/stubs.ts";
import type { ActionFunction, KindEntry } from "../catalog.ts";
import { UNSUBSCRIBE } from "../events/notices.ts";
import { SubscriptionActions } from "../events/subscription-actions.ts";
import { onceByKey } from "../idempotency/keyed-calls.ts";
import { onceByTicket } from "../idempotency/ticketed-calls.ts";
import type { LoadHooks } from "../loading/load-hooks.ts";
import type { Loader } from "../loading/loader.ts";
import type { ConcurrentReads } from "../reads/concurrent-reads.ts";
import { CommittedContext, runRead } from "../reads/read-context.ts";
import type { DeviceHost } from "../remote/device-host.ts";
import {
  afterRun,
  dueOf,
  hasOutdatedDelays,
  hasRetries,
  isPeriodic,
  NO_SCHEDULE,
  withRetry,
} from "../schedules/schedule-table.ts";
import { deadLetterScheduled, fitsDeadLetter } from "../schedules/scheduled-letters.ts";
import type { Wakeups } from "../schedules/wakeups.ts";
import { stepsOf } from "../steps/call-steps.ts";
import { fromStore } from "../stores/store-outages.ts";
import type { NamedThread } from "../thread.ts";
import { type Steps, Transaction } from "../transaction.ts";
import { ActionDeadline } from "./action-deadline.ts";
import { CommitQueue } from "./commit-queue.ts";
import { type Committer, PendingCommit } from "./committer.ts";
import { ActionContext, type ContextParts } from "./context.ts";
import { OperationTurns } from "./operation-turns.ts";
import { StateResets } from "./state-resets.ts";
import type { StreamHost } from "./stream-host.ts";
import { UpgradeWaits } from "./upgrade-waits.ts";

/** Failed loads that a thread logs. A wrong `migrate` fails for every agent. */
const LOGGED_LOADS = 10;

/** The dependencies of {@link ActionRunner}. */
export interface RunnerParts extends ContextParts {
  readonly loader: Loader;
  readonly loadHooks: LoadHooks;
  readonly reads: ConcurrentReads;
  readonly committer: Committer;
  readonly wakeups: Wakeups;
  readonly streams: StreamHost;
  readonly table: NameTable;
  /** Only in a mesh with remote kinds. */
  readonly devices: DeviceHost | undefined;
  /** Only in a test. */
  readonly inspectState: StateInspector | undefined;
}

/** Looks at the live state after an action, and returns the text of an incident if something is wrong with it. */
export type StateInspector = (name: string, kind: string, state: unknown) => string | undefined;

/**
 * Runs the turns of named agents: loads the agent, runs one action as a transaction, and commits or rolls back. An
 * error of the action is the caller's, so nothing here throws to the supervisor.
 *
 * Each step returns the turn's answer or commit, or a {@link TurnEnd} if it has to wait.
 */
export class ActionRunner implements Steps {
  readonly #parts: RunnerParts;
  readonly #thread: NamedThread;
  readonly #resets: StateResets;
  readonly #subscriptions: SubscriptionActions;
  readonly #operations: OperationTurns;
  readonly #upgrades: UpgradeWaits;
  readonly #commits: CommitQueue;
  #failedLoads = 0;

  constructor(parts: RunnerParts) {
    this.#parts = parts;
    this.#thread = parts.thread;
    this.#resets = new StateResets(parts.codec);
    this.#subscriptions = new SubscriptionActions(parts, parts.events);
    this.#operations = new OperationTurns(parts);
    this.#upgrades = new UpgradeWaits(parts.thread, parts.callMain);
    this.#commits = new CommitQueue(parts.thread);
  }

  /** The `receive` and `act` of named rows. */
  receive(activation: Activation, message: unknown, cell: AgentCell): unknown {
    const { kind, name } = activation;
    if (kind?.outline.remote === true && !this.#isForOther(name, message, cell))
      return this.#parts.devices?.receive(activation, message, cell);
    if (!isCall(message))
      return refuse("MESH_NOT_A_CALL", `${name} takes only calls: use mesh.get`);
    if (kind === undefined || (message[0] !== kind.name && message[0] !== name))
      return this.#misdirected(activation, message, cell);
    activation.usedMs = this.#thread.context.nowMs;
    activation.isLeaving = false;
    if (activation.isLoaded) return this.#run(activation, kind, message, cell);
    if (!this.#parts.loader.loadNew(activation))
      return this.#loadAndRun(activation, kind, message, cell);
    this.#parts.wakeups.arm(activation);
    return this.#run(activation, kind, message, cell);
  }

  /** Apart from {@link receive}, where its closures would cost every turn an allocation. */
  #loadAndRun(activation: Activation, kind: KindEntry, message: Call, cell: AgentCell): TurnEnd {
    return this.#after(
      cell,
      fromStore(this.#thread, cell, () =>
        activation.isLoaded
          ? this.#parts.events.load(activation)
          : this.#parts.loader.load(activation, kind),
      ),
      () => {
        // The store's time is not the agent's, and must not be learned as its processing time.
        this.#thread.view.registry.currentSinceMs[activation.row] =
          this.#thread.context.refreshClock();
        this.#parts.wakeups.arm(activation);
        if (activation.record !== undefined) this.#setListed(activation, true);
        return this.#run(activation, kind, message, cell);
      },
      (error) => this.#unloadable(activation, message, cell, error),
    );
  }

  /** A joined agent takes any message, except a call that names another agent. */
  #isForOther(name: string, message: unknown, cell: AgentCell): boolean {
    if (!isCall(message) || this.#frameKind(cell) === FrameKind.OPERATION) return false;
    const [wanted] = message;
    const isName = wanted.includes(":") && this.#parts.catalog.find(kindOfName(wanted));
    return Boolean(isName) && wanted !== name;
  }

  /** A call that was sent to a row, such as a replayed dead letter, may find another agent there. */
  #misdirected({ name, kind }: Activation, call: Call, cell: AgentCell): unknown {
    const [wanted] = call;
    if (kind === undefined && wanted === name)
      return this.#afterUpgrade(cell, kindOfName(name), () =>
        refuse("MESH_UNKNOWN_KIND", `this node has no kind for ${name}`),
      );
    if (kind === undefined || !wanted.includes(":") || this.#frameKind(cell) !== FrameKind.TELL)
      return refuse("MESH_WRONG_AGENT", `the call is for ${wanted}, and its row has ${name}`);
    const { coordinatorBase, sectors } = this.#thread.view.topology;
    const durable = this.#thread.journal !== undefined;
    cell.tell(coordinatorBase + sectorOfHash(hashOf(wanted), sectors), call, { durable });
    return undefined;
  }

  #unloadable(activation: Activation, call: Call, cell: AgentCell, error: unknown): unknown {
    // The store has not said whether it exists, and a later call to all of its kind must not create it.
    if (activation.snapshot === undefined) this.#setListed(activation, false);
    if (++this.#failedLoads <= LOGGED_LOADS)
      this.#log(activation, withoutHeader(call), error, "a named agent could not be loaded");
    this.#observeError(activation, withoutHeader(call)[1], cell, error);
    const fail = (): unknown => this.#errorOutcome(cell, error);
    const { cause } = error as Error;
    return cause instanceof NewerStateError
      ? this.#afterUpgrade(cell, cause.feature, fail)
      : fail();
  }

  /** Continues with `fail`, unless another node can run the call. A call without a caller then waits to move there. */
  #afterUpgrade(cell: AgentCell, feature: string, fail: () => unknown): TurnEnd {
    const mayWait = this.#frameKind(cell) === FrameKind.TELL;
    return this.#after(cell, this.#upgrades.wait(cell, feature, mayWait), fail, fail);
  }

  #unknownAction(transaction: Transaction, action: unknown, message: Call): TurnEnd {
    const { kind, cell } = transaction;
    return this.#afterUpgrade(cell, actionFeature(kind.name, action), () =>
      this.#fail(transaction, message, unknownAction(kind.outline, action)),
    );
  }

  #run(activation: Activation, kind: KindEntry, message: Call, cell: AgentCell): unknown {
    if (activation.rows !== undefined && this.#parts.events.needsLoad(activation))
      return this.#loadAndRun(activation, kind, message, cell);
    const transaction = new Transaction(activation, kind, cell);
    const call = withoutHeader(message);
    if (call !== message) transaction.header = message[2] as CallHeader;
    if (
      typeof transaction.header === "object" &&
      transaction.header.mustExist &&
      !activation.exists
    ) {
      this.#setListed(activation, false);
      activation.setRecord(undefined);
      return this.#fail(transaction, call, notFound(activation.name));
    }
    if (kind.hasLoadHooks && !this.#parts.loadHooks.has(activation))
      return this.#runOnLoad(activation, kind, message, cell);
    if (this.#frameKind(cell) === FrameKind.OPERATION && call.length > 1)
      return this.#operations.run(this, transaction, call);
    if (call.length === 1) return this.#runScheduled(transaction);
    if (typeof call[1] === "number") {
      const exists = activation.record !== undefined;
      if (!exists) this.#setListed(activation, false);
      if (call[1] === Verb.LOAD) return this.#read(activation, cell, ready(exists));
      return this.#parts.streams.run(this, transaction, call);
    }
    if (activation.record === undefined && call[1] === UNSUBSCRIBE) {
      this.#setListed(activation, false);
      return ready(0);
    }
    // Only a call by name creates an agent.
    if (activation.isDestroyed && call[0] === kind.name)
      return this.#read(activation, cell, refuse(DESTROYED, `${activation.name} does not exist`));
    return this.#runAction(transaction, call, call);
  }

  #runOnLoad(activation: Activation, kind: KindEntry, message: Call, cell: AgentCell): TurnEnd {
    return this.#after(
      cell,
      this.#parts.loadHooks.load(activation, kind, cell),
      () => this.#run(activation, kind, message, cell),
      (error) => this.#unloadable(activation, message, cell, error),
    );
  }

  /** Ends a turn that has changed nothing. */
  #read(activation: Activation, cell: AgentCell, answer: unknown): unknown {
    const isAsked = this.#frameKind(cell) === FrameKind.ASK;
    return isAsked ? this.#parts.committer.read(activation, answer) : answer;
  }

  runAction(transaction: Transaction, call: Call): unknown {
    return this.#runAction(transaction, call, call);
  }

  runStep(transaction: Transaction, call: Call, step: () => unknown): unknown {
    const { activation, kind, cell } = transaction;
    if (typeof call[1] === "string") transaction.action = call[1];
    const isOperation = this.#frameKind(cell) === FrameKind.OPERATION;
    if (isOperation)
      activation.isPrepared = !this.#thread.sectorCoordinator.isActing(cell.slot, activation.row);
    // A `prepare` and its `act` are one call.
    if (!isOperation || !activation.isPrepared) this.#observe(transaction);
    let result: unknown;
    try {
      if (activation.record === undefined) this.#create(activation, kind);
      result = step();
    } catch (error) {
      return this.#fail(transaction, call, error);
    }
    return this.#finish(transaction, call, result);
  }

  reject(transaction: Transaction, call: Call, error: unknown): unknown {
    return this.#fail(transaction, call, error);
  }

  /** Runs the earliest scheduled call if it is due. It leaves the schedule in the same commit as its effects. */
  #runScheduled(transaction: Transaction): unknown {
    const { activation, cell } = transaction;
    const { view, ports, plan } = this.#thread;
    const { wakeups } = this.#parts;
    const wake: Call = [activation.name];
    activation.wokenMs = 0;
    const schedule = activation.record === undefined ? NO_SCHEDULE : transaction.schedule;
    const nowMs = wallNowMs(ports.clock);
    if (dueOf(schedule) > nowMs) {
      if (schedule.clock === undefined || !hasOutdatedDelays(activation.schedule, schedule.clock)) {
        wakeups.arm(activation);
        return undefined;
      }
      transaction.schedule = schedule;
      return this.#commit(transaction, [activation.name, schedule.calls[0].action], undefined);
    }
    const [call] = schedule.calls;
    const { action, args, failures, dueMs, createdMs = 0 } = call;
    // Nothing records that a call has begun, so any that was due before this thread had the agent may have.
    const mayRepeat = failures > 0 || Math.max(dueMs, createdMs) < wakeups.takenOverMs;
    activation.scheduledRun = transaction;
    transaction.scheduled = { call, mayRepeat };
    // Otherwise a call that kills its worker would stay due, and do so without end.
    if (view.custody.words[cell.slot + SLOT_DEATHS] >= Math.max(1, plan.maxDeliveries - 1))
      return this.#fail(transaction, wake, new Error("its worker died while it ran"));
    transaction.schedule = afterRun(schedule, nowMs);
    const decoded = this.#parts.codec.decode(args) as unknown[];
    return this.#thread.spans.rootTurn(cell, () =>
      this.#runAction(transaction, [activation.name, action, ...decoded], wake),
    );
  }

  /** `message` is what the turn received: `call`, or the wake that made it run. */
  #runAction(transaction: Transaction, call: Call, message: Call): unknown {
    const { activation, kind } = transaction;
    let result: unknown;
    try {
      let action = kind.actions.get(call[1] as string) ?? this.#builtIn(transaction, call[1]);
      if (action === undefined) return this.#unknownAction(transaction, call[1], message);
      if (kind.reads?.has(call[1] as string)) action = this.#readOnly(transaction, action);
      else if (typeof transaction.header === "object")
        action = this.#once(transaction, transaction.header, action);
      transaction.action = call[1] as string;
      this.#observe(transaction);
      if (activation.record === undefined) this.#create(activation, kind);
      const ctx = new ActionContext(this.#parts, transaction);
      if (call.length === 2) result = action(ctx);
      else if (call.length === 3) result = action(ctx, call[2]);
      else if (call.length === 4) result = action(ctx, call[2], call[3]);
      else result = action(ctx, ...call.slice(2));
    } catch (error) {
      return this.#fail(transaction, message, error);
    }
    return this.#finish(transaction, message, result);
  }

  /** Counts the call, and names its span. */
  #observe(transaction: Transaction): void {
    transaction.count();
    const span = this.#thread.spans.ofTurn(transaction.cell);
    if (span !== undefined) nameTurn(span, transaction.activation.name, transaction.action);
  }

  #observeError({ kind }: Activation, action: unknown, cell: AgentCell, error: unknown): void {
    const counters = kind?.counters.get(action as string);
    if (counters !== undefined) counters.errors++;
    this.#thread.spans.failTurn(cell, error);
  }

  #builtIn(transaction: Transaction, name: unknown): ActionFunction | undefined {
    return this.#resets.find(name, transaction) ?? this.#subscriptions.find(name, transaction);
  }

  #readOnly({ activation, header }: Transaction, read: ActionFunction): ActionFunction {
    return (_, ...args) =>
      runRead(read, new CommittedContext(this.#parts, activation, header), args);
  }

  /** Makes an action take effect once, if its call may be repeated. */
  #once(
    transaction: Transaction,
    { idempotencyKey, ticket }: HeaderFields,
    action: ActionFunction,
  ): ActionFunction {
    if (idempotencyKey !== undefined)
      return onceByKey(this.#parts, transaction, idempotencyKey, async (ctx, ...args) => {
        // The keys of its calls to other agents depend on how often it has failed.
        if (transaction.activation.mayHaveSteps)
          await stepsOf(this.#parts, transaction, ctx).log.load();
        return action(ctx, ...args);
      });
    const isOneWay = this.#frameKind(transaction.cell) === FrameKind.TELL;
    return ticket === undefined
      ? action
      : onceByTicket(this.#parts, transaction, ticket, isOneWay, action);
  }

  #create(activation: Activation, kind: KindEntry): void {
    this.#parts.loader.create(activation, kind);
    this.#setListed(activation, true);
  }

  /** An agent that has a row but does not exist must not be selected with its kind. */
  #setListed({ row, name, kind }: Activation, isListed: boolean): void {
    const { table } = this.#parts;
    const index = isListed && kind !== undefined ? kind.index : -1;
    if (table.kindOf(row) !== index) table.bind(row, name, index);
  }

  #finish(transaction: Transaction, message: Call, result: unknown): unknown {
    return isThenable(result)
      ? this.#await(transaction, message, result)
      : this.#commit(transaction, message, result);
  }

  #await(transaction: Transaction, message: Call, result: PromiseLike<unknown>): TurnEnd {
    const { cell } = transaction;
    const end = new TurnEnd();
    const onValue = (value: unknown): void => {
      if (deadline.end()) this.#resume(cell, end, () => this.#commit(transaction, message, value));
    };
    const onError = (error: unknown): void => {
      if (deadline.end()) this.#resume(cell, end, () => this.#fail(transaction, message, error));
    };
    const hasCaller = this.#frameKind(cell) === FrameKind.ASK || Number.isFinite(cell.deadlineMs);
    const leastMs = hasCaller ? cell.deadlineMs : 0;
    const deadline = new ActionDeadline(this.#thread, transaction, leastMs, onError);
    Promise.resolve(result).then(onValue, onError);
    transaction.activation.awaiting = transaction;
    if (transaction.kind.reads !== undefined) this.#parts.reads.release(transaction.activation);
    return end;
  }

  #commit(transaction: Transaction, message: Call, result: unknown): unknown {
    const { activation } = transaction;
    transaction.close();
    activation.usedMs = this.#thread.context.nowMs;
    try {
      if (isRefusal(result)) throw result;
      transaction.answer = this.#resultOutcome(transaction, result);
      transaction.steps?.end(transaction, "committed");
      const commit = this.#parts.committer.commit(transaction);
      const pending = commit instanceof PendingCommit ? commit : undefined;
      if (activation.record === undefined) this.#setListed(activation, false);
      else if (transaction.hasState && !transaction.isDestroying)
        this.#detachState(transaction, pending?.record);
      return pending === undefined ? commit : this.#commitLater(pending, message);
    } catch (error) {
      return this.#fail(transaction, message, error);
    }
  }

  /** A generator or a prepared `act` continues with its references to the state. Any other action has lost them. */
  #detachState({ activation, kind }: Transaction, next: Buffer | undefined): void {
    const { streams, inspectState } = this.#parts;
    const { sectorCoordinator, supervisor } = this.#thread;
    const problem = inspectState?.(activation.name, kind.name, activation.state);
    if (problem !== undefined) supervisor.found(activation.row, problem, "watch", undefined, false);
    activation.isPrepared &&= sectorCoordinator.isAddressed(activation.row);
    if (!activation.isPrepared && !streams.usesState(activation)) activation.detachState(next);
  }

  #commitLater(pending: PendingCommit, message: Call): TurnEnd {
    const { transaction } = pending;
    const { cell } = transaction;
    const { committer } = this.#parts;
    const end = new TurnEnd();
    const fail = (error: unknown): void =>
      end.settleWith(() => cell.alive && this.#fail(transaction, message, error));
    const attempt = (saved: PendingCommit): boolean => {
      const next = cell.alive ? committer.retry(saved) : undefined;
      const fault = this.#thread.journal?.fault;
      if (!(next instanceof PendingCommit)) end.settleWith(() => next);
      else if (next !== saved) save(next);
      else if (fault !== undefined && this.#frameKind(cell) !== FrameKind.TELL) fail(fault);
      else return false;
      return true;
    };
    const save = (next: PendingCommit): void => {
      fromStore(this.#thread, cell, () => committer.saveBody(next))
        .then(() => this.#commits.add(() => attempt(next)))
        .catch(fail);
    };
    save(pending);
    return end;
  }

  /** Rolls back, and gives the error to the caller, the dead letters or the schedule. */
  #fail(transaction: Transaction, message: Call, error: unknown): unknown {
    const { activation, cell, hasState } = transaction;
    transaction.close();
    activation.usedMs = this.#thread.context.nowMs;
    this.#observeError(activation, transaction.action, cell, error);
    if (hasState) this.#parts.streams.rollBack(transaction);
    const { fallback, kind } = transaction;
    if (fallback !== undefined) {
      this.#log(activation, message, error, "a hook failed, and was rolled back");
      return this.runAction(new Transaction(activation, kind, cell), fallback);
    }
    if (message.length > 1) {
      if (this.#frameKind(cell) === FrameKind.TELL)
        this.#log(activation, message, error, "a one-way call failed, and is a dead letter");
      const answer = this.#errorOutcome(cell, error);
      return this.#endSteps(transaction, message, answer) ?? this.#read(activation, cell, answer);
    }
    return this.#failScheduled(transaction, error);
  }

  /** Commits the deletion of a failed call's steps with its answer. Undefined if there is nothing to commit. */
  #endSteps(
    { activation, kind, cell, steps }: Transaction,
    message: Call,
    answer: unknown,
  ): unknown {
    if (steps === undefined) return undefined;
    const next = new Transaction(activation, kind, cell);
    next.answer = answer;
    try {
      steps.end(next, "failed");
      const commit = next.rowWrites && this.#parts.committer.commit(next);
      return commit instanceof PendingCommit ? this.#commitLater(commit, message) : commit;
    } catch {
      // The caller needs the action's error. The steps expire.
      return undefined;
    }
  }

  /** Commits what becomes of a scheduled call that has failed: its next period, a retry, or a dead letter. */
  #failScheduled(
    { activation, kind, cell, scheduled, steps }: Transaction,
    error: unknown,
  ): unknown {
    const { call } = scheduled as NonNullable<typeof scheduled>;
    const next = new Transaction(activation, kind, cell);
    const { calls, ...table } = next.schedule;
    // A step of the wall clock during the action may have changed the order.
    const schedule = { ...table, calls: [call, ...calls.filter(({ id }) => id !== call.id)] };
    const nowMs = wallNowMs(this.#thread.ports.clock);
    const args = this.#parts.codec.decode(call.args) as unknown[];
    const letter: Call = [activation.name, call.action, ...args];
    const isRetried =
      !isPeriodic(call) && (hasRetries(call) || !fitsDeadLetter(this.#thread, letter));
    const isDead = !isPeriodic(call) && !isRetried;
    const fate = isDead ? "is a dead letter" : "will run again";
    this.#log(activation, letter, error, `a scheduled call failed, and ${fate}`);
    next.schedule = isRetried ? withRetry(schedule, nowMs) : afterRun(schedule, nowMs);
    if (isDead) next.onCommit = () => deadLetterScheduled(this.#thread, activation.row, letter);
    steps?.end(next, isRetried ? "retried" : "failed");
    // Not as a wake: if this commit fails too, the call stays due.
    return this.#commit(next, letter, undefined);
  }

  /** Throws if the caller could not be sent the result, which must be known before the commit. */
  #resultOutcome({ cell, events }: Transaction, result: unknown): unknown {
    const kind = this.#frameKind(cell);
    const position = kind === FrameKind.ASK ? events?.events.at(-1)?.position : undefined;
    if (position === undefined) {
      if (result === undefined || kind === FrameKind.TELL) return undefined;
      if (typeof result === "number" || typeof result === "boolean") return ready(result);
    }
    const { codec, plan } = this.#thread;
    const reply = kind === FrameKind.ASK ? resultReply(result, position) : result;
    const bytes = codec.encode(reply, "answer");
    if (bytes > plan.maxPayloadBytes) throw new PayloadTooLargeError(bytes, plan.maxPayloadBytes);
    return ready(reply);
  }

  #errorOutcome(cell: AgentCell, error: unknown): unknown {
    if (this.#frameKind(cell) === FrameKind.ASK)
      return ready(errorReply(error, this.#thread.plan.maxPayloadBytes));
    const { code, name, message } = describeError(error);
    return refuse(String(code || name || "Error").slice(0, 100), message);
  }

  /** Continues the turn when `promise` settles. */
  #after(
    cell: AgentCell,
    promise: PromiseLike<unknown>,
    onValue: (value: unknown) => unknown,
    onError: (error: unknown) => unknown,
  ): TurnEnd {
    const end = new TurnEnd();
    Promise.resolve(promise).then(
      (value) => this.#resume(cell, end, () => onValue(value)),
      (error) => this.#resume(cell, end, () => onError(error)),
    );
    return end;
  }

  /** Runs the next step of a turn that has waited, unless the incarnation has ended. */
  #resume(cell: AgentCell, end: TurnEnd, step: () => unknown): void {
    this.#thread.freezeBarrier.whenRunning(() =>
      end.settleWith(cell.alive ? step : () => undefined),
    );
  }

  #frameKind({ slot }: AgentCell): number {
    return frameKind(this.#thread.view.custody.words[slot + SLOT_FRAME + FRAME_TYPE]);
  }

  #log({ name }: Activation, [, action]: Call, error: unknown, text: string): void {
    const details = describeError(error);
    const fields = { actor: name, action, error: summaryOf(details), stack: details.stack };
    this.#thread.ports.log.warn(fields, text);
  }
}
