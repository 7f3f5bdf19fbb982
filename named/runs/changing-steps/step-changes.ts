import { getOrCreate } from "../../../coordination/primitives/bounded-map.ts";
import { CONTROL_TURNS } from "../../../mailbox/layout.ts";
import { afterMicrotasks } from "../../../platform/scheduler.ts";
import type { StateCodec } from "../../state/state-codec.ts";
import type { ByteString } from "../../stores/ordered-keys.ts";
import type { RowWrite } from "../../stores/row-writes.ts";
import type { Change, Transaction } from "../../transaction.ts";
import type { Entry } from "../stored/records.ts";
import type { KeptWrites } from "./kept-writes.ts";
import { Replacements } from "./replacements.ts";
import { RowBases } from "./row-bases.ts";
import type { StatePath } from "./state-paths.ts";
import type { StepObserver, StepTracer } from "./step-tracer.ts";
import { noWrites, type StepWrites } from "./stored-changes.ts";

/**
 * Limit on the state's size times the continuations of one attempt, bytes. Attempts beyond it share their periods.
 * Otherwise two busy steps that alternate could block their thread with comparisons.
 */
const MAX_COMPARED_BYTES = 4 * 1024 * 1024;

/** A run lets its thread's other work in after it has compared this much of its state, bytes. */
const SLICE_BYTES = 256 * 1024;
/** This many ends of steps count as a turn of the thread. */
const ENDS_PER_TURN = 8;

/** A running attempt of a step. */
interface Attempt {
  /** The step, followed by its enclosing steps. */
  readonly entries: readonly Entry[];
  /** The history that has the step. */
  readonly history: { readonly delivered: number };
  isAtStart: boolean;
  hasChanged: boolean;
  comparedBytes: number;
}

const NONE: readonly never[] = [];

/**
 * Finds the steps that change their action's transaction, because those must run again in a replay. Any code may have a
 * reference to the state, so a change shows only in a comparison. A step that is blamed for another's change would be
 * repeated needlessly. So time is divided into periods, each owned by the step whose code runs, and the state is compared
 * between periods. A step that runs alone has one period. Concurrent steps need the {@link StepTracer}.
 */
export class StepChanges implements StepObserver {
  readonly rows: RowBases = new RowBases();
  /** Called after these steps have changed the state or a row. While it is set, even a step that runs alone is traced. */
  onProgress: ((steps: readonly Entry[], isRestored: boolean) => void) | undefined;
  /** Set while interrupted steps have writes to repeat. It needs the trace too. */
  keptWrites: KeptWrites | undefined;
  readonly #transaction: Transaction;
  readonly #codec: StateCodec;
  readonly #tracer: StepTracer;
  readonly #running = new Map<Entry, Attempt>();
  #writes: Map<Entry, StepWrites> | undefined;
  #sliceBytes = 0;
  #ends = 0;
  #replacements: Replacements | undefined;
  /** The `sequence` of the latest write. */
  #sequence = 0;
  /** The owners of the current period; none while the action's own code may run. */
  #owners: readonly Attempt[] = NONE;
  /** The encoded state when the period began; undefined if that was the committed state, null if it has no encoding. */
  #before: Uint8Array | null | undefined;
  /** Whether the period belongs to attempts beyond {@link MAX_COMPARED_BYTES}. */
  #isShared = false;
  #endTrace: (() => void) | undefined;
  /** The attempts that began before the trace, and so may continue unannounced. */
  #early: readonly Attempt[] = NONE;
  /** Whether the microtasks in progress may include other unannounced code, such as the receiver of an outcome. */
  #isGuarded = false;
  /** The steps that stored changes are being made in. */
  #restoringIn: readonly Entry[] | undefined;

  constructor(transaction: Transaction, codec: StateCodec, tracer: StepTracer) {
    this.#transaction = transaction;
    this.#codec = codec;
    this.#tracer = tracer;
  }

  /** The innermost step that the running code is inside of. */
  get currentStep(): Entry | undefined {
    return this.#enclosing().at(0);
  }

