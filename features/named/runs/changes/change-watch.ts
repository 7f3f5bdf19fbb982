/**
 * Finds out which step or tool changes the action's transaction. A finished step never runs again, so a crash would lose
 * such a change, and the run fails instead. A model's tool cannot leave a change to the code after it, so its changes
 * are stored with its outcome.
 *
 * Any code may have a reference to the state, so a change of it shows only in a comparison. Time is therefore divided
 * into periods, each owned by the step whose code runs or else by the action, and the state is compared between them.
 * An action that has not used its state needs no comparison.
 */

import { afterMicrotasks } from "../../../../base/platform/scheduler.ts";
import { CONTROL_TURNS } from "../../../../mailbox/layout.ts";
import { StateOutline } from "../../state/state-outline.ts";
import type { ByteString } from "../../stores/ordered-keys.ts";
import type { Change } from "../../transaction.ts";
import { fieldsIn, WHOLE_STATE, watchFields } from "./field-reads.ts";
import { stateChangeOf } from "./state-changes.ts";
import type { StepObserver, StepTracer } from "./step-tracer.ts";
import {
  type ChangedRun,
  isSubscriberRow,
  type StoredChange,
  storedChangeOf,
  type TimedChange,
} from "./stored-changes.ts";

/**
 * Limit on the state's size times the continuations of one attempt, bytes. Beyond it, the attempt's period ends only
 * when other code is known to run, so that a step which reads a long stream does not block its thread with comparisons.
 */
const MAX_COMPARED_BYTES = 4 * 1024 * 1024;
/** A run lets its thread's other work in after it has compared this much of its state, bytes. */
const SLICE_BYTES = 256 * 1024;
/** This many ends of steps count as a turn of the thread. */
const ENDS_PER_TURN = 8;

const NO_ENCODING: StoredChange = {
  type: "lost",
  reason: "the state had a value that cannot be stored",
};

const SUBJECTS = {
  state: "changes its state",
  row: "writes a row",
  send: "makes a one-way call",
  schedule: "changes its schedule",
  event: "emits an event",
  destroy: "destroys its agent",
};

/** What {@link ChangeWatch} needs of a `Run`. */
interface WatchedRun extends ChangedRun {
  /** Fails the run, and returns its error. */
  refuse(code: "MESH_STEP_CHANGES", problem: string): Error;
}

/** What {@link ChangeWatch.begin} needs to know of a step or tool. */
export interface StepToWatch {
  readonly name: string;
  /** The history that has the step. */
  readonly history: { readonly delivered: number };
  /** Gets its changes, and those of the tools inside it. Undefined for a step that must make none. */
  readonly changes: TimedChange[] | undefined;
  /** The step or tool that it is inside of. */
  readonly outer: WatchedStep | undefined;
  /** Gives its code, and that of the steps inside it, other values in the state. See `FormerOverlap`. */
  readonly view?: { show(): void; hide(): void } | undefined;
}

/** One attempt of a step or tool. */
export interface WatchedStep extends StepToWatch {
  readonly observer: ChangeWatch;
  isOver: boolean;
  comparedBytes: number;
  /** The fields of the state that its code has read, and that of the steps inside it. */
  reads: Set<string> | undefined;
}

/** The fields of the state on which the outcome of a step may depend, because it or a step around it has read them. */
export function fieldsReadBy(step: WatchedStep | undefined): string[] {
  return step === undefined
    ? []
    : [...new Set([...(step.reads ?? []), ...fieldsReadBy(step.outer)])];
}

/** Follows the steps and tools of one attempt of a run. */
export class ChangeWatch implements StepObserver<WatchedStep> {
  readonly #run: WatchedRun;
  readonly #tracer: StepTracer<WatchedStep>;
  /** The rows that have been read while steps are open, as they were then. */
  readonly #readRows = new Map<ByteString, Uint8Array | undefined>();
  #openSteps = 0;
  /** The owner of the current period; undefined for the action. */
  #owner: WatchedStep | undefined;
  /** The encoded state when the period began; null if it had no encoding, undefined if it is not watched. */
  #before: Uint8Array | null | undefined;
  /** Its objects at that time, if the owner's changes are stored. */
  #outline: StateOutline | undefined;
  /** Ends the watch of the fields that the owner reads. */
  #unwatchFields: (() => void) | undefined;
  /** Whether {@link within} has set the owner. */
  #isPinned = false;
  /** Whether the microtasks in progress may include code that the tracer does not announce. */
  #isGuarded = false;
  #isClosed = false;
  #sequence = 0;
  #sliceBytes = 0;
  #ends = 0;

