/** The order in which an action gets what it awaits. It is recorded in the first attempt, and replayed in later ones. */

import type { MeshError } from "../../../base/api/actor/errors.ts";
import { Deferred } from "../../../base/platform/promises.ts";
import { afterMicrotasks } from "../../../base/platform/scheduler.ts";
import type { TableReader } from "../tables/table-reads.ts";
import type { ReplayedRun } from "./changes/change-replay.ts";
import { ChangeReplay } from "./changes/change-replay.ts";
import type { ChangeWatch, WatchedStep } from "./changes/change-watch.ts";
import { mustRunAgain } from "./changes/run-1-changes.ts";
import type { Departures } from "./departures.ts";
import { type Operation, Wait } from "./operation.ts";
import type { StoredRun } from "./stored/records.ts";
import { type Entry, isEffect, isReceipt } from "./stored/records.ts";
import type { Supervision } from "./supervision.ts";
import { matchKeyOf, UnaskedEntries } from "./unasked-entries.ts";
import { replaceLabel } from "./wait-labels.ts";

/**
 * How long a replay waits for the action to ask for the next recorded entry, ms. The action may be awaiting something
 * outside `ctx`, so it gets `GRACE_MS` plus twice the time that it took originally. That extra time is at most
 * `MAX_EXTRA_GRACE_MS`.
 *
 * After that wait, a call with other arguments takes the entry, and a read or sleep that the code has not reached is
 * skipped. If the code has not reached a step or another effect, the run fails.
 */
const GRACE_MS = 2000;
const MAX_EXTRA_GRACE_MS = 60_000;
/** After delivering this many outcomes in a row, the history yields to the thread's other work. */
const BURST = 256;

/** What a history needs of its `Run`, which documents the members. */
export interface HistoryRun extends ReplayedRun {
  readonly history: RunHistory;
  readonly starter: { start(wait: Wait): void; resumesCall(wait: Wait): boolean };
  readonly outcomes: {
    outcomeOf(entry: Entry): unknown;
    record(wait: Wait, isError: boolean, value: unknown): void;
  };
  readonly storage: { firstDateMs(step: Entry | undefined): number };
  readonly checks: { onOtherArguments(entry: Entry): void };
  readonly changes: ChangeWatch | undefined;
  readonly departure: MeshError | undefined;
  readonly displaced: Set<string> | undefined;
  varying: Set<string> | undefined;
  readonly isRun: boolean;
  readonly isKept: boolean;
  readonly wasCutOff: boolean;
  readonly stored: StoredRun | undefined;
  add(parent: number, type: Entry["type"], name: string): Entry;
  touch(entry: Entry): void;
  within<T>(step: WatchedStep | undefined, work: () => T): T;
  wallMs(): number;
  later(delayMs: number, onTimer: () => void): () => void;
  nudge(): void;
}

/**
 * Records and replays the operations of one attempt of an action or a step. Outcomes are delivered one at a time, each
 * after the code has finished reacting to the previous one, so the same order always leads to the same path through the
 * code. No new effect starts until all recorded outcomes have been replayed.
 *
 * - A step is in the history from the moment it begins. A retry may leave out a step only if that step has failed.
 * - When a step is attempted again, its calls that changed something are not repeated. Its reads are repeated.
 * - A replay gets the events of `ctx.llm.stream` that the action has acted on. If a crash cut the answer off, a
 *   `restart` event follows them, and the answer begins again.
 * - If an awaited call is interrupted, the next attempt waits for that same call instead of sending it again. The call
 *   rejects with `MESH_CALL_UNCERTAIN` instead if 24 hours have passed, or if it was sent without a key before
 *   its action became a run.
 * - While a run awaits a table, its other branches get no outcome except an interruption. So a slow read decides no
 *   race. Reads that begin together end together and in order, whether or not their rows are in memory. A read that
 *   begins later ends later.
 */
