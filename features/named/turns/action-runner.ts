import type { AgentCell } from "../../../actors/cell/cell.ts";
import { Postponed } from "../../../actors/cell/commit.ts";
import type { TurnEnd } from "../../../actors/cell/turn-end.ts";
import { sectorOfName } from "../../../actors/thread/names.ts";
import { MeshError } from "../../../base/api/actor/errors.ts";
import { isRefusal, refuse } from "../../../base/api/actor/refusal.ts";
import { ready } from "../../../base/api/actor/result.ts";
import {
  actionOf,
  agentOf,
  argumentsOf,
  type Call,
  isCall,
  isWake,
} from "../../../base/api/named/call.ts";
import { kindOfName } from "../../../base/api/named/name.ts";
import { wallNowMs } from "../../../base/platform/clock.ts";
import { FrameKind } from "../../../mailbox/frame.ts";
import { SLOT_DEATHS } from "../../../mailbox/layout.ts";
import { admits, forbiddenCall } from "../access/rule.ts";
import type { Activation } from "../activation.ts";
import type { LoadPermit, LoadQueue } from "../admission/load-queue.ts";
import { storedArgumentsOf } from "../arguments/worker-arguments.ts";
import { nameTurn } from "../call-spans.ts";
import { type HeaderFields, headerOf, notFound, withoutHeader } from "../calls/call-header.ts";
import { actionFeature, NewerStateError } from "../calls/code-features.ts";
import { DESTROYED, Verb } from "../calls/protocol.ts";
import { unknownAction } from "../calls/stubs.ts";
import type { ActionFunction, KindEntry } from "../catalog.ts";
import { UNSUBSCRIBE } from "../events/notices.ts";
import type { SubscriptionActions } from "../events/subscription-actions.ts";
import { onceByKey } from "../idempotency/keyed-calls.ts";
import { onceByTicket } from "../idempotency/ticketed-calls.ts";
import type { LoadHooks } from "../loading/load-hooks.ts";
import type { Loader } from "../loading/loader.ts";
import { CommittedContext, runRead } from "../reads/read-context.ts";
import type { DeviceHost } from "../remote/device-host.ts";
import type { Run } from "../runs/run.ts";
import { checkingFetches } from "../runs/run-mistakes.ts";
import { hasUnloadedRuns } from "../runs/stored/kept-runs.ts";
import { RESUME } from "../runs/stored/records.ts";
import type { AbortedAsks } from "../runs/waiting/aborted-asks.ts";
import { afterRun, dueOf, hasOutdatedDelays, NO_SCHEDULE } from "../schedules/schedule-table.ts";
import type { Wakeups } from "../schedules/wakeups.ts";
import { isDamageError } from "../stores/damage.ts";
import { KEEP_ROWS } from "../stores/row-writes.ts";
import { fromStore } from "../stores/store-outages.ts";
import { PendingRows } from "../tables/pending-rows.ts";
import type { NamedThread } from "../thread.ts";
import { Transaction } from "../transaction.ts";
import { DESTROY, finishImport, transferAction } from "../transfer/worker-actions.ts";
import type { WriteBehind } from "../write-behind.ts";
import { ActionOutcomes, type OutcomeParts } from "./action-outcomes.ts";
import { ActionContext } from "./context.ts";
import { OperationTurns } from "./operation-turns.ts";
import { loadRuns, NO_RUN, RunTurns } from "./run-turns.ts";
import { type FindReset, stateResets } from "./state-resets.ts";
import type { TurnResult, TurnSteps } from "./turn-result.ts";
import { type AwaitUpgrade, upgradeWaits } from "./upgrade-waits.ts";

/** Maximum number of failed loads that a thread logs, because a faulty `migrate` fails for every agent. */
const LOGGED_LOADS = 10;

/** The dependencies of {@link ActionRunner}. */
export interface RunnerParts extends OutcomeParts {
  readonly abortedAsks: AbortedAsks;
  readonly loader: Loader;
  readonly loads: LoadQueue;
  readonly loadHooks: LoadHooks;
  readonly wakeups: Wakeups;
  readonly writeBehind: WriteBehind;
  readonly subscriptions: SubscriptionActions;
  /** Set only in a mesh with remote kinds. */
  readonly devices: DeviceHost | undefined;
}

/**
 * Runs the turns of named agents: loads the agent and runs one action, whose turn {@link ActionOutcomes} then ends. An
 * action's error goes to its caller, so nothing here throws to the supervisor.
 *
 * Each method returns the turn's answer or commit, or a {@link TurnEnd} if it has to wait.
 */
