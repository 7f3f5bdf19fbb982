/** Steps and tools: operations that run the program's own code, which may await more through `ctx`. */

import { AsyncLocalStorage } from "node:async_hooks";
import { MeshError } from "../../../base/api/actor/errors.ts";
import { isRefusal } from "../../../base/api/actor/refusal.ts";
import { BUILT_IN, CHANGES_NOTHING, KEEPS_ERROR } from "../../../base/api/named/ai-port.ts";
import type { KindContext } from "../../../base/api/named/kind-context.ts";
import type { StepContext, StepOptions } from "../../../base/api/named/steps.ts";
import { copyThrown } from "../../../base/api/secrets/error-copy.ts";
import { backOffMs } from "../../../base/platform/back-off.ts";
import { onUse } from "../../../base/platform/promise-use.ts";
import { isThenable } from "../../../base/platform/promises.ts";
import { afterMicrotasks } from "../../../base/platform/scheduler.ts";
import { inStepSpan } from "../call-spans.ts";
import { type LinkedSignal, linked } from "../linked-signal.ts";
import { TableReads } from "../tables/table-reads.ts";
import type { Transaction } from "../transaction.ts";
import { ChangeReplay } from "./changes/change-replay.ts";
import { ChangeWatch, type StepToWatch, type WatchedStep } from "./changes/change-watch.ts";
import { FormerOverlap } from "./changes/run-1-overlaps.ts";
import { StepTracer } from "./changes/step-tracer.ts";
import type { RunHistory } from "./history.ts";
import type { Operation, Wait } from "./operation.ts";
import type { Run } from "./run.ts";
import { idleUntil } from "./sleeps.ts";
import { AttemptContext } from "./step-context.ts";
import { checkStep } from "./step-options.ts";
import { digestOf, type Entry } from "./stored/records.ts";
import { labelOf } from "./wait-labels.ts";

/** The attempt of a step or tool that the running code is inside of. */
interface Scope {
  readonly run: Run;
  readonly entry: Entry;
  /** Counted from 1. */
  readonly attempt: number;
  /** This attempt, or else the enclosing one whose changes are watched. */
  readonly watched: WatchedStep | undefined;
  /**
   * The history for operations inside this attempt, created at the first one. Throws the attempt's error if it has
   * already failed.
   */
  history(): RunHistory;
  tableReads?: TableReads;
}

const current = new AsyncLocalStorage<Scope>();
let entered = 0;
const tracer = new StepTracer(() => (entered === 0 ? undefined : current.getStore()?.watched));

function scopeIn(run: Run | undefined): Scope | undefined {
  const scope = entered === 0 ? undefined : current.getStore();
  return scope?.run === run ? scope : undefined;
}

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
  return scopeIn(run)?.history() ?? run.history;
}

/** The attempt of the step or tool that the running code is inside of. */
export function currentAttempt(run: Run | undefined): Pick<Scope, "entry" | "attempt"> | undefined {
  return scopeIn(run);
}

/** The reads of the step that the running code is inside of, or else the action's. */
export function currentReads(transaction: Transaction): TableReads {
  const reader = scopeIn(transaction.run as Run | undefined) ?? transaction;
  // What the code changes after its read must not count as the change of a step that ran before.
  const beforeResults = (): void => (transaction.run as Run | undefined)?.changes?.onOutcome();
  reader.tableReads ??= new TableReads(transaction, beforeResults);
  return reader.tableReads;
}

/** Where a step was called. */
interface StepSite {
  readonly ctx: KindContext;
  readonly outer: WatchedStep | undefined;
}

/** Implements `ctx.step`. A rejection of its promise is never unhandled. */
export function step(
  run: Run,
  ctx: KindContext,
  name: string,
  work: (step: StepContext) => unknown,
  options: StepOptions = {},
): Promise<unknown> {
  try {
    checkStep(name, work, options);
    // An action with a history may have calls to undo, so its steps still run after a cancellation.
    if (!run.isKept && run.transaction.isAborted) ctx.signal.throwIfAborted();
  } catch (error) {
    const refused = Promise.reject(error);
    refused.catch(() => {});
    return refused;
  }
  const site: StepSite = { ctx, outer: scopeIn(run)?.watched };
  const operation: Operation = {
    type: "step",
    name,
    isUncancellable: options.cancellable === false,
    // Only a step that would never run is a mistake. One that has begun, now or in an earlier attempt, may be left behind.
    prepare: (entry) => {
      if (entry.attempts > 0) forget();
    },
    start: (wait) => {
      forget();
      return attempts(run, site, wait, work, options);
    },
  };
  // A further promise, because the branches of stored runs depend on the number of microtasks.
  const promise = new Promise((resolve, reject) => {
    perform(run, operation).then(resolve, reject);
  });
  const forget = (): void => void run.unawaited?.delete(promise);
  // A step that is open when its action ends is cancelled, which must not be an unhandled rejection.
  promise.then(forget, forget);
  if (BUILT_IN in options) return promise;
  run.unawaited ??= new Map();
  run.unawaited.set(promise, () => droppedStep(name));
  onUse(promise, () => {
    // An action that ends sooner has not awaited the function that awaits the step, as with `forEach`.
    afterMicrotasks(forget);
  });
  return promise;
}