  /** Call it before an attempt of a step. `outer` are the steps that it is inside of. */
  begin(
    step: Entry,
    outer: readonly Entry[],
    history: Attempt["history"],
    hasConcurrentCode: boolean,
  ): void {
    const runningOuter = outer.filter((each) => this.#running.has(each));
    const isObserved = this.onProgress !== undefined || this.keptWrites !== undefined;
    if (hasConcurrentCode || isObserved || this.#running.size > runningOuter.length) this.#trace();
    const attempt = {
      entries: [step, ...outer],
      history,
      isAtStart: this.#endTrace !== undefined,
      hasChanged: false,
      comparedBytes: 0,
    };
    this.#running.set(step, attempt);
    this.#switchTo(attempt);
  }

  /** Call it when the step's function has returned a promise. */
  onAwait(step: Entry): void {
    const attempt = this.#running.get(step);
    if (!attempt?.isAtStart) return;
    if (this.#isOwner(attempt)) this.#compare();
    attempt.isAtStart = false;
  }

  /** Returns whether the attempt has changed the transaction. */
  end(step: Entry): boolean {
    const attempt = this.#running.get(step);
    if (attempt === undefined) return false;
    if (this.#owners.some(({ entries }) => entries.includes(step)))
      this.#switchTo(this.#endTrace ? undefined : this.#innermost(attempt.entries.slice(1)));
    this.#running.delete(step);
    this.reportProgress();
    if (this.#early.includes(attempt)) this.#early = this.#early.filter((it) => it !== attempt);
    if (this.#running.size === 0) this.close();
    return attempt.hasChanged;
  }

  /** Whether the comparisons since it last returned true have taken long. Each step of a fan-out causes several. */
  takeSlice(): boolean {
    if (this.#sliceBytes < SLICE_BYTES) return false;
    this.#sliceBytes = 0;
    return true;
  }

  /** Call it when a step ends. Many can do so without a pause, which the watchdog must not take for a hang. */
  reportProgress(): void {
    if (++this.#ends % ENDS_PER_TURN === 0)
      this.#transaction.cell.host.thread.view.control[CONTROL_TURNS]++;
  }

  /** Ends the trace. Call it when the run's attempt ends. */
  close(): void {
    this.keptWrites?.switchTo(NONE);
    this.#running.clear();
    this.rows.forgetReads();
    this.#replacements = undefined;
    this.#endTrace?.();
    this.#endTrace = undefined;
    this.#before = undefined;
    this.#owners = NONE;
    this.#early = NONE;
  }

  closeIfDead(): void {
    if (!this.#transaction.cell.alive) this.close();
  }

  /** What a step has written so far. */
  writesOf(step: Entry): StepWrites | undefined {
    if (this.#owners.some(({ entries }) => entries.includes(step))) this.#compare();
    return this.#writes?.get(step);
  }

  /** Marks what a step has written so far as the writes of its failed attempts, and returns it. */
  markFailed(step: Entry): StepWrites | undefined {
    const writes = this.writesOf(step);
    if (writes !== undefined) writes.failedUpTo = this.#sequence;
    return writes;
  }

  /** Returns and forgets what a step has written. Call it when the step has its outcome. */
  takeWrites(step: Entry): StepWrites | undefined {
    const writes = this.writesOf(step);
    this.#writes?.delete(step);
    return writes;
  }

  /** Call it for a change other than of the state or a row: a send, an event or the schedule. */
  onChange(change: Change): void {
    if (this.#running.size === 0) return;
    for (const step of this.#blame(this.#enclosing())) this.#writesOf(step).changes.push(change);
  }

  /** Takes these changes of a step out of the writes of its enclosing steps. */
  onWithdrawn(withdrawn: readonly Change[]): void {
    const all = new Set(withdrawn);
    for (const step of this.#enclosing()) {
      const writes = this.#writes?.get(step);
      if (writes) writes.changes = writes.changes.filter((change) => !all.has(change));
    }
  }

  /** Call it after a row is written. `earlier` has the row's previous value in this transaction, if any. */
  onRowWrite([key, value]: RowWrite, earlier: RowWrite | undefined): void {
    if (this.#running.size === 0) return;
    this.onChange({ type: "row", key, value, earlier });
    const row = this.rows.onWrite(key);
    if (row === undefined) return;
    const before = earlier === undefined ? row.base : earlier[1];
    const write = { row, before, after: value, sequence: ++this.#sequence };
    const steps = this.#blame(this.#enclosing());
    for (const step of steps) this.#writesOf(step).rows.push(write);
    this.onProgress?.(steps, this.#restoringIn !== undefined);
  }

  onRowRead(key: ByteString, base: Uint8Array | undefined): void {
    if (this.#running.size > 0) this.rows.onRead({ key, base });
  }

  /** Call it before code inside the steps `entries` gets or replaces the state. */
  onStateAccess(entries?: readonly Entry[]): void {
    if (this.#running.size === 0) return;
    const attempt = this.#innermost(entries ?? this.#enclosing());
    // Unannounced code may have changed the state before it got here.
    if (attempt !== undefined && entries === undefined) this.onSeen(attempt.entries);
    if (this.#isOwner(attempt) && (attempt !== undefined || this.#early.length === 0)) return;
    this.#trace();
    this.#switchTo(attempt);
    this.#guard();
  }

  /** Makes stored changes as the steps `entries`, because the history may have been continued by any step's code. */
  restoreIn<T>(entries: readonly Entry[], restore: () => T): T {
    this.onStateAccess(entries);
    if (this.onProgress && this.#running.size > 0) this.#compare();
    const outer = this.#restoringIn;
    this.#restoringIn = entries;
    try {
      return restore();
    } finally {
      if (this.onProgress && this.#running.size > 0) this.#compare();
      this.#restoringIn = outer;
    }
  }

  /** Call it after each restored patch. It may have repeated a kept write, and the next patch then needs the next value. */
  onPatched(): void {
    if (!this.keptWrites?.isShown) return;
    const [owner] = this.#owners;
    this.#switchTo(undefined);
    this.#switchTo(owner);
  }

  /** Call it before the code of `step`, or else the action's own code, gets an outcome. */
  onOutcome(step: Entry | undefined): void {
    if (this.#running.size === 0) return;
    const isInsideLoneStep = step !== undefined && this.#owners[0]?.entries.indexOf(step) <= 0;
    if (this.#endTrace === undefined && isInsideLoneStep) return;
    this.#trace();
    this.#switchTo(undefined);
    this.#guard();
  }

  onEnter(entries: readonly Entry[]): void {
    if (this.#endTrace === undefined) return;
    const attempt = this.#innermost(entries);
    if (attempt === undefined) this.onLeave();
    else if (attempt.comparedBytes <= MAX_COMPARED_BYTES) {
      if (!this.#isOwner(attempt)) attempt.comparedBytes += this.#before?.length ?? 0;
      this.#switchTo(attempt);
    } else if (this.#isShared) this.#addOwner(attempt);
    else {
      this.#switchTo(attempt);
      this.#isShared = !this.keptWrites?.isShown;
    }
  }

  onSeen(entries: readonly Entry[]): void {
    const attempt = this.#innermost(entries);
    if (attempt === undefined || !this.#early.includes(attempt)) return;
    this.#addOwner(attempt);
    this.#guard();
  }

  onReturn(): void {
    // Otherwise the period lasts until other code is announced, so a chain of microtasks costs one comparison.
    if (this.#isGuarded || this.#early.length > 0 || this.keptWrites?.isShown) this.onLeave();
  }

  onLeave(): void {
    if (this.#endTrace !== undefined && !this.#isShared) this.#switchTo(undefined);
  }

  #trace(): void {
    if (this.#endTrace !== undefined || this.#transaction.isOver) return;
    this.#early = [...this.#running.values()];
    this.#endTrace = this.#tracer.start(this, this.#early.length > 0);
  }

  #guard(): void {
    if (this.#isGuarded) return;
    this.#isGuarded = true;
    afterMicrotasks(() => {
      this.#isGuarded = false;
      if (this.#owners.length > 0) this.onLeave();
      // An early attempt joins the period in which it continues, which must not have the action's changes then.
      else if (this.#early.length > 0) this.#compare();
    });
  }

  #enclosing(): readonly Entry[] {
    if (this.#restoringIn !== undefined) return this.#restoringIn;
    const scope = this.#tracer.scopeNow();
    return scope?.run.changes === this ? scope.entries : NONE;
  }

  #innermost(entries: readonly Entry[]): Attempt | undefined {
    for (const entry of entries) if (this.#running.has(entry)) return this.#running.get(entry);
    return undefined;
  }

  #isOwner(attempt: Attempt | undefined): boolean {
    return this.#owners.length <= 1 && this.#owners[0] === attempt;
  }

  #addOwner(attempt: Attempt): void {
    if (!this.#owners.includes(attempt)) this.#owners = [...this.#owners, attempt];
  }

  #switchTo(attempt: Attempt | undefined): void {
    this.#isShared = false;
    if (this.#isOwner(attempt)) return;
    this.#compare();
    if (this.keptWrites !== undefined) this.#showKept(this.keptWrites, attempt);
    this.#setOwner(attempt);
  }

  /** The switch counts as a change of the enclosing steps, which have been blamed for the values that it hides. */
  #showKept(writes: KeptWrites, attempt: Attempt | undefined): void {
    const isWithinLimit = attempt !== undefined && attempt.comparedBytes <= MAX_COMPARED_BYTES;
    const restoringIn = this.#restoringIn;
    this.#restoringIn = writes.enclosing;
    this.#setOwner(this.#innermost(writes.enclosing));
    if (writes.switchTo(isWithinLimit ? attempt.entries : NONE)) this.#compare();
    this.#restoringIn = restoringIn;
  }

  #setOwner(attempt: Attempt | undefined): void {
    this.#owners = attempt === undefined ? NONE : [attempt];
  }

  #compare(): void {
    this.keptWrites?.unwatch();
    this.#blameForState();
    this.keptWrites?.watch();
  }

  /** Blames the period's owners for any change of the state since the last comparison. */
  #blameForState(): void {
    const transaction = this.#transaction;
    if (!transaction.hasState || transaction.isOver || !transaction.cell.alive) return;
    const before = this.#before;
    const isIntact =
      before === undefined && this.#owners.length > 0 && !transaction.hasChangedState(this.#codec);
    if (isIntact && this.#endTrace === undefined) return;
    const after = this.#encode();
    this.#before = after;
    this.#sliceBytes += after?.length ?? 0;
    this.#replacements ??= new Replacements();
    const replaced = this.#replacements.take(transaction.activation.state);
    if (isIntact || after === before) return;
    this.#sequence++;
    const steps = this.#blame(new Set(this.#owners.flatMap(({ entries }) => entries)));
    for (const step of steps) {
      if (before === null || after === null) continue;
      this.#addStates(step, before, after, replaced);
    }
    this.onProgress?.(steps, this.#restoringIn !== undefined);
  }

  #addStates(
    step: Entry,
    before: Uint8Array | undefined,
    after: Uint8Array,
    replaced: StatePath[],
  ): void {
    const { states, parts, failedUpTo } = this.#writesOf(step);
    const latest = states.at(-1);
    const from =
      before ?? this.#codec.copyOf(this.#transaction.activation.committedState(), "state");
    const continues =
      latest !== undefined &&
      latest.sequence > failedUpTo &&
      parts.at(-1)?.states !== states.length &&
      Buffer.compare(latest.after, from) === 0;
    if (continues) states.pop();
    states.push({
      before: continues ? latest.before : from,
      after,
      sequence: this.#sequence,
      replaced: [...new Set([...((continues && latest.replaced) || []), ...replaced])],
    });
  }

  /** The writes of a running step, for adding one. */
  #writesOf(step: Entry): StepWrites {
    this.#writes ??= new Map();
    const writes = getOrCreate(this.#writes, step, noWrites);
    const { states, rows, changes, parts } = writes;
    const { history, isAtStart } = this.#running.get(step) as Attempt;
    const last = parts.at(-1)?.time;
    if (last?.after !== history.delivered || last.isAtStart !== isAtStart) {
      const time = { after: history.delivered, isAtStart };
      parts.push({ time, states: states.length, rows: rows.length, changes: changes.length });
    }
    return writes;
  }

  /** Returns those of the steps that are running. */
  #blame(steps: Iterable<Entry>): Entry[] {
    const running = [...steps].filter((step) => this.#running.has(step));
    for (const step of running) (this.#running.get(step) as Attempt).hasChanged = true;
    return running;
  }

  /** Returns `#before` itself if the state still equals it. */
  #encode(): Uint8Array | null {
    const codec = this.#codec;
    try {
      const length = codec.encode(this.#transaction.activation.state, "state");
      if (this.#before && codec.equals(length, this.#before, 0)) return this.#before;
      return new Uint8Array(codec.view(length));
    } catch {
      // The state cannot be encoded, which is allowed until the commit. No change can be detected in such a state.
      return null;
    }
  }
}
