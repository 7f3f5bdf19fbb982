import type { AgentCell } from "../../../actors/cell/cell.ts";
import { Commit } from "../../../actors/cell/commit.ts";
import { DeferredEnd, TurnEnd } from "../../../actors/cell/turn-end.ts";
import { BLANK } from "../../../actors/thread/hidden-classes.ts";
import { refuse } from "../../../base/api/actor/refusal.ts";
import { actionOf, agentOf, type Call } from "../../../base/api/named/call.ts";
import { isThenable } from "../../../base/platform/promises.ts";
import { OperationFlag } from "../../../mailbox/operation-frame.ts";
import type { SectorOperation } from "../../../operations/sector/sector-operation.ts";
import { admits } from "../access/rule.ts";
import type { Activation } from "../activation.ts";
import { fieldsOf } from "../calls/call-header.ts";
import { DESTROYED, UNLOADED } from "../calls/protocol.ts";
import { type SharedCall, sharedCall } from "../calls/shared-call.ts";
import type { KindEntry } from "../catalog.ts";
import { onceByKey } from "../idempotency/keyed-calls.ts";
import { hasUnloadedRuns } from "../runs/stored/kept-runs.ts";
import { Transaction } from "../transaction.ts";
import { ActionContext, type ContextParts } from "./context.ts";
import type { TurnResult, TurnSteps } from "./turn-result.ts";

/** Maximum size of a record whose state is decoded ahead of T without a turn of its agent, bytes. */
const SMALL_RECORD_BYTES = 1024;
/**
 * The flags of an operation that may send one agent's message to another agent instead, which named agents do not
 * support.
 */
const STANDS_IN = OperationFlag.HEDGE | OperationFlag.LOOKS;

/**
 * Runs a named agent's turns of an operation. An agent that waits for T gets two turns. The first loads the agent and
 * runs `prepare`, and changes nothing; it is skipped if neither is needed. The second, at T, is the action's
 * transaction, which commits after the actions of the other agents have run.
 */
export class OperationTurns {
  readonly #parts: ContextParts;
  #latest: SharedCall | undefined;

  constructor(parts: ContextParts) {
    this.#parts = parts;
  }

  /**
   * Prepares an agent for an action without a `prepare`, without giving it a turn. Returns false if a turn is needed,
   * to load the agent or to refuse the call.
   */
  prepareAtOnce(part: SectorOperation, activation: Activation): boolean {
    if ((activation.record?.length ?? 0) > SMALL_RECORD_BYTES) return false;
    let payload: Call;
    try {
      payload = this.#parts.thread.sectorCoordinator.parts.payloadOf(part) as Call;
    } catch {
      // The payload cannot be read. Leave it to the agent's turn to report that.
      return false;
    }
    if (!this.#admit(part, activation, this.#shared(payload))) return false;
    decodeState(activation);
    return true;
  }

  /**
   * Whether the fast path applies: the agent is loaded, the action has no `prepare`, and nothing calls for a refusal.
   * If so, marks the agent as used.
   */
  #admit(part: SectorOperation, activation: Activation, shared: SharedCall): boolean {
    const { kind } = activation;
    if (!activation.isLoaded || activation.isMigrated || activation.record === undefined)
      return false;
    if (kind === undefined || agentOf(shared.call) !== kind.name || kind.phases.has(shared.action))
      return false;
    if (part.has(STANDS_IN) || isNewerThanList(activation, shared, part)) return false;
    if (shared.hasStoredArguments) return false;
    activation.usedMs = this.#parts.thread.context.nowMs;
    activation.isLeaving = false;
    return true;
  }

