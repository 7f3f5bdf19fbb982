/** Steps and tools: operations that run the program's own code, which may await more through `ctx`. */

import { AsyncLocalStorage } from "node:async_hooks";
import { MeshError } from "../../api/actor/errors.ts";
import { isRefusal } from "../../api/actor/refusal.ts";
import { BUILT_IN, CHANGES_NOTHING } from "../../api/named/ai-port.ts";
import type { KindContext } from "../../api/named/kind-context.ts";
import type { RunningStep, StepContext, StepOptions } from "../../api/named/steps.ts";
import { backOffMs } from "../../platform/back-off.ts";
import { isThenable } from "../../platform/promises.ts";
import { afterMicrotasks } from "../../platform/scheduler.ts";
import { inStepSpan } from "../call-spans.ts";
import { type LinkedSignal, linked } from "../linked-signal.ts";
import { TableReads } from "../tables/table-reads.ts";
import type { Transaction } from "../transaction.ts";
import {
  ChangingStep,
  StepPromise,
  type StepSite,
  StepTracer,
  watchToolChanges,
} from "./changing-steps/index.ts";
import type { RunHistory } from "./history.ts";
import type { Operation, Wait } from "./operation.ts";
import type { Run } from "./run.ts";
import { reportChangingStep, reportReturnedRefusal } from "./run-mistakes.ts";
import { idleUntil } from "./sleeps.ts";
import { AttemptContext } from "./step-context.ts";
import { checkStep } from "./step-options.ts";
import { digestOf, type Entry } from "./stored/records.ts";
import { labelOf } from "./wait-labels.ts";

/** How long a replay waits for the code of a repeated step to end after its timeout, ms. */
const MAX_OVERRUN_MS = 60_000;

/** The attempt of a step or tool that the running code is inside of. */
interface Scope {
  readonly run: Run;
  /** The step's history entry, followed by the entries of its enclosing steps. */
  readonly entries: readonly Entry[];
  /**
   * The history for operations inside this attempt, created at the first one. Throws the attempt's error if it has
   * already failed.
   */
  history(): RunHistory;
  tableReads?: TableReads;
}

const current = new AsyncLocalStorage<Scope>();
let entered = 0;
const tracer = new StepTracer(() => (entered === 0 ? undefined : current.getStore()));

/** Records an operation in the history of the step that the running code is inside of, or else in the action's. */
export function perform(run: Run, operation: Operation): Promise<unknown> {
  try {
    return run.perform(operation, currentHistory(run));
  } catch (error) {
    return Promise.reject(error);
  }
}

/** The history of the step that the running code is inside of, or else the action's. Throws if that step has failed. */
export function currentHistory(run: Run): RunHistory {
  const scope = entered === 0 ? undefined : current.getStore();
  return scope?.run === run ? scope.history() : run.history;
}

/** The reads of the step that the running code is inside of, or else the action's. */
export function currentReads(transaction: Transaction): TableReads {
  const scope = entered === 0 ? undefined : current.getStore();
  const reader = scope?.run.transaction === transaction ? scope : transaction;
  // What the action changes after its read must not count as the change of a step that is running.
  const beforeResults = (): void =>
    (transaction.run as Run | undefined)?.changes?.onOutcome(undefined);
  reader.tableReads ??= new TableReads(transaction, reader === scope ? undefined : beforeResults);
  return reader.tableReads;
}

function enclosingSteps(run: Run): readonly Entry[] {
  const scope = entered === 0 ? undefined : current.getStore();
  return scope?.run === run ? scope.entries : [];
}

/** Implements `ctx.step`. */
export function step(
  run: Run,
  ctx: KindContext,
  name: string,
  work: (step: StepContext) => unknown,
  options: StepOptions = {},
): Promise<unknown> {
  try {
    checkStep(name, work, options);
    if (!run.isRun && run.transaction.isAborted) ctx.signal.throwIfAborted();
  } catch (error) {
    return Promise.reject(error);
  }
  const site = { ctx, outer: enclosingSteps(run), tracer };
  const operation: Operation = {
    type: "step",
    name,
    site,
    isBuiltIn: BUILT_IN in options,
    isUncancellable: options.cancellable === false,
    start: (wait) => attempts(run, site, wait, work, options, StepPromise.isAwaited(promise)),
  };
  const promise = new StepPromise((resolve, reject) => {
    perform(run, operation).then(resolve, reject);
  });
  return promise;
}