export class RunHistory {
  /** The entries of all attempts so far. */
  readonly entries: Entry[];
  /**
   * `id` gives the id from which the ids of this history's operations are derived. `parent` is the position of the
   * enclosing step's entry, or −1 for the action itself.
   */
  readonly id: () => string;
  readonly parent: number;
  readonly depth: number;
  /** Set if skipping an effect fails the run. */
  #departures: Departures | undefined;
  readonly #run: HistoryRun;
  readonly #reader: TableReader;
  /** The entry of the enclosing step or tool. */
  readonly #step: Entry | undefined;
  readonly #supervision: Supervision | undefined;
  /** The outcomes to replay, last first. */
  readonly #recorded: Entry[];
  readonly #unasked: UnaskedEntries;
  /** The operations that the code has asked for, and whose recorded outcomes it has not got yet. */
  readonly #asked = new Map<Entry, Wait>();
  /**
   * Operations that have not started, because the replay has not ended or they are not matched with their entry yet.
   */
  #held: Wait[] = [];
  readonly #open = new Set<Wait>();
  readonly #settled: Wait[] = [];
  /** The stored changes that the replay has yet to make, and the step or tool that they count for. */
  readonly #changes: ChangeReplay | undefined;
  readonly #watched: WatchedStep | undefined;
  #lastOrder = 0;
  #delivered = 0;
  /** The entry of the outcome that the code got last, and whether that outcome is from an earlier attempt. */
  #latest: Entry | undefined;
  #isLatestReplayed = false;
  #interruption: { readonly error: unknown; readonly isFinal: boolean } | undefined;
  #onReplayed: (() => void) | undefined;
  /** The open pauses (see {@link pause}). No operation starts while there is one. */
  readonly #pauses = new Set<Deferred<void>>();
  #cancelGrace: (() => void) | undefined;
  #isDraining = false;
  #isClosed = false;
  #isSuspended = false;
  #burst = 0;

  constructor(
    run: HistoryRun,
    scope: Pick<RunHistory, "entries" | "id" | "depth"> & {
      readonly step?: Entry;
      readonly watched?: WatchedStep | undefined;
      readonly reader?: TableReader;
    },
    supervision?: Supervision,
  ) {
    this.#run = run;
    this.#supervision = supervision;
    this.#departures = supervision?.departures;
    ({ entries: this.entries, id: this.id, depth: this.depth, step: this.#step } = scope);
    this.#watched = scope.watched;
    this.#reader = scope.reader ?? run.transaction;
    this.parent = scope.step?.position ?? -1;
    this.#unasked = new UnaskedEntries(this.entries);
    for (const entry of this.entries)
      this.#lastOrder = Math.max(this.#lastOrder, entry.order ?? 0, entry.seen ?? 0);
    this.#recorded = this.entries
      .filter(({ order }) => order !== undefined)
      .sort((a, b) => (b.order as number) - (a.order as number));
    if (!this.isReplaying) return;
    this.#changes = ChangeReplay.of(run, this.#recorded);
    void this.#changes?.loading?.then(() => {
      this.drain();
      run.nudge();
    });
    this.drain();
  }

  /** The order of the last outcome that the code has got. */
  get delivered(): number {
    return this.#delivered;
  }

  get isReplaying(): boolean {
    return this.#recorded.length > 0;
  }

  /** Whether an interruption has yet to reach the code. */
  get isInterrupting(): boolean {
    return this.#interruption !== undefined;
  }

  /** Whether an effect is held back that would start if the action succeeded now. */
  get holdsEffect(): boolean {
    return !this.#isClosed && this.#held.some(({ operation }) => isEffect(operation.type));
  }

  /** Whether an operation is in progress. */
  get isWaiting(): boolean {
    return this.#open.size + this.#settled.length + this.#held.length > 0;
  }