function droppedStep(name: string): string {
  return `ended before its step ${JSON.stringify(name)} began; await it, and any function that calls it`;
}

async function attempts(
  run: Run,
  site: StepSite,
  wait: Wait,
  work: (step: StepContext) => unknown,
  options: StepOptions,
): Promise<unknown> {
  const { attempts = 1, backoffMs: firstMs = 200, timeoutMs, retryIf } = options;
  const { maxBackoffMs: mostMs = Math.max(firstMs, 30_000) } = options;
  const { transaction } = run;
  const { ctx, outer } = site;
  const entry = wait.entry as Entry;
  const { name } = entry;
  const isBuiltIn = BUILT_IN in options;
  const changes = isBuiltIn || run.isFormer ? [] : undefined;
  const view = run.isFormer && entry.attempts > 0 ? new FormerOverlap(run, entry) : undefined;
  const watch = (): WatchedStep | undefined =>
    CHANGES_NOTHING in options ? undefined : watchAttempt(run, wait, { outer, changes, view });
  const mayRetry = (error: unknown): boolean =>
    retryIf === undefined || asStep(watch(), () => retryIf(error)) !== false;
  // See `mustRunAgain`.
  const hasOutcome = entry.order !== undefined;
  const shown = { action: transaction.action, name, attempt: (entry.failedAttempts ?? 0) + 1 };
  const failed = entry.failedAttempts ? ChangeReplay.of(run, [entry]) : undefined;
  if (failed !== undefined) {
    if (failed.loading !== undefined) await failed.loading;
    asStep(watch(), () => failed.restoreBefore(Number.POSITIVE_INFINITY));
  }
  let dueMs = entry.dueMs;
  run.running ??= new Set();
  run.running.add(shown);
  if (wait.operation.isUncancellable) run.uncancellableSteps++;
  try {
    for (; ; shown.attempt++) {
      if (dueMs !== undefined) {
        await idleUntil(run, wait, dueMs);
        // The run's next attempt may have finished this step meanwhile.
        if (transaction.hasEnded) throw transaction.endedError();
        if (run.isRun && transaction.cell.host.thread.plan.hasNodes)
          await confirmOwnership(run, wait);
        entry.dueMs = undefined;
        entry.attempts++;
      }
      if (run.departure !== undefined) throw run.departure;
      const hadTimedOut = timeoutMs !== undefined && run.wasStoppingChildIn(entry);
      let result: unknown;
      try {
        ctx.waitsFor(labelOf(entry) as string);
        const own = watch();
        result = await inStepSpan(ctx.address, shown, () =>
          attempt(run, wait, shown.attempt, { own, outer, timeoutMs }, work),
        );
        // As in an action, a refusal that is returned counts as thrown.
        if (isRefusal(result) && !isBuiltIn) throw result;
      } catch (cause) {
        // A replay finishes the cancellation that the step's timeout began, and the call then fails with MESH_TIMEOUT.
        const isOwnTimeout = hadTimedOut && Object(cause).code === "MESH_TIMEOUT";
        const error = isOwnTimeout ? timeoutError(run, name, timeoutMs) : cause;
        if (wait.deliver !== undefined || transaction.isOver || !transaction.cell.alive)
          throw error;
        if (hasOutcome) run.failRestoring(entry, copyThrown(error));
        if (shown.attempt >= attempts || run.departure !== undefined || !mayRetry(error)) {
          // Cancel the calls that the step made. They were left running after each timeout, for the next attempt to
          // wait for.
          if (Object(error).code === "MESH_STEP_TIMEOUT") await run.stopChildrenIn(entry);
          throw KEEPS_ERROR in options ? error : run.outcomes.errorOf(error);
        }
        const chance = transaction.cell.random.next();
        dueMs = run.wallMs() + backOffMs({ firstMs, mostMs }, shown.attempt, chance);
        run.outcomes.note(entry, true, error);
        if (changes?.length) run.outcomes.noteFailedChanges(wait);
        entry.dueMs = dueMs;
        entry.failedAttempts = shown.attempt;
        continue;
      }
      return hasOutcome ? run.outcomes.outcomeOf(entry) : run.outcomes.resultOf(result, name);
    }
  } finally {
    run.running?.delete(shown);
    view?.check(changes ?? []);
    if (wait.operation.isUncancellable && --run.uncancellableSteps === 0) run.continueSoon();
  }
}

/** Begins to watch an attempt, unless its action is never replayed. */
function watchAttempt(
  run: Run,
  wait: Wait,
  { outer, changes, view }: Omit<StepToWatch, "name" | "history">,
): WatchedStep | undefined {
  if (!run.isRecorded) return undefined;
  const { operation, history } = wait;
  const { name } = operation;
  run.changes ??= new ChangeWatch(run, tracer);
  wait.watched = run.changes.begin({ name, history, outer, changes, view });
  return wait.watched;
}

