import { MeshError } from "../../../base/api/actor/errors.ts";
import { isOneWay } from "../stores/store-outages.ts";
import { isTimer } from "./entry-timers.ts";
import type { RunHistory } from "./history.ts";
import type { Wait } from "./operation.ts";
import { withoutFetchWatch } from "./replayed-fetches.ts";
import type { Run, RunParts } from "./run.ts";
import {
  digestOf,
  type Entry,
  isEffect,
  MAX_ENTRIES,
  MAX_HISTORY_BYTES,
} from "./stored/records.ts";
import { replaceLabel } from "./wait-labels.ts";

/** Starts a run's operations in order, each with its id, and once the history before it is kept. */
export class OperationStarter {
  readonly #parts: RunParts;
  readonly #storedIds: ReadonlySet<string | undefined> | undefined;
  readonly #run: Run;
  /** How many ids have been derived from each step name or request, so that repeated operations get different ids. */
  #counts: Map<string, number> | undefined;
  /** Operations that the action has asked for. They start in this order, once the history before them is on disk. */
  #starts: Wait[] = [];
  #flushing: Wait[] = [];

  constructor(parts: RunParts, run: Run) {
    this.#parts = parts;
    this.#run = run;
    this.#storedIds = run.stored && new Set(run.stored.entries.map(({ id }) => id));
  }