  /**
   * If every open operation only waits for a time: the earliest of those times, ms since the epoch. Otherwise
   * undefined. `untilOf` can give a time for an operation that has none.
   */
  idleUntilMs(untilOf?: (wait: Wait) => number | undefined): number | undefined {
    const isBusy = this.isReplaying || this.#isDraining || this.#pauses.size > 0;
    if (isBusy || this.#settled.length + this.#held.length > 0) return undefined;
    let earliestMs: number | undefined;
    for (const wait of this.#open) {
      const idleUntilMs = wait.idleUntilMs ?? untilOf?.(wait);
      if (idleUntilMs === undefined) return undefined;
      earliestMs = Math.min(idleUntilMs, earliestMs ?? idleUntilMs);
    }
    return earliestMs;
  }

  /** The entries of the open operations, if all of those only wait for a time. Otherwise none. */
  get idleEntries(): Entry[] {
    return this.idleUntilMs() === undefined
      ? []
      : [...this.#open].flatMap(({ entry }) => entry ?? []);
  }

  /**
   * Whether a stop or a restart has ended the agent, and the errors that this causes must not reach the action. That
   * applies to a run, which continues in a later attempt, and to an action that has already returned.
   */
  get #isCutOff(): boolean {
    const { transaction, isRun } = this.#run;
    return !transaction.cell.alive && this.depth === 0 && (isRun || this.#isClosed);
  }

  /** The date that the code sees until its next outcome, ms since the epoch. See `dates.ts`. */
  dateMs(): number {
    const run = this.#run;
    const entry = this.#latest;
    if (entry === undefined) return run.storage.firstDateMs(this.#step);
    if (entry.dateMs === undefined) {
      // The earlier attempt may have read the date without storing it, right after this outcome.
      const earlierMs = this.#isLatestReplayed && run.wasCutOff ? entry.endedMs : undefined;
      entry.dateMs = earlierMs ?? run.wallMs();
      run.touch(entry);
    }
    return entry.dateMs;
  }

  /** Resolves or rejects with the operation's outcome. */
  perform(operation: Operation): Promise<unknown> {
    const wait = new Wait(operation, this);
    if (this.#departures?.isAmbiguous(operation)) {
      this.#depart().departAmbiguous(operation);
      return wait.promise;
    }
    if (this.#held.length === 0 || this.isReplaying) this.#place(wait);
    else this.#held.push(wait);
    if (this.#held.length + this.#asked.size > 0) this.drain();
    return wait.promise;
  }

  #place(wait: Wait): void {
    if (this.#run.displaced !== undefined && this.#departsAt(wait)) return;
    const isPaired = wait.entry !== undefined || this.#pair(wait);
    const { entry } = wait;
    if (entry?.order !== undefined) {
      this.#asked.set(entry, wait);
      if (mustRunAgain(entry)) this.#run.starter.start(wait);
    } else if (!isPaired || this.#mustHold(wait)) this.#held.push(wait);
    else this.#start(wait);
  }

  /** Fails the run if `wait` would repeat the operation of a displaced entry. Returns whether the run has departed. */
  #departsAt({ entry, operation }: Wait): boolean {
    if (this.#run.departure !== undefined) return true;
    const request = entry === undefined ? operation.request?.() : undefined;
    if (request === undefined || !this.#run.displaced?.has(request)) return false;
    if (this.#unasked.like(operation).some((each) => each.request === request)) return false;
    this.#depart().departDisplaced(operation);
    return true;
  }

  #mustHold({ entry, operation }: Wait): boolean {
    if (this.isReplaying || this.#interruption !== undefined || this.#pauses.size > 0) return true;
    return entry === undefined && this.#departures?.replaces(operation) === true;
  }

  /**
   * Matches a wait with the entry of an earlier attempt, if there is one. Returns false if the entries with its name
   * are all for other arguments.
   */
  #pair(wait: Wait): boolean {
    const match = this.#unasked.take(wait.operation, this.#run.varying);
    if (typeof match === "string") return match === "new";
    const { entry, isForOtherArguments } = match;
    if (isForOtherArguments) this.#run.checks.onOtherArguments(entry);
    wait.entry = entry;
    this.#departures?.begun.delete(entry);
    wait.operation.onPaired?.(entry);
    return true;
  }

  #entryOf(wait: Wait): Entry {
    if (wait.entry === undefined) {
      wait.entry = this.#run.add(this.parent, wait.operation.type, wait.operation.name);
      this.entries.push(wait.entry);
    }
    return wait.entry;
  }

  #start(wait: Wait): void {
    this.#entryOf(wait);
    this.#open.add(wait);
    this.#run.starter.start(wait);
  }

  /** Whether an outcome of `wait` would still be recorded, and reach the action. */
  isRecording(wait: Wait): boolean {
    return this.#open.has(wait) && !this.#isClosed && !this.#isCutOff;
  }

  /** Called when the effect of `entry` begins. Marks all outcomes that the action has received so far as final. */
  actOn(entry: Entry, askedAfter: number = this.#delivered): void {
    // A replay holds an interrupted effect back until its end, but the effect does not depend on those later outcomes.
    entry.seen = entry.seen === undefined ? this.#delivered : Math.max(entry.seen, askedAfter);
  }

  /**
   * Records the outcome of a started operation. The action may get it at once, unless `RunStorage.writeOutcome` sets `isWriting`.
   */
  settle(wait: Wait, isError: boolean, value: unknown): void {
    if (wait.deliver !== undefined || this.#isSuspended || this.#isCutOff) return;
    // No `catch` may hide why the run has failed, and a step that has caused that must not count as finished.
    if (this.#run.departure !== undefined) return;
    const { entry } = wait;
    // V8 puts a function that is assigned straight to a property into its old generation, and with it the whole run.
    const deliver = (): void => (isError ? wait.reject(value) : wait.resolve(value));
    wait.deliver = deliver;
    if (entry === undefined || this.#isClosed) wait.deliver();
    else if (this.#open.delete(wait)) {
      if (this.#run.isRun) {
        const [other] = this.#open;
        replaceLabel(this.#run.transaction, entry, other?.entry ?? this.#step);
      }
      entry.order = ++this.#lastOrder;
      this.#settled.push(wait);
      this.#run.outcomes.record(wait, isError, value);
    }
    this.continue();
  }

  /**
   * Rejects the operations that the action waits for, or else its next operation. If `isFinal`, a retry gets the same
   * rejection.
   */
  interrupt(error: unknown, isFinal: boolean): void {
    this.#interruption ??= { error, isFinal };
    this.continue();
  }

  /** Call this when the action has succeeded. An interruption that it never got must not hold its last calls back. */
  dropInterruption(): void {
    if (this.#interruption === undefined) return;
    this.#interruption = undefined;
    this.#placeHeld();
  }

  /**
   * Starts no operation until `resume` is called. `caughtUp` resolves when the action has received all outcomes so far,
   * so that its state is up to date, or when the attempt has ended.
   */
  pause(): { readonly caughtUp: Promise<void>; resume(): void } {
    const pause = new Deferred<void>();
    this.#pauses.add(pause);
    if (this.#isClosed) pause.resolve();
    this.drain();
    const resume = (): void => void (this.#pauses.delete(pause) && this.continue());
    return { caughtUp: pause.promise, resume };
  }

  /**
   * Call this when the action has returned. Resolves once the action has asked for every effect in its history; if it
   * does not, the run fails with MESH_STEP_ORDER. Undefined if no effect is left.
   */
  replayed(): Promise<void> | undefined {
    const hasEffects = this.#recorded.some(isRequired);
    if (!hasEffects && !this.#departures?.isStepMissing) return undefined;
    return new Promise((resolve) => {
      this.#onReplayed = resolve;
      this.continue();
    });
  }

  /** Call this when a step's code has ended. Fails the run, and returns true, if that has skipped a required entry. */
  departIfSkipped(hasFailed: boolean): boolean {
    const missing = this.skipped(hasFailed);
    if (missing !== undefined) this.#depart().depart(missing, undefined);
    return missing !== undefined;
  }

  /** The first required entry that the code has not asked for. Code that `hasFailed` need not ask for unfinished ones. */
  skipped(hasFailed: boolean): Entry | undefined {
    const departures = this.#departures;
    if (departures === undefined) return undefined;
    const begun = !hasFailed && departures.isStepMissing ? departures.firstBegun : undefined;
    return this.#recorded.findLast((it) => isRequired(it) && !this.#asked.has(it)) ?? begun;
  }

  /** From now on, a replay of the enclosing step fails the run if it skips an effect, as a replay of the action does. */
  makeStrict(): void {
    const { stored, history } = this.#run;
    if (stored === undefined || this.#departures !== undefined) return;
    // An attempt that has ended may have given up on its unfinished steps.
    const hasEnded = (this.#step?.order ?? this.#step?.error) !== undefined;
    const unasked = hasEnded ? [] : this.#unasked.all;
    this.#departures = history.#departures?.inside(stored, unasked);
  }

  /** Drops what is left to replay, for an action whose work is no longer wanted. */
  skip(): void {
    this.#recorded.length = 0;
    this.#departures?.begun.clear();
  }

  /**
   * Ends the attempt. With `error`, the open operations are aborted. Without it, they continue, but their outcomes are
   * not recorded.
   */
  close(error?: unknown): void {
    // End the pauses, so that calls which the action made without awaiting them are still sent.
    if (this.#pauses.size > 0 && !this.#isClosed) {
      for (const pause of this.#pauses) pause.resolve();
      this.#pauses.clear();
      this.#placeHeld();
    }
    this.#isClosed = true;
    this.#cancelGrace?.();
    if (this.#run.departure !== undefined) return;
    for (const wait of this.#settled.splice(0)) wait.deliver?.();
    if (error === undefined) return;
    for (const wait of [...this.#open, ...this.#held, ...this.#asked.values()]) {
      wait.promise.catch(() => {});
      this.settle(wait, true, error);
      wait.abort(error);
    }
  }

  /** Ends an idle attempt as a crash would: the action gets no further outcome. */
  suspend(): void {
    this.#isSuspended = true;
    this.close();
  }

  /** Delivers the next outcome or starts held operations, unless the code may still be reacting to the last outcome. */
  continue(): void {
    if (this.#isDraining || this.#isClosed || this.#run.departure !== undefined) return;
    if (this.#awaitsReads()) return;
    if (this.isReplaying) this.#replay();
    else if (this.#settled.length === 0) this.#release();
    else if (!this.#settled[0].isWriting) {
      const wait = this.#settled.shift() as Wait;
      this.#isLatestReplayed = false;
      this.#supervision?.onNewOutcome();
      this.#handOver(wait.entry as Entry, wait.deliver as () => void);
    }
  }

  /** Whether the next outcome waits for reads of tables, which are part of the code's reaction to the previous one. */
  #awaitsReads(): boolean {
    // No code may continue between another step's read of a row in memory and its write.
    const hasWork =
      this.isReplaying || this.#settled.length > 0 || this.#interruption !== undefined;
    if (hasWork && this.#run.transaction.activeReaders > 0) {
      this.drain();
      return true;
    }
    const reads = this.#reader.tableReads;
    if (!reads?.isOpen || !this.#run.isKept) return false;
    // An interruption must also reach code that keeps reading.
    const isInterrupted =
      this.#interruption !== undefined ||
      this.#settled.some(({ operation }) => operation.type === "cancel");
    if (!this.isReplaying && (isInterrupted || this.#settled.length === 0)) return false;
    reads.onIdle = () => {
      this.drain();
      this.#run.nudge();
    };
    return true;
  }

  #handOver(entry: Entry, deliver: () => void): void {
    this.drain();
    // It ends the steps' period, whose changes came before this outcome.
    this.#run.changes?.onOutcome();
    this.#delivered = entry.order as number;
    this.#latest = entry;
    this.#cancelGrace?.();
    this.#cancelGrace = undefined;
    deliver();
    if (entry.type === "cancel") this.#abortSignal(entry);
  }

  #abortSignal(entry: Entry): void {
    try {
      this.#run.outcomes.outcomeOf(entry);
    } catch (error) {
      this.#supervision?.abortSignal(error);
    }
  }

  /** Continues once the code has finished reacting. */
  drain(): void {
    if (this.#isDraining) return;
    this.#isDraining = true;
    const next = (): void => {
      this.#isDraining = false;
      this.continue();
      if (this.#isDraining) this.#run.nudge();
    };
    const hasBacklog = this.isReplaying || this.#settled.length > 0;
    if (hasBacklog && (++this.#burst % BURST === 0 || this.#run.changes?.takeSlice()))
      this.#run.later(0, () => afterMicrotasks(next));
    else afterMicrotasks(next);
  }

  #replay(): void {
    const entry = this.#recorded.at(-1) as Entry;
    this.#placeHeld();
    if (this.#isClosed) return;
    const wait = this.#asked.get(entry);
    if (wait === undefined && entry.type !== "cancel") {
      if (this.#held.length + this.#asked.size > 0 || this.#onReplayed) this.awaitGrace(entry);
      return;
    }
    if (mustRunAgain(entry) && wait?.deliver === undefined) return;
    if (!this.#restoreChanges(entry.order as number)) return;
    this.#supervision?.onReplayed(entry);
    if (this.#run.departure !== undefined) return;
    this.#recorded.pop();
    this.#asked.delete(entry);
    const replay = (): void => {
      try {
        wait?.resolve(this.#run.outcomes.outcomeOf(entry));
      } catch (error) {
        wait?.reject(error);
      }
    };
    this.#isLatestReplayed = true;
    this.#handOver(entry, wait?.deliver ?? replay);
  }

  /** Makes the stored changes that preceded the outcome `order`. Returns false if the replay cannot continue yet. */
  #restoreChanges(order: number): boolean {
    const changes = this.#changes;
    if (!changes?.hasAnyBefore(order)) return true;
    return this.#run.within(this.#watched, () => changes.restoreBefore(order));
  }

  #placeHeld(): void {
    const held = this.#held;
    this.#held = [];
    for (const wait of held) this.#place(wait);
  }

  #release(): void {
    for (const pause of this.#pauses) pause.resolve();
    if (this.#pauses.size > 0) return;
    const departures = this.#departures;
    if (this.#onReplayed !== undefined && departures?.isStepMissing) {
      this.awaitGrace(departures.firstBegun);
      return;
    }
    this.#onReplayed?.();
    if (this.#interruption !== undefined)
      this.#applyInterruption(this.#interruption.error, this.#interruption.isFinal);
    else if (this.#held.length > 0) this.#startHeld();
    this.#supervision?.onWaiting();
  }

  #startHeld(): void {
    this.#placeHeld();
    const [unpaired] = this.#held;
    if (unpaired === undefined) return;
    const similar = this.#unasked.like(unpaired.operation).at(0);
    this.awaitGrace(similar ?? (this.#departures?.firstBegun as Entry));
  }

  /**
   * Before an interruption: starts the held operations that cannot be cancelled, and takes over the calls that earlier
   * attempts made, so that those get cancelled.
   */
  #startUncancellable(): void {
    this.#held = this.#held.filter((wait) => {
      const { adopt, isUncancellable } = wait.operation;
      if (!isUncancellable && adopt === undefined) return true;
      if (wait.entry === undefined) this.#pair(wait);
      if (isUncancellable || this.#run.starter.resumesCall(wait)) this.#start(wait);
      else if (wait.entry?.attempts) {
        this.#open.add(wait);
        adopt?.(wait);
      }
      return !this.#open.has(wait);
    });
  }

  #applyInterruption(error: unknown, isFinal: boolean): void {
    const supervision = this.#supervision as Supervision;
    if (!this.isWaiting && !supervision.isListening()) {
      // For a deadline, abort the signal now, because the code may poll it. A cancellation waits for the next
      // operation; aborting now could make the code begin to compensate, and the cancellation would then reject that
      // compensation.
      if (!isFinal) supervision.abortSignal(error);
      return;
    }
    this.#startUncancellable();
    if ([...this.#open].some(({ operation }) => operation.isUncancellable)) return;
    if (!supervision.mayInterrupt()) return;
    if ([...this.#open].some(({ needsOutcome }) => needsOutcome)) return;
    const working = [...this.#open].filter(({ stopWork }) => stopWork !== undefined);
    if (working.length > 0) {
      // What a step changes at once, in a `catch` or `finally`, has to be stored with its outcome.
      this.drain();
      for (const wait of working) wait.stopWork?.(error);
      return;
    }
    for (const wait of this.#held) if (wait.entry === undefined) this.#pair(wait);
    const waits = [...this.#open, ...this.#held.splice(0)];
    const name = supervision.onInterrupted(isFinal);
    this.#interruption = undefined;
    const mark = new Wait({ type: "cancel", name, start() {} }, this);
    // Hold back delivery until all the rejections below are recorded.
    this.drain();
    for (const wait of [mark, ...waits]) {
      const entry = this.#entryOf(wait);
      wait.promise.catch(() => {});
      this.#open.add(wait);
      this.settle(wait, true, error);
      if (isFinal) entry.seen = entry.order;
    }
    for (const wait of waits) wait.abort(error);
  }

  /** How long a replay waits for something that first took `originalMs`. */
  graceMs(originalMs: number): number {
    return GRACE_MS + Math.min(MAX_EXTRA_GRACE_MS, 2 * Math.max(0, originalMs));
  }

  /** Gives the code time to ask for a recorded entry, and then continues without it. */
  awaitGrace(missing: Entry): void {
    this.#cancelGrace ??= this.#run.later(this.graceMs(missing.elapsedMs), () => {
      this.#cancelGrace = undefined;
      this.#doWithout(missing);
      this.drain();
    });
  }

  /**
   * Handles a recorded entry that the code has not asked for within the grace time: skips the entry, or fails the run.
   */
  #doWithout(missing: Entry): void {
    if (!this.#unasked.like(missing).includes(missing)) return;
    const key = matchKeyOf(missing);
    const isUnpaired = (wait: Wait): boolean => !wait.entry && matchKeyOf(wait.operation) === key;
    const isNewRead = (wait: Wait): boolean => !wait.entry && !isEffect(wait.operation.type);
    // The code asks for the same operation with other arguments, such as the current time. Match it by name from now
    // on.
    if (this.#held.some(isUnpaired)) this.#run.varying = (this.#run.varying ?? new Set()).add(key);
    else if (missing.order === undefined && !this.#departures?.begun.has(missing)) return;
    else if (this.#held.some(isNewRead)) {
      // Changed code may make additional reads. Run them unrecorded, because their entries would be out of order.
      for (const wait of this.#held.filter(isNewRead)) this.#run.starter.start(wait);
      this.#held = this.#held.filter((wait) => !isNewRead(wait));
    } else if (isRequired(missing) && this.#departures !== undefined) {
      const [instead] = [...this.#held, ...this.#asked.values()];
      this.#depart().depart(missing, instead?.operation);
    } else {
      this.#unasked.remove(missing);
      this.#recorded.splice(this.#recorded.lastIndexOf(missing), 1);
    }
  }

  #depart(): Supervision {
    this.#held = [];
    this.close();
    return this.#supervision ?? this.#run.history.#depart();
  }
}

/** Whether a replay fails if its code skips the entry. A skipped `receive` would lose its signal. */
function isRequired(entry: Entry): boolean {
  return isEffect(entry.type) || isReceipt(entry);
}