async function attempts(
  run: Run,
  { ctx, outer }: StepSite,
  wait: Wait,
  work: (step: StepContext) => unknown,
  options: StepOptions,
  isAwaited: boolean,
): Promise<unknown> {
  const { attempts = 1, backoffMs: firstMs = 200, timeoutMs, retryIf } = options;
  const { maxBackoffMs: mostMs = Math.max(firstMs, 30_000) } = options;
  const { transaction } = run;
  const entry = wait.entry as Entry;
  const { name } = entry;
  const isTracked = run.isRecorded && !(CHANGES_NOTHING in options);
  const changes = new ChangingStep(wait.history.changes, wait, isTracked);
  const { isReplay, isResumed, firstAttempt } = changes;
  const shown = { action: transaction.action, name, attempt: firstAttempt };
  const mayRetry = (error: unknown): boolean =>
    retryIf === undefined || changes.between(() => retryIf(error)) !== false;
  if (!changes.restoreFailures()) return;
  let dueMs = entry.dueMs;
  run.running.add(shown);
  if (wait.operation.isUncancellable) run.uncancellableSteps++;
  try {
    for (; ; shown.attempt++) {
      if (dueMs !== undefined) {
        await idleUntil(run, wait, dueMs);
        if (run.isRun && transaction.cell.host.thread.plan.hasNodes)
          await confirmOwnership(run, wait);
        if (!isReplay) {
          entry.dueMs = undefined;
          entry.attempts++;
        }
      }
      const hadTimedOut = timeoutMs !== undefined && run.wasStoppingChildIn(entry);
      let result: unknown;
      try {
        ctx.waitsFor(labelOf(entry) as string);
        changes.begin(isAwaited);
        const isRetry = shown.attempt > (isReplay ? firstAttempt : 1);
        result = await inStepSpan(ctx.address, shown, () =>
          attempt(run, wait, shown, { outer, timeoutMs, isRetry, changes }, work),
        );
      } catch (cause) {
        // A replay finishes the cancellation that the step's timeout began, and the call then fails with MESH_TIMEOUT.
        const isOwnTimeout = hadTimedOut && Object(cause).code === "MESH_TIMEOUT";
        const error = isOwnTimeout ? timeoutError(run, name, timeoutMs) : cause;
        if (wait.deliver !== undefined || transaction.isOver || !transaction.cell.alive)
          throw error;
        if (changes.completeAfter(error)) return run.outcomeOf(entry);
        if (shown.attempt >= attempts || !mayRetry(error)) {
          changes.onFailure(error);
          // Cancel the calls that the step made. They were left running after each timeout, for the next attempt to
          // wait for.
          if (!isResumed && Object(error).code === "MESH_STEP_TIMEOUT")
            await run.stopChildrenIn(entry);
          throw error;
        }
        dueMs = run.wallMs() + backOffMs({ firstMs, mostMs }, shown.attempt, ctx.random.next());
        changes.onRetry(shown.attempt);
        if (isReplay) continue;
        run.note(entry, true, error);
        entry.dueMs = dueMs;
        entry.failedAttempts = shown.attempt;
        continue;
      }
      if (isRefusal(result) && !wait.operation.isBuiltIn) reportReturnedRefusal(run, name);
      const copy = isReplay ? undefined : run.copyOf(result, `the result of step ${name}`);
      changes.onSuccess();
      return isReplay ? run.outcomeOf(entry) : copy;
    }
  } finally {
    run.running.delete(shown);
    if (changes.hasChanged && !wait.operation.isBuiltIn) reportChangingStep(run, name);
    if (wait.operation.isUncancellable && --run.uncancellableSteps === 0) run.continueSoon();
  }
}

/**
 * Precedes a retry with a write, as the first attempt is. A node that was paused or cut off during the back-off would
 * otherwise repeat a step that its successor has finished. Rejects if `wait` is interrupted.
 */
function confirmOwnership(run: Run, wait: Wait): Promise<void> {
  return new Promise((resolve, reject) => {
    wait.onAbort(reject);
    run.touch(wait.entry as Entry);
    run.flush().then(resolve, reject);
  });
}

interface AttemptOptions {
  /** The entries of the enclosing steps. */
  readonly outer: readonly Entry[];
  readonly timeoutMs?: number | undefined;
  /** Whether the history inside the step may be that of a failed attempt. */
  readonly isRetry?: boolean;
  /** Undefined for a tool. */
  readonly changes?: ChangingStep;
}

/**
 * One attempt of a step or tool. The attempt ends at `timeoutMs` or at an interruption, even if `work` keeps running.
 */