  /** The wait for an entry whose operation the action has asked for, but that has not started yet. */
  startingWaitOf(entry: Entry): Wait | undefined {
    return [...this.#flushing, ...this.#starts].find((wait) => wait.entry === entry);
  }

  /** Whether an earlier attempt may have sent the call of `entry`. */
  mayHaveSent(entry: Entry): boolean {
    const { storage, stored } = this.#run;
    if (storage.custodyLog?.hasSent(entry) === true) return true;
    return storage.writesRows && stored?.entries.includes(entry) === true;
  }

  /**
   * Whether the wait is for such a call or task of an ordinary action. A cancellation has to wait for its outcome, or
   * the action would not undo a call that has had its effect.
   */
  resumesCall({ entry, operation }: Wait): boolean {
    // An operation without `adopt` is cancelled without waiting for its outcome.
    if (entry === undefined || operation.adopt === undefined) return false;
    if (this.#run.storage.mayBeChild(entry)) return false;
    return (entry.type === "call" || entry.assignedTo !== undefined) && this.mayHaveSent(entry);
  }

  /** Whether a call is about to start whose outcome only its agent knows: see {@link resumesCall}. */
  get isResumingCall(): boolean {
    return [...this.#flushing, ...this.#starts].some((wait) => this.resumesCall(wait));
  }

  /** Starts an operation, and calls {@link RunHistory.settle} when it has ended. */
  start(wait: Wait): void {
    this.#run.retryCheck?.onReplayEnd();
    if (isTimer(wait.operation.type)) this.#launch(wait, wait.operation.start);
    // Start in a microtask: a step begun in the same tick makes the call a run, and this operation then needs an id.
    else if (this.#starts.push(wait) === 1) queueMicrotask(() => this.startOperations());
  }

  /** Starts the operations that have begun, after the write that they need. */
  startOperations(): void {
    const waits = this.#starts;
    if (waits.length === 0 || this.#flushing.length > 0) return;
    this.#starts = [];
    let mustWrite = false;
    for (const wait of waits) mustWrite = this.#prepare(wait) || mustWrite;
    if (!mustWrite || !this.#run.storage.writesRows) {
      if (mustWrite) void this.#run.storage.flushSoon();
      for (const wait of waits) this.#launch(wait, wait.operation.start);
      return;
    }
    this.#flushing = waits;
    const then = (start: (wait: Wait) => unknown): void => {
      const all = this.#flushing.splice(0);
      for (const [i, wait] of all.entries()) {
        if (i > 0 && this.#run.changes?.takeSlice()) {
          this.#flushing = all.slice(i);
          this.#run.later(0, () => this.#run.transaction.cell.alive && then(start));
          return;
        }
        this.#launch(wait, start);
      }
      this.startOperations();
    };
    const fault =
      this.#run.storage.log === undefined ? this.#parts.thread.journal?.fault : undefined;
    // If the disk is failing and the run is not stored yet, give its waiting caller the error now, before any effect
    // happens.
    const isRefused =
      fault !== undefined && !isOneWay(this.#parts.thread, this.#run.transaction.cell);
    (isRefused ? Promise.reject(fault) : this.#run.storage.flush()).then(
      () =>
        then(
          (wait) =>
            this.#run.storage.log?.legacy?.outcomeOf(wait.entry?.id) ?? wait.operation.start(wait),
        ),
      (error) => then(() => Promise.reject(error)),
    );
  }

  /**
   * Gives an operation its id and, for an effect, marks the outcomes before it as final. Returns whether the history
   * must be written before the operation starts.
   */
  #prepare(wait: Wait): boolean {
    const { entry, operation, history } = wait;
    if (entry === undefined || wait.deliver !== undefined) return false;
    const { type } = operation;
    const isEffectful = isEffect(type);
    if (
      isEffectful &&
      this.#run.isRun &&
      (this.#run.size > MAX_ENTRIES || this.#run.bytes > MAX_HISTORY_BYTES)
    ) {
      const text = `a run of ${this.#run.transaction.activation.name} exceeded its history limit (${MAX_ENTRIES} steps, calls and sleeps, or ${MAX_HISTORY_BYTES} bytes of results); continue in a scheduled call`;
      history.settle(wait, true, new MeshError("MESH_STEP_LIMIT", text));
      return false;
    }
    const isNew = entry.attempts === 0 || entry.isUnchanged === true;
    if (this.#run.isKept) entry.request ??= operation.request?.();
    if (isNew && (this.#run.isRun || type === "step" || type === "tool"))
      entry.id ??= this.#idOf(entry, history);
    // The called agent stores this id, so it must reveal nothing of an ordinary action's arguments.
    else if (isNew && (type === "call" || operation.changesAgents) && this.#run.storage.writesRows)
      entry.id ??= digestOf(`${this.#run.id} ${entry.position}`);
    if (this.#run.isKept) operation.prepare?.(entry);
    if (isEffectful && entry.order === undefined) history.actOn(entry, wait.askedAfter);
    this.#run.touch(entry);
    return this.#run.isKept && (isEffectful || type === "model");
  }

  /**
   * Derives an operation's id. Never change how, because stored runs and the rows of `#steps` depend on
   * these ids.
   */
  #idOf({ type, name, request }: Entry, { id, depth }: RunHistory): string | undefined {
    const isStep = type === "step";
    if (!isStep && request === undefined) return undefined;
    const scope = isStep ? `${id()} ` : `${id()}${".1".repeat(depth)}/`;
    const text = isStep ? name : request;
    this.#counts ??= new Map();
    for (;;) {
      const count = (this.#counts.get(scope + text) ?? 0) + 1;
      this.#counts.set(scope + text, count);
      const candidate = digestOf(`${scope}${count} ${text}`);
      if (!this.#storedIds?.has(candidate)) return candidate;
    }
  }

  #launch(wait: Wait, start: (wait: Wait) => unknown): void {
    const { history, entry } = wait;
    if (wait.deliver !== undefined || this.#run.departure !== undefined) return;
    if (this.#run.isRun) replaceLabel(this.#run.transaction, undefined, entry);
    // Start the operation before its entry is updated below, so that it sees the entry as the last attempt left it.
    new Promise((resolve) => resolve(withoutFetchWatch(start, wait))).then(
      (value) => history.settle(wait, false, value),
      (error) => history.settle(wait, true, error),
    );
    if (entry === undefined || entry.order !== undefined) return;
    // A step that only resumes waiting for its back-off has not made a new attempt yet.
    if (entry.type !== "step" || entry.dueMs === undefined) entry.attempts++;
    entry.endedMs = undefined;
    entry.isUnchanged = undefined;
  }

  /** Sends the calls that the action has made without awaiting them, and fails its other operations that have not started. */
  close(hasFailed: boolean): void {
    for (const wait of [...this.#flushing.splice(0), ...this.#starts.splice(0)]) {
      const { startLate } = wait.operation;
      if (this.#run.departure !== undefined) continue;
      if (startLate === undefined) {
        wait.promise.catch(() => {});
        wait.history.settle(wait, true, this.#run.transaction.endedError());
        continue;
      }
      // Store the failed run, so that its next attempt knows that this call was sent.
      if (this.#prepare(wait) && hasFailed && this.#run.storage.writesRows)
        this.#run.storage.openLog();
      this.#launch(wait, startLate);
    }
  }
}