  constructor(run: WatchedRun, tracer: StepTracer<WatchedStep>) {
    this.#run = run;
    this.#tracer = tracer;
  }

  /** Call it before an attempt, and then run the attempt's function {@link within} the result. */
  begin({ name, history, changes, outer, view }: StepToWatch): WatchedStep {
    this.#openSteps++;
    return {
      name,
      history,
      changes,
      outer,
      view: view ?? outer?.view,
      observer: this,
      isOver: false,
      comparedBytes: 0,
      reads: undefined,
    };
  }

  /** From now on, what the attempt's code changes counts as its caller's. */
  end(step: WatchedStep): void {
    if (step.isOver) return;
    if (isInside(this.#owner, step)) this.#switchTo(step.outer);
    step.isOver = true;
    // Many steps can end without a pause, which the watchdog must not take for a hang.
    if (++this.#ends % ENDS_PER_TURN === 0)
      this.#run.transaction.cell.host.thread.view.control[CONTROL_TURNS]++;
    if (--this.#openSteps === 0) this.#unwatch();
  }

  /** Runs `work` as code of `step`, or else of the action. */
  within<T>(step: WatchedStep | undefined, work: () => T): T {
    const [owner, wasPinned] = [this.#owner, this.#isPinned];
    const isFirstPeriod = this.#before === undefined;
    if (this.#run.transaction.hasState) this.#watchState();
    // A state that was encoded just now needs no comparison.
    if (isFirstPeriod) this.#beginPeriod(this.#openFrom(step));
    else this.#switchTo(step);
    this.#isPinned = true;
    try {
      return work();
    } finally {
      this.#isPinned = wasPinned;
      if (wasPinned || owner !== undefined) this.#switchTo(owner);
      else this.onLeave();
      if (this.#owner !== undefined && this.#before !== undefined) this.#tracer.switchTo(this);
    }
  }

  /** Call it when the run's attempt ends. */
  close(): void {
    this.#isClosed = true;
    this.#unwatch();
  }

  closeIfDead(): void {
    if (!this.#run.transaction.cell.alive) this.close();
  }

  /** Whether the comparisons since it last returned true have taken long. Each step of a fan-out causes several. */
  takeSlice(): boolean {
    if (this.#sliceBytes < SLICE_BYTES) return false;
    this.#sliceBytes = 0;
    return true;
  }

  /** Call it before any code gets an outcome, or the result of a read. */
  onOutcome(): void {
    if (this.#before === undefined) return;
    this.#switchTo(undefined);
    this.#guard();
  }

  /** Call it before any code gets or replaces the state. */
  onStateAccess(): void {
    if (this.#openSteps === 0 || this.#isClosed) return;
    const step = this.#stepNow();
    if (this.#before !== undefined && step === this.#owner) return;
    if (this.#before === undefined) {
      this.#watchState();
      this.#beginPeriod(step);
    } else this.#switchTo(step);
    this.#tracer.switchTo(this);
    this.#guard();
  }

  /** Call it for each row that a read returns, or does not find. */
  onRowRead(key: ByteString, value: Uint8Array | undefined): void {
    if (this.#stepNow()?.changes !== undefined) this.#readRows.set(key, value);
  }

  /** Call it before a change other than of the state. Throws MESH_STEP_CHANGES. */
  onChange(change: Change): void {
    const step = this.#stepNow();
    if (step === undefined || (change.type === "row" && isSubscriberRow(change.key))) return;
    const refusal = this.#refusalOf(step, change.type);
    if (refusal !== undefined) throw refusal;
    this.#add(step, storedChangeOf(this.#run.transaction, change, this.#readRows));
  }

  onEnter(entered: WatchedStep): void {
    const step = this.#openFrom(entered);
    const owner = this.#owner;
    if (step === undefined) this.onLeave();
    if (step === undefined || step === owner || this.#isPinned) return;
    // It does not matter which of two steps has made a change that neither may make.
    const isSame = owner !== undefined && (owner.changes ?? step.changes) === undefined;
    if (isSame && hasLongPeriod(owner) && hasLongPeriod(step)) return;
    step.comparedBytes += this.#before?.length ?? 0;
    this.#switchTo(step);
  }

  onReturn(): void {
    // Otherwise the period lasts until other code is announced, so a chain of microtasks costs one comparison.
    if (this.#isGuarded) this.onLeave();
  }

  onLeave(): void {
    const owner = this.#owner;
    if (owner !== undefined && !this.#isPinned && !hasLongPeriod(owner)) this.#switchTo(undefined);
  }

  get #isLive(): boolean {
    const { isOver, cell } = this.#run.transaction;
    return !isOver && cell.alive;
  }

  #guard(): void {
    if (this.#isGuarded) return;
    this.#isGuarded = true;
    afterMicrotasks(() => {
      this.#isGuarded = false;
      this.onLeave();
    });
  }

  #stepNow(): WatchedStep | undefined {
    if (this.#openSteps === 0 || this.#isClosed) return undefined;
    return this.#isPinned ? this.#owner : this.#openFrom(this.#tracer.stepNow());
  }

  /** The innermost open step of this run, among `step` and those around it. */
  #openFrom(step: WatchedStep | undefined): WatchedStep | undefined {
    if (step?.observer !== this) return undefined;
    return step.isOver ? this.#openFrom(step.outer) : step;
  }

  #watchState(): void {
    if (this.#before !== undefined || this.#openSteps === 0 || this.#isClosed) return;
    this.#before = this.#encode();
    this.#tracer.start(this);
  }

  #unwatch(): void {
    this.#tracer.stop(this);
    this.#unwatchFields?.();
    this.#readRows.clear();
    this.#before = undefined;
    this.#outline = undefined;
    this.#owner = undefined;
  }

  #switchTo(given: WatchedStep | undefined): void {
    const step = this.#openFrom(given);
    if (step === this.#owner) return;
    this.#unwatchFields?.();
    this.#owner?.view?.hide();
    this.#compare();
    this.#beginPeriod(step);
  }

  #beginPeriod(step: WatchedStep | undefined): void {
    const { codec, transaction } = this.#run;
    const isStored = step?.changes !== undefined && this.#before && this.#isLive;
    this.#owner = step;
    this.#outline = isStored ? new StateOutline(codec, transaction.activation.state) : undefined;
    step?.view?.show();
    const mayRead = step !== undefined && this.#before !== undefined && this.#isLive;
    this.#unwatchFields = mayRead ? noteReads(step, transaction.activation.state) : undefined;
  }

  /** Gives any change of the state since the last comparison to the period's owner. */
  #compare(): void {
    const { transaction, codec } = this.#run;
    const [before, step] = [this.#before, this.#owner];
    if (before === undefined || !this.#isLive) return;
    const after = this.#encode();
    this.#before = after;
    this.#sliceBytes += after?.length ?? 0;
    if (step === undefined || (after !== null && after === before)) return;
    if (after !== before && this.#refusalOf(step, "state") !== undefined) return;
    if (step.changes === undefined) return;
    const difference = after && this.#outline?.differenceTo(transaction.activation.state);
    this.#add(step, before && difference ? stateChangeOf(codec, before, difference) : NO_ENCODING);
  }

  /** Returns `#before` itself if the state still equals it. */
  #encode(): Uint8Array | null {
    const { transaction, codec } = this.#run;
    try {
      const length = codec.encode(transaction.activation.state, "state");
      if (this.#before && codec.equals(length, this.#before, 0)) return this.#before;
      return new Uint8Array(codec.view(length));
    } catch {
      // A state needs an encoding only at its commit.
      return null;
    }
  }

  /** Fails the run if `step`, or one around it, must make no change. */
  #refusalOf(step: WatchedStep | undefined, type: keyof typeof SUBJECTS): Error | undefined {
    if (step === undefined) return undefined;
    if (step.changes !== undefined) return this.#refusalOf(this.#openFrom(step.outer), type);
    const problem =
      `${SUBJECTS[type]} inside the step ${JSON.stringify(step.name)}, which a replay would skip; ` +
      "return a value from the step, and make the change after it";
    return this.#run.refuse("MESH_STEP_CHANGES", problem);
  }

  #add(innermost: WatchedStep, change: StoredChange): void {
    const sequence = ++this.#sequence;
    for (let step: WatchedStep | undefined = innermost; step; step = this.#openFrom(step.outer))
      step.changes?.push({ after: step.history.delivered, sequence, change });
  }
}

/** Notes the fields that are read as those of `step`, until the returned function is called. */
function noteReads(step: WatchedStep, state: unknown): (() => void) | undefined {
  const note = (field: string): void => {
    for (let each: WatchedStep | undefined = step; each; each = each.outer) {
      each.reads ??= new Set();
      each.reads.add(field);
    }
  };
  const unread = fieldsIn(state)?.filter((field) => !step.reads?.has(field));
  if (unread === undefined) return void note(WHOLE_STATE);
  return watchFields(state as object, unread, (field, use) => use === "read" && note(field));
}

function hasLongPeriod({ comparedBytes }: WatchedStep): boolean {
  return comparedBytes > MAX_COMPARED_BYTES;
}

function isInside(inner: WatchedStep | undefined, step: WatchedStep): boolean {
  return inner !== undefined && (inner === step || isInside(inner.outer, step));
}