export class ActionRunner implements TurnSteps {
  readonly operations: OperationTurns;
  readonly #parts: RunnerParts;
  readonly #thread: NamedThread;
  readonly #findReset: FindReset;
  readonly #awaitUpgrade: AwaitUpgrade;
  readonly #outcomes: ActionOutcomes;
  readonly #runs: RunTurns;
  #failedLoads = 0;

  constructor(parts: RunnerParts) {
    this.#parts = parts;
    this.#thread = parts.thread;
    this.#findReset = stateResets(parts);
    this.operations = new OperationTurns(parts);
    this.#awaitUpgrade = upgradeWaits(parts);
    this.#outcomes = new ActionOutcomes(parts, this);
    this.#runs = new RunTurns(parts, this.#outcomes, this);
  }

  /** Handles an operation's message at its time T. The runtime calls this as the `act` handler of every named agent. */
  act(activation: Activation, message: unknown, cell: AgentCell): TurnResult {
    return (
      this.operations.actAtOnce(this, activation, message as Call, cell) ??
      this.receive(activation, message, cell)
    );
  }

  /** Handles a message. The runtime calls this as the `receive` handler of every named agent. */
  receive(activation: Activation, message: unknown, cell: AgentCell): TurnResult {
    const { kind, name } = activation;
    if (kind?.outline.remote === true && !this.#isForOther(name, message, cell))
      return this.#parts.devices?.receive(activation, message, cell) as TurnResult;
    if (!isCall(message))
      return refuse("MESH_NOT_A_CALL", `${name} takes only calls: use mesh.get`);
    if (kind === undefined || (agentOf(message) !== kind.name && agentOf(message) !== name))
      return this.#misdirected(activation, message, cell);
    activation.usedMs = this.#thread.context.nowMs;
    activation.isLeaving = false;
    if (storedArgumentsOf(message) !== undefined)
      return this.#loadArguments(activation, message, cell);
    if (activation.isLoaded) return this.#run(activation, kind, message, cell);
    if (!this.#parts.loader.loadAtOnce(activation))
      return this.#loadAndRun(activation, kind, message, cell);
    this.#parts.wakeups.arm(activation);
    return this.#run(activation, kind, message, cell);
  }

  /**
   * Loads a call's large arguments from the store, and then handles the call. A one-way call's arguments are deleted
   * here unless it becomes a dead letter, which needs them for its replay. Those of an awaited call are deleted by its
   * sender.
   */
  #loadArguments(activation: Activation, message: Call, cell: AgentCell): TurnEnd {
    const { largeArguments } = this.#parts;
    const end = this.#outcomes.after(
      cell,
      fromStore(this.#thread, cell, () => largeArguments.load(message)),
      (whole) => this.receive(activation, whole, cell),
      (error) => this.#unloadable(activation, message, cell, error),
    );
    const release = (result: unknown): void => {
      if (cell.alive && !isRefusal(result) && !(result instanceof Postponed))
        largeArguments.release(storedArgumentsOf(message) as string);
    };
    if (this.#outcomes.frameKind(cell) === FrameKind.TELL) end.onSettled(release, () => {});
    return end;
  }

  /**
   * Loads the agent, and then runs the call. This is a separate method because its closures would cost every turn an
   * allocation in {@link receive}.
   */
  #loadAndRun(activation: Activation, kind: KindEntry, message: Call, cell: AgentCell): TurnEnd {
    let permit: LoadPermit | undefined;
    const release = (): void => permit?.release();
    const load = async (): Promise<void> => {
      permit = await this.#parts.loads.enter(cell);
      try {
        await this.#parts.loader.load(activation, kind, permit);
        this.#parts.loader.unreadable.delete(kind, activation.name, cell);
      } catch (error) {
        if (error instanceof MeshError && error.code === "MESH_STATE_UNREADABLE")
          this.#parts.loader.unreadable.add(kind, activation.name, cell, error.message);
        release();
        throw error;
      }
    };
    const end = this.#outcomes.after(
      cell,
      fromStore(this.#thread, cell, () =>
        activation.isLoaded ? this.#finishLoad(activation, kind, cell) : load(),
      ),
      () =>
        this.#outcomes.afterLoad(cell, () => {
          release();
          return this.#runLoaded(activation, kind, message, cell);
        }),
      (error) => this.#unloadable(activation, message, cell, error),
    );
    // The action never begins if the incarnation ends first.
    end.onSettled(release, release);
    return end;
  }

  /** Does the next thing that a loaded agent needs before an action. */
  #finishLoad(activation: Activation, kind: KindEntry, cell: AgentCell): Promise<void> {
    if (activation.isMigrated) return this.#parts.committer.commitMigration(activation, kind, cell);
    if (activation.importStage !== undefined)
      return finishImport(this.#parts, new Transaction(activation, kind, cell));
    return hasUnloadedRuns(activation)
      ? loadRuns(this.#parts, activation)
      : this.#parts.events.load(activation);
  }

  #runLoaded(activation: Activation, kind: KindEntry, message: Call, cell: AgentCell): TurnResult {
    // Restart the turn's clock, so that the time spent loading is not learned as the agent's processing time.
    this.#thread.view.registry.currentSinceMs[activation.row] = this.#thread.context.refreshClock();
    this.#parts.wakeups.arm(activation);
    if (activation.record !== undefined) this.#outcomes.setListed(activation, !activation.isAbsent);
    return this.#run(activation, kind, message, cell);
  }

  /** Whether a message in a device's row is a call that names another agent. A device accepts any other message. */
  #isForOther(name: string, message: unknown, cell: AgentCell): boolean {
    if (!isCall(message) || this.#outcomes.frameKind(cell) === FrameKind.OPERATION) return false;
    const [wanted] = message;
    const isName = wanted.includes(":") && this.#parts.catalog.find(kindOfName(wanted));
    return Boolean(isName) && wanted !== name;
  }

  /**
   * Handles a call that is not for this row's agent, such as a replayed dead letter whose row has been reused, or whose
   * kind this node lacks.
   */
  #misdirected({ name, kind }: Activation, call: Call, cell: AgentCell): TurnResult {
    const [wanted] = call;
    if (kind === undefined && wanted === name)
      return this.#afterUpgrade(cell, kindOfName(name), () =>
        refuse("MESH_UNKNOWN_KIND", `this node has no kind for ${name}`),
      );
    if (
      kind === undefined ||
      !wanted.includes(":") ||
      this.#outcomes.frameKind(cell) !== FrameKind.TELL
    )
      return refuse(
        "MESH_WRONG_AGENT",
        `the call is for ${wanted}, but reached ${name}; call the agent by its name`,
      );
    const { coordinatorBase, sectors } = this.#thread.view.topology;
    const durable = this.#thread.journal !== undefined;
    cell.tell(coordinatorBase + sectorOfName(wanted, sectors), call, { durable });
    return undefined;
  }

  #unloadable(activation: Activation, call: Call, cell: AgentCell, error: unknown): TurnResult {
    // A `destroy` with a condition cannot judge a damaged agent.
    if (isDamageError(error) && actionOf(call) === DESTROY && !argumentsOf(call)[0])
      return this.#destroyDamaged(activation, call, cell);
    // It is unknown whether the agent exists, so unlist it. Otherwise a later `all` of its kind could create it.
    if (activation.snapshot === undefined && !activation.exists)
      this.#outcomes.setListed(activation, false);
    const fail = (): TurnResult => {
      if (++this.#failedLoads <= LOGGED_LOADS)
        this.#outcomes.log(
          activation,
          withoutHeader(call),
          error,
          "a named agent could not be loaded",
        );
      this.#outcomes.observeError(activation, actionOf(withoutHeader(call)), cell, error);
      return this.#outcomes.errorOutcome(cell, error);
    };
    const { cause } = error as Error;
    return cause instanceof NewerStateError
      ? this.#afterUpgrade(cell, cause.feature, fail, error)
      : fail();
  }

  /** Destroys an agent without loading it. */
  #destroyDamaged(activation: Activation, call: Call, cell: AgentCell): TurnResult {
    const transaction = new Transaction(activation, activation.kind as KindEntry, cell);
    transaction.isDestroying = true;
    // A damaged record does not say whether its agent has rows.
    activation.rows ??= new PendingRows(KEEP_ROWS, activation.revision);
    transaction.whenCommitted(() => {
      activation.isLoaded = true;
    });
    return this.#outcomes.apply(transaction, call, true);
  }

  /**
   * If another node has the `feature` that the call needs, the call waits for its sector to move there. Otherwise
   * continues with `fail`.
   */
  #afterUpgrade(
    cell: AgentCell,
    feature: string,
    fail: () => TurnResult,
    loadError?: unknown,
  ): TurnEnd {
    const hasCaller = this.#outcomes.frameKind(cell) !== FrameKind.TELL;
    return this.#outcomes.after(
      cell,
      this.#awaitUpgrade(cell, feature, hasCaller, loadError),
      fail,
      fail,
    );
  }

  rejectUnknown(transaction: Transaction, action: unknown, message: Call, error: Error): TurnEnd {
    const { kind, cell } = transaction;
    return this.#afterUpgrade(cell, actionFeature(kind.name, action), () =>
      this.#outcomes.fail(transaction, message, error),
    );
  }

  #run(activation: Activation, kind: KindEntry, message: Call, cell: AgentCell): TurnResult {
    const needsLoad =
      activation.rows !== undefined &&
      (this.#parts.events.needsLoad(activation) ||
        hasUnloadedRuns(activation) ||
        activation.importStage !== undefined);
    if (needsLoad || activation.isMigrated)
      return this.#loadAndRun(activation, kind, message, cell);
    if (this.#parts.abortedAsks.isNeedless(activation, cell.slot)) {
      this.#outcomes.createNothing(activation);
      // The call then expires in the mailbox.
      return new Postponed();
    }
    const transaction = new Transaction(activation, kind, cell);
    const call = withoutHeader(message);
    if (call !== message) transaction.header = headerOf(message);
    const { header } = transaction;
    if (
      !admits(this.#parts, activation, header, call) &&
      !this.#runs.precedesRule(transaction, call)
    )
      return this.#forbid(transaction, call);
    const isMissing = typeof header === "object" && header.mustExist && !activation.exists;
    if (isMissing && !this.#runs.precedesRule(transaction, call)) {
      this.#outcomes.keepAbsent(activation);
      return this.#outcomes.fail(transaction, call, notFound(activation.name));
    }
    if (kind.hasLoadHooks && !this.#parts.loadHooks.has(activation))
      return this.#runOnLoad(activation, kind, message, cell);
    const isOperation = this.#outcomes.frameKind(cell) === FrameKind.OPERATION && !isWake(call);
    if (activation.runs?.byId.size || (typeof header === "object" && header.run !== undefined)) {
      const own = isOperation ? this.operations.open(transaction, call) : call;
      const result = this.#runs.take(transaction, own);
      if (result !== NO_RUN) return result;
    }
    if (isOperation) return this.operations.run(this, transaction, call);
    if (isWake(call)) return this.#runScheduled(transaction);
    if (typeof actionOf(call) === "number") {
      const exists = activation.record !== undefined && !activation.isAbsent;
      if (!exists) this.#outcomes.setListed(activation, false);
      if (actionOf(call) === Verb.LOAD) return this.#outcomes.read(activation, cell, ready(exists));
      return this.#parts.streams.run(this, transaction, call);
    }
    if (
      actionOf(call) === UNSUBSCRIBE &&
      (activation.record === undefined || activation.isAbsent)
    ) {
      this.#outcomes.setListed(activation, false);
      return ready(0);
    }
    // A call addressed to the whole kind must not recreate a destroyed agent. Only a call by name creates one.
    if (activation.isDestroyed && agentOf(call) === kind.name)
      return this.#outcomes.read(
        activation,
        cell,
        refuse(DESTROYED, `${activation.name} does not exist`),
      );
    const earlier = this.#parts.custodyLogs.earlier(cell);
    if (earlier !== undefined) return this.#runs.rerun(transaction, call, earlier);
    const onDisk = this.#waitForOrigin(transaction, actionOf(call) as string);
    return onDisk === undefined
      ? this.runAction(transaction, call)
      : this.#runAfter(onDisk, transaction, call);
  }

  /**
   * Runs the action once `onDisk` resolves. This is a separate method because its closure would cost every turn an
   * allocation in {@link #run}.
   */
  #runAfter(onDisk: Promise<void>, transaction: Transaction, call: Call): TurnEnd {
    const run = (): TurnResult => this.runAction(transaction, call);
    return this.#outcomes.after(transaction.cell, onDisk, run, run);
  }

  /**
   * If the action may read its call's `originId`, and a crash could still change that id, returns a promise that
   * resolves when the id is safely on disk. Otherwise undefined.
   */
  #waitForOrigin(
    { activation, kind, cell, scheduled }: Transaction,
    action: string,
  ): Promise<void> | undefined {
    const origins = this.#thread.journal?.origins;
    if (origins === undefined) return undefined;
    const isUnsafe =
      scheduled === undefined
        ? origins.isUnsafe(cell.slot)
        : !this.#parts.committer.isOnDisk(activation);
    const code = isUnsafe ? kind.sources.get(action) : undefined;
    if (code === undefined || !origins.mayRead(code)) return undefined;
    return new Promise((resolve) => origins.wait(code, resolve));
  }

  /** Ends the turn of a call that `allow` has refused. A one-way call is dropped, so that no user can fill the dead letters. */
  #forbid(transaction: Transaction, call: Call): TurnResult {
    const { activation, cell, header } = transaction;
    if (!activation.exists) this.#outcomes.keepAbsent(activation);
    if (this.#outcomes.frameKind(cell) !== FrameKind.ASK) return undefined;
    const error = forbiddenCall(call);
    const { ticket } = header as HeaderFields;
    if (ticket === undefined || !activation.exists)
      return this.#outcomes.fail(transaction, call, error);
    // If a resent call has a stored result, return that: the call was allowed the first time, and may itself have
    // removed its user's access.
    const resent = onceByTicket(this.#parts, transaction, ticket, false, () => {
      throw error;
    });
    return this.runStep(transaction, call, () =>
      resent(new ActionContext(this.#parts, transaction)),
    );
  }

  #runOnLoad(activation: Activation, kind: KindEntry, message: Call, cell: AgentCell): TurnEnd {
    return this.#outcomes.after(
      cell,
      this.#parts.loadHooks.load(activation, kind, cell),
      () => this.#outcomes.afterLoad(cell, () => this.#run(activation, kind, message, cell)),
      (error) => this.#unloadable(activation, message, cell, error),
    );
  }

  runAgain(transaction: Transaction, call: Call, message: Call): TurnResult {
    const { view, plan } = this.#thread;
    const { cell } = transaction;
    // Fail a call that keeps killing its worker. Otherwise it would stay due, and kill workers forever.
    if (view.custody.words[cell.slot + SLOT_DEATHS] >= Math.max(1, plan.maxDeliveries - 1))
      return this.#outcomes.fail(transaction, message, new Error("its worker died while it ran"));
    if (!isWake(message)) return this.runAction(transaction, call, message);
    return this.#thread.spans.rootTurn(cell, () =>
      this.runAction(transaction, call, message),
    ) as TurnResult;
  }

  runStep(transaction: Transaction, call: Call, step: () => unknown): TurnResult {
    const { activation, kind, cell } = transaction;
    const action = actionOf(call);
    if (typeof action === "string") transaction.action = action;
    const isOperation = this.#outcomes.frameKind(cell) === FrameKind.OPERATION;
    if (isOperation)
      activation.isPrepared = !this.#thread.sectorCoordinator.turns.isActing(
        cell.slot,
        activation.row,
      );
    // Count a `prepare` and its `act` as one call.
    if (!isOperation || !activation.isPrepared) this.#observe(transaction);
    let result: unknown;
    try {
      if (activation.record === undefined) this.#create(activation, kind);
      result = step();
    } catch (error) {
      return this.#outcomes.fail(transaction, call, error);
    }
    return this.#outcomes.finish(transaction, call, result);
  }

  reject(transaction: Transaction, call: Call, error: unknown): TurnResult {
    return this.#outcomes.fail(transaction, call, error);
  }

  /** Runs the earliest scheduled call if it is due. It leaves the schedule in the same commit as its effects. */
  #runScheduled(transaction: Transaction): TurnResult {
    const { activation } = transaction;
    const { ports } = this.#thread;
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
      return this.#outcomes.commitAction(
        transaction,
        [activation.name, schedule.calls[0].action],
        undefined,
      );
    }
    const [call] = schedule.calls;
    const { action, args, failures, dueMs, createdMs = 0 } = call;
    // Nothing records that a scheduled call has begun, so any call that was due before this thread took over the agent
    // may already have begun elsewhere.
    const mayRepeat = failures > 0 || Math.max(dueMs, createdMs) < wakeups.takenOverMs;
    activation.scheduledRun = transaction;
    transaction.scheduled = { call, mayRepeat };
    transaction.schedule = afterRun(schedule, nowMs);
    const decoded = this.#parts.codec.decode(args) as unknown[];
    const run = (): TurnResult =>
      this.runAgain(transaction, [activation.name, action, ...decoded], wake);
    const onDisk = this.#waitForOrigin(transaction, action);
    return onDisk === undefined ? run() : this.#outcomes.after(transaction.cell, onDisk, run, run);
  }

  /**
   * Runs the action of `call`. `message` is what the turn received: `call` itself, or the wake message for a scheduled
   * call.
   */
  runAction(transaction: Transaction, call: Call, message: Call = call): TurnResult {
    const interrupts = transaction.kind.interrupts?.has(actionOf(call) as string);
    return interrupts && transaction.run === undefined
      ? this.#interruptAndRun(transaction, call, message)
      : this.#callAction(transaction, call, message);
  }

  /**
   * Runs an interrupting action. This is a separate method because its closure would cost every turn an allocation in
   * {@link runAction}.
   */
  #interruptAndRun(transaction: Transaction, call: Call, message: Call): TurnResult {
    const run = (): TurnResult => this.#callAction(transaction, call, message);
    return this.#runs.interruptInTurn(transaction, call, run);
  }

  #callAction(transaction: Transaction, call: Call, message: Call): TurnResult {
    const { activation, kind } = transaction;
    let result: unknown;
    try {
      let action =
        kind.actions.get(actionOf(call) as string) ?? this.#builtIn(transaction, actionOf(call));
      if (action === undefined) {
        if (kind.signals?.has(actionOf(call) as string)) return this.#takeSignal(transaction, call);
        const error = unknownAction(kind.outline, actionOf(call));
        return this.rejectUnknown(transaction, actionOf(call), message, error);
      }
      if (transaction.run !== undefined) action = checkingFetches(transaction.run as Run, action);
      action = this.#parts.abortedAsks.guard(transaction, action);
      if (kind.reads?.has(actionOf(call) as string)) action = this.#readOnly(transaction, action);
      else if (typeof transaction.header === "object")
        action = this.#once(transaction, transaction.header, action);
      transaction.action = actionOf(call) as string;
      this.#observe(transaction);
      if (activation.record === undefined) this.#create(activation, kind);
      const ctx = new ActionContext(this.#parts, transaction);
      if (call.length === 2) result = action(ctx);
      else if (call.length === 3) result = action(ctx, call[2]);
      else if (call.length === 4) result = action(ctx, call[2], call[3]);
      else result = action(ctx, ...argumentsOf(call));
    } catch (error) {
      return this.#outcomes.fail(transaction, message, error);
    }
    return this.#outcomes.finish(transaction, message, result);
  }

  #takeSignal(transaction: Transaction, call: Call): TurnResult {
    const { activation, scheduled, run } = transaction;
    if ((scheduled ?? run) !== undefined) {
      const text = `${actionOf(call)} of ${activation.name} was an action when this call was stored, and is now a signal; keep the action, and give the signal another name`;
      throw new MeshError("MESH_UNKNOWN_ACTION", text);
    }
    if (!activation.exists) this.#outcomes.keepAbsent(activation);
    return this.#runs.signalInTurn(transaction, call);
  }

  /** Counts the call, and names its span. */
  #observe(transaction: Transaction): void {
    transaction.count();
    transaction.activation.latestAction = transaction.action;
    const span = this.#thread.spans.ofTurn(transaction.cell);
    if (span !== undefined) nameTurn(span, transaction.activation.name, transaction.action);
  }

  #builtIn(transaction: Transaction, name: unknown): ActionFunction | undefined {
    // A RESUME gets here only if no run is open, as after the undo of a reset. It then does nothing, and leaves the
    // schedule.
    if (name === RESUME) return () => {};
    return (
      this.#findReset(name, transaction) ??
      this.#parts.subscriptions.find(name, transaction) ??
      transferAction(this.#parts, name, transaction)
    );
  }

  #readOnly({ activation, header }: Transaction, read: ActionFunction): ActionFunction {
    return (_, ...args) =>
      runRead(read, new CommittedContext(this.#parts, activation, header), args);
  }

  /** Makes an action take effect once, if its call may be repeated. */
  #once(transaction: Transaction, header: HeaderFields, action: ActionFunction): ActionFunction {
    const { idempotencyKey, ticket } = header;
    if (idempotencyKey !== undefined) return onceByKey(this.#parts, transaction, header, action);
    const isOneWay =
      (transaction.run as Run | undefined)?.stored?.record.isOneWay ??
      this.#outcomes.frameKind(transaction.cell) === FrameKind.TELL;
    return ticket === undefined
      ? action
      : onceByTicket(this.#parts, transaction, ticket, isOneWay, action);
  }

  #create(activation: Activation, kind: KindEntry): void {
    this.#parts.loader.create(activation, kind);
    this.#outcomes.setListed(activation, true);
  }
}