function attempt(
  run: Run,
  wait: Wait,
  { name, attempt }: RunningStep,
  { outer, timeoutMs, isRetry = false, changes }: AttemptOptions,
  work: (step: StepContext) => unknown,
): Promise<unknown> {
  const { transaction } = run;
  const { cell } = transaction;
  let history: RunHistory | undefined;
  let own: LinkedSignal | undefined;
  let end: { readonly isError: boolean; readonly reason: unknown } | undefined;
  const scope: Scope = {
    run,
    entries: [wait.entry as Entry, ...outer],
    history() {
      if (end?.isError) throw end.reason;
      if (end !== undefined) return wait.history;
      history ??= run.historyIn(wait, isRetry, scope);
      return history;
    },
  };
  const context = new AttemptContext(wait.entry?.id as string, attempt, () => {
    if (end !== undefined && own === undefined) return AbortSignal.abort(end.reason);
    if (transaction.hasEnded && own === undefined)
      return AbortSignal.abort(transaction.endedError());
    // After an interruption the action's signal stays aborted. Ignore it then, so that later steps can compensate.
    const action = transaction.signal ?? cell.signal;
    own ??= linked([transaction.ended, action.aborted ? undefined : action]);
    return own.signal;
  });
  // The default deadline counts from the latest step, and does not overrule a step's own limit.
  transaction.waits.extendTo(cell.host.thread.nowMs + (timeoutMs ?? 0));
  return new Promise((resolve, reject) => {
    let cancelTimer: (() => void) | undefined;
    let onLateReturn: (() => void) | undefined;
    let hasReturned = false;
    const stop = (isError: boolean, outcome: unknown): void => {
      end = { isError, reason: isError ? outcome : undefined };
      if (!hasReturned) run.stepChanges.onAbandoned(scope.entries);
      wait.stopWork = undefined;
      cancelTimer?.();
      own?.cancel(end.reason);
      history?.close(isError ? (outcome ?? null) : undefined);
    };
    const finish = (isError: boolean, outcome: unknown): void => {
      if (end !== undefined) return;
      changes?.end();
      stop(isError, outcome);
      (isError ? reject : resolve)(outcome);
    };
    const abandon = (error: unknown): void => {
      cancelTimer?.();
      onLateReturn = undefined;
      changes?.end();
      reject(error);
    };
    // What the step changes until `abandon`, in a listener, `catch` or `finally`, still counts as its own.
    const stopWork = (error: unknown): void => {
      wait.onAbort(abandon);
      runIn(scope, () => stop(true, error), context);
    };
    const timeOut = (error: MeshError): void => {
      if (end !== undefined) return;
      stopWork(error);
      const giveUp = (): void =>
        afterMicrotasks(() => {
          // Its `catch` or `finally` may be reading a row that is in memory.
          if (transaction.activeReaders > 0) giveUp();
          else abandon(error);
          run.nudge();
        });
      if (changes?.isResumed) {
        // The replay will complete the step's changes, and code that still ran would then make them a second time.
        onLateReturn = giveUp;
        cancelTimer = run.later(MAX_OVERRUN_MS, () => {
          if (!transaction.isOver) wait.history.departUnrepeatable(wait.entry as Entry, error);
        });
      } else giveUp();
    };
    const fail = (error: unknown): void => finish(true, error);
    const leave = (isError: boolean, outcome: unknown): void => {
      hasReturned = true;
      run.stepChanges.onReturned(scope.entries);
      // After a departure the action must not continue with this outcome.
      if (end !== undefined || !history?.departIfSkipped(isError)) finish(isError, outcome);
      onLateReturn?.();
      // Disable the AsyncLocalStorage when no step is running: before Node 24, it slows every promise of the thread
      // while enabled.
      if (--entered === 0) current.disable();
    };
    entered++;
    wait.onAbort(fail);
    if (wait.operation.type === "step") wait.stopWork = stopWork;
    try {
      const result = runIn(scope, work, context);
      if (!isThenable(result)) return leave(false, result);
      changes?.onAwait();
      Promise.resolve(result).then(
        (value) => leave(false, value),
        (error) => leave(true, error),
      );
    } catch (error) {
      return leave(true, error);
    }
    // Only a recorded run is interrupted through its history. In any other action, the step fails when the action's
    // signal aborts.
    if (!run.isRun || !run.isRecorded) {
      const { signal } = context;
      signal.addEventListener("abort", () => fail(signal.reason), { once: true });
    }
    if (timeoutMs === undefined || timeoutMs === Number.POSITIVE_INFINITY) return;
    cancelTimer = run.later(timeoutMs, () => timeOut(timeoutError(run, name, timeoutMs)));
  });
}

function runIn(scope: Scope, work: (step: StepContext) => unknown, context: StepContext): unknown {
  tracer.enter(scope);
  try {
    return current.run(scope, work, context);
  } finally {
    tracer.exit();
  }
}

function timeoutError({ transaction }: Run, name: string, timeoutMs: number): MeshError {
  const text = `the step ${JSON.stringify(name)} of ${transaction.activation.name} took more than ${timeoutMs} ms (timeoutMs)`;
  return new MeshError("MESH_STEP_TIMEOUT", text);
}

/** Runs a model's tool. One that changes the transaction runs in every replay, because a crash loses those changes. */
export function recordedTool<T>(
  run: Run,
  name: string,
  request: unknown,
  work: () => Promise<T>,
): Promise<T> {
  const outer = enclosingSteps(run);
  const start = async (wait: Wait): Promise<unknown> => {
    const shown = { action: run.transaction.action, name: `tool ${name}`, attempt: 1 };
    const isUnchanged = watchToolChanges(run.transaction, run.codec);
    run.running.add(shown);
    try {
      return await attempt(run, wait, shown, { outer }, work);
    } finally {
      run.running.delete(shown);
      if (!isUnchanged()) (wait.entry as Entry).isRepeated = true;
    }
  };
  const digest = (): string => digestOf(JSON.stringify([`tool ${name}`, request]));
  return perform(run, { type: "tool", name, request: digest, start }) as Promise<T>;
}