  /**
   * The fast path of {@link run}, for an action without a `prepare` in a batch; undefined if it does not apply. It
   * shares `#admit` with the preparation before T, so that V8 has already optimized that code at the first T.
   */
  actAtOnce(steps: TurnSteps, activation: Activation, payload: Call, cell: AgentCell): TurnResult {
    const { part } = this.#parts.thread.sectorCoordinator.acts.batch;
    if (part === undefined) return undefined;
    const shared = this.#shared(payload);
    if (!this.#admit(part, activation, shared)) return undefined;
    const kind = activation.kind as KindEntry;
    const action = kind.actions.get(shared.action);
    if (action === undefined || kind.hasLoadHooks || activation.isPrepared) return undefined;
    const mayWait =
      activation.rows !== undefined &&
      (this.#parts.events.needsLoad(activation) ||
        hasUnloadedRuns(activation) ||
        activation.importStage !== undefined);
    if (mayWait || activation.runs?.byId.size || needsAllSteps(kind, shared)) return undefined;
    if (!admits(this.#parts, activation, shared.header, shared.call)) return undefined;
    const transaction = new Transaction(activation, kind, cell);
    transaction.header = shared.header;
    transaction.operation = shared.call;
    return this.#act(steps, transaction, shared.call, action, shared.args);
  }

  #shared(payload: Call): SharedCall {
    if (this.#latest?.payload === payload) return this.#latest;
    this.#keepHiddenClasses();
    this.#latest = sharedCall(payload);
    return this.#latest;
  }

  /** Keeps blanks of the objects that each action allocates, because the real ones refer to its state. */
  #keepHiddenClasses(): void {
    const transaction = new Transaction(BLANK, BLANK, BLANK);
    this.#parts.thread.context.hiddenClasses.keep("named action", [
      transaction.waits,
      new ActionContext(this.#parts, transaction),
      new DeferredCommit(BLANK, transaction),
      new Commit(BLANK, BLANK, BLANK, false, BLANK),
      new TurnEnd(),
    ]);
  }

  /** Gives a transaction the header in an operation's payload, and returns the plain call. */
  open(transaction: Transaction, message: Call): Call {
    const { header, call } = this.#shared(message);
    transaction.header = header;
    transaction.operation = call;
    return call;
  }

  /** Runs one turn of an operation. `message` is the operation's payload: a call, possibly wrapped in `Verb.LISTED`. */
  run(steps: TurnSteps, transaction: Transaction, message: Call): TurnResult {
    const { activation, kind, cell } = transaction;
    const { sectorCoordinator, view } = this.#parts.thread;
    const part = sectorCoordinator.parts.partIn(cell.slot) as SectorOperation;
    const shared = this.#shared(message);
    this.open(transaction, message);
    if (isNewerThanList(activation, shared, part))
      return refuse(
        UNLOADED,
        "the agent left memory after it was selected, and did not run the call",
      );
    // The agent may have been selected while it had a row only for a call that was then refused, so it does not exist.
    const isUnlisted = activation.record === undefined && view.names?.kindOf(activation.row) === -1;
    const isAdmitted =
      admits(this.#parts, activation, shared.header, shared.call) ||
      this.#parts.interrupts.wasAdmitted(transaction, shared.call);
    // If `allow` refuses the user, answer as if the agent did not exist, so that the user cannot discover it.
    if (activation.isDestroyed || isUnlisted || activation.isAbsent || !isAdmitted)
      return refuse(DESTROYED, `${activation.name} does not exist`);
    if (part.has(STANDS_IN)) {
      const text = "no other agent can stand in for a named one: omit `verb` and `idempotent`";
      return refuse("MESH_INVALID_OPTION", text);
    }
    const bit = activation.row - part.firstAgent;
    const isActing = part.isActing(bit);
    if (!part.holds) return steps.runAction(transaction, shared.call);
    const plain = kind.phases.has(shared.action) ? undefined : kind.actions.get(shared.action);
    if (plain === undefined) return this.#runPhase(steps, transaction, shared, part, isActing);
    if (!isActing) return void decodeState(activation);
    // Use the full path if the agent is prepared: `#act` would release the state that another operation's `prepare`
    // still refers to.
    if (activation.isPrepared || needsAllSteps(kind, shared))
      return steps.runAction(transaction, shared.call);
    return this.#act(steps, transaction, shared.call, plain, shared.args);
  }

  /** A turn of an action with a `prepare`, or of one that the kind does not have. */
  #runPhase(
    steps: TurnSteps,
    transaction: Transaction,
    { call, action, args }: SharedCall,
    part: SectorOperation,
    isActing: boolean,
  ): TurnResult {
    const { activation, kind } = transaction;
    const phases = kind.phases.get(action);
    if (!isActing) {
      if (phases === undefined) return undefined;
      return steps.runStep(transaction, call, async () => {
        const value = await phases.prepare(new ActionContext(this.#parts, transaction), ...args);
        part.prepared ??= new Map();
        part.prepared.set(activation.row, value);
      });
    }
    const values = part.prepared;
    if (phases !== undefined && values?.has(activation.row) === true) {
      const act: Action = (ctx, value) => phases.act(ctx, value);
      const header = fieldsOf(transaction.header);
      const once = header.isRunCall && onceByKey(this.#parts, transaction, header, act as never);
      return this.#act(steps, transaction, call, once || act, [values.get(activation.row)]);
    }
    const whole = kind.actions.get(action);
    if (whole === undefined || activation.isPrepared || fieldsOf(transaction.header).isRunCall)
      return steps.runAction(transaction, call);
    return this.#act(steps, transaction, call, whole, args);
  }

  /** Runs an action at T. In a batch, its commit or rollback waits for the batch's last action. */
  #act(
    steps: TurnSteps,
    transaction: Transaction,
    call: Call,
    action: Action,
    args: readonly unknown[],
  ): TurnResult {
    const { batch } = this.#parts.thread.sectorCoordinator.acts;
    const ctx = new ActionContext(this.#parts, transaction);
    if (batch.part === undefined || transaction.activation.record === undefined)
      return steps.runStep(transaction, call, stepOf(action, ctx, args));
    const end = new DeferredCommit(steps, transaction);
    transaction.action = actionOf(call) as string;
    transaction.count();
    try {
      end.result = args.length === 0 ? action(ctx) : action(ctx, ...args);
    } catch (error) {
      end.result = error;
      end.hasThrown = true;
    }
    // End the action's timing now, so that it does not include the rest of the batch.
    if (!isThenable(end.result)) transaction.endSample();
    return end;
  }
}

/** Whether the call needs the full path of `runAction`, because it interrupts or has a run's idempotency key. */
function needsAllSteps({ interrupts }: KindEntry, { action, header }: SharedCall): boolean {
  return interrupts?.has(action) === true || (typeof header === "object" && !!header.isRunCall);
}

type Action = (ctx: ActionContext, ...args: unknown[]) => unknown;

/**
 * Binds an action to its arguments. This is a separate function because the closure would cost every action an
 * allocation in `#act`.
 */
function stepOf(action: Action, ctx: ActionContext, args: readonly unknown[]): () => unknown {
  return () => action(ctx, ...args);
}

/**
 * The result or error of an action in a batch, kept until the batch commits. Thousands wait at once, so this is one
 * object without closures.
 */
class DeferredCommit extends DeferredEnd {
  result: unknown = undefined;
  hasThrown = false;
  readonly #steps: TurnSteps;
  readonly #transaction: Transaction;

  constructor(steps: TurnSteps, transaction: Transaction) {
    super();
    this.#steps = steps;
    this.#transaction = transaction;
  }

  finish(): TurnResult {
    return this.#steps.runStep(this.#transaction, this.#transaction.operation as Call, () => {
      if (this.hasThrown) throw this.result;
      return this.result;
    });
  }
}

/** Whether the agent has taken its row since the operation's agents were listed. */
function isNewerThanList(
  { boundMs }: Activation,
  { listedMs }: SharedCall,
  { sector }: SectorOperation,
): boolean {
  return listedMs !== undefined && boundMs > listedMs[sector];
}

/** Decodes the state now, so that the action need not at T. */
function decodeState(activation: Activation): void {
  try {
    if (activation.record !== undefined) void activation.state;
  } catch {
    // Ignore the error here. The action gets the same error at T, and it then becomes the agent's outcome.
  }
}