/** Runs `work` between the attempts of a step. */
function asStep<T>(watched: WatchedStep | undefined, work: () => T): T {
  try {
    return watched === undefined ? work() : watched.observer.within(watched, work);
  } finally {
    watched?.observer.end(watched);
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
    run.storage.flush().then(resolve, reject);
  });
}

interface AttemptOptions {
  /** The attempt itself if its changes are watched, and the step that it is inside of. */
  readonly own: WatchedStep | undefined;
  readonly outer: WatchedStep | undefined;
  readonly timeoutMs?: number | undefined;
}

/**
 * One attempt of a step or tool. The attempt ends at `timeoutMs` or at an interruption, even if `work` keeps running.
 */
function attempt(
  run: Run,
  wait: Wait,
  attempt: number,
  { own: watched, outer, timeoutMs }: AttemptOptions,
  work: (step: StepContext) => unknown,
): Promise<unknown> {
  const { transaction } = run;
  const { cell } = transaction;
  let history: RunHistory | undefined;
  let own: LinkedSignal | undefined;
  let end: { readonly isError: boolean; readonly reason: unknown } | undefined;
  const context = new AttemptContext(wait.entry?.id as string, attempt, () => {
    if (end !== undefined && own === undefined) return AbortSignal.abort(end.reason);
    if (transaction.hasEnded && own === undefined)
      return AbortSignal.abort(transaction.endedError());
    // After an interruption the action's signal stays aborted. Ignore it then, so that later steps can compensate.
    const action = transaction.signal ?? cell.signal;
    own ??= linked([transaction.ended, action.aborted ? undefined : action]);
    return own.signal;
  });
  const scope: Scope = {
    run,
    entry: wait.entry as Entry,
    attempt,
    watched: watched ?? outer,
    history() {
      if (end?.isError) throw end.reason;
      if (end !== undefined) return wait.history;
      history ??= run.historyIn(wait, attempt > 1, scope);
      return history;
    },
  };
  const runInside = <T>(code: () => T): T =>
    current.run(scope, () => (watched ? watched.observer.within(watched, code) : code()));
  // The default deadline counts from the latest step, and does not overrule a step's own limit.
  transaction.waits.extendTo(cell.host.thread.nowMs + (timeoutMs ?? 0));
  return new Promise((resolve, reject) => {
    let cancelTimer: (() => void) | undefined;
    const stop = (isError: boolean, outcome: unknown): void => {
      end = { isError, reason: isError ? outcome : undefined };
      wait.stopWork = undefined;
      cancelTimer?.();
      own?.cancel(end.reason);
      history?.close(isError ? (outcome ?? null) : undefined);
    };
    const finish = (isError: boolean, outcome: unknown): void => {
      if (end !== undefined) return;
      stop(isError, outcome);
      (isError ? reject : resolve)(outcome);
    };
    // What a tool changes until it has its outcome, in a listener, `catch` or `finally`, still counts as its own.
    const stopWork = (error: unknown): void => {
      wait.onAbort(reject);
      runInside(() => stop(true, error));
    };
    const timeOut = (error: MeshError): void => {
      if (end !== undefined) return;
      stopWork(error);
      const giveUp = (): void =>
        afterMicrotasks(() => {
          // Its `catch` or `finally` may be reading a row that is in memory.
          if (transaction.activeReaders > 0) giveUp();
          else reject(error);
          run.nudge();
        });
      giveUp();
    };
    const fail = (error: unknown): void => finish(true, error);
    const leave = (isError: boolean, outcome: unknown): void => {
      watched?.observer.end(watched);
      // After a departure the action must not continue with this outcome.
      if (end !== undefined || !history?.departIfSkipped(isError)) finish(isError, outcome);
      entered--;
    };
    entered++;
    wait.onAbort(fail);
    wait.stopWork = stopWork;
    try {
      const result = runInside(() => work(context));
      if (!isThenable(result)) return leave(false, result);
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
    cancelTimer = run.later(timeoutMs, () =>
      timeOut(timeoutError(run, wait.operation.name, timeoutMs)),
    );
  });
}

function timeoutError({ transaction }: Run, name: string, timeoutMs: number): MeshError {
  const text = `the step ${JSON.stringify(name)} of ${transaction.activation.name} took more than ${timeoutMs} ms (timeoutMs)`;
  return new MeshError("MESH_STEP_TIMEOUT", text);
}

/** Runs a model's tool. What it changes in the transaction is stored with its result. */
export function recordedTool<T>(
  run: Run,
  name: string,
  request: unknown,
  work: () => Promise<T>,
): Promise<T> {
  const outer = scopeIn(run)?.watched;
  const start = async (wait: Wait): Promise<unknown> => {
    const shown = { action: run.transaction.action, name: `tool ${name}`, attempt: 1 };
    run.running ??= new Set();
    run.running.add(shown);
    try {
      const own = watchAttempt(run, wait, { outer, changes: [] });
      return await attempt(run, wait, 1, { own, outer }, work);
    } finally {
      run.running?.delete(shown);
    }
  };
  const digest = (): string => digestOf(JSON.stringify([`tool ${name}`, request]));
  return perform(run, { type: "tool", name, request: digest, start }) as Promise<T>;
}
