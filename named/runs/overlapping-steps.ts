import { attempt } from "../../coordination/primitives/values.ts";
import { JointChanges } from "./joint-changes.ts";
import type { Entry } from "./records.ts";
import type { StepChanges } from "./step-changes.ts";
import {
  type ChangedRun,
  changesOf,
  editsOf,
  notStoredError,
  type StoredChange,
  type StoredChanges,
} from "./stored-changes.ts";
import { INTERIM, jointsOf, resultAt, type StoredJoint } from "./stored-joints.ts";

/** What {@link OverlappingSteps} needs of a `Run`. */
export interface OverlappingRun extends ChangedRun {
  readonly changes: StepChanges | undefined;
  readonly changeLog: {
    encodeJoint(entry: Entry, joint: StoredJoint, hasFailedStep: boolean): Uint8Array | undefined;
  };
  allIn(step: Entry): Set<Entry>;
  touch(entry: Entry): void;
}

/** What {@link OverlappingSteps} needs of its `RunHistory`. */
export interface OverlappingHistory {
  /** The orders of the last outcome that is recorded, and of the last one that the code has got. */
  readonly lastOrder: number;
  readonly delivered: number;
  /** The number of operations whose outcomes the code has not got. */
  readonly waiting: number;
}

/** The step that a history is inside of, and the steps of that step's own history. */
export interface EnclosingStep {
  readonly step: Entry;
  readonly overlaps: OverlappingSteps;
}

/** A step or tool whose outcome the code has not got. */
interface OpenStep {
  readonly entry: Entry | undefined;
}

/** A successful step that has failed in a replay, with the stored changes that have completed it. */
interface Completion {
  readonly entry: Entry;
  readonly error: unknown;
  readonly changes: StoredChanges;
}

/**
 * The steps of one history that overlap each other, or their caller's code. A replay makes their changes in another
 * order: it runs some steps again, and restores the changes of the failed ones. So the last outcome of an overlap stores
 * the joint result, and a replay restores that. Once code with changes has failed, every outcome stores the result,
 * because a crash can make any outcome the last one.
 *
 * A part of an open step can fail too: one of its attempts, or a step inside it. The open step's entry then stores an
 * interim result, which the next result replaces.
 */
export class OverlappingSteps {
  readonly #run: OverlappingRun;
  readonly #history: OverlappingHistory;
  /** Outermost first. */
  readonly #enclosing: readonly EnclosingStep[];
  readonly #open = new Set<OpenStep>();
  /** The results of earlier attempts, by the order of their outcomes. */
  readonly #stored: ReadonlyMap<number, StoredJoint>;
  /** For each `delivered` of those results, the highest order. */
  readonly #due = new Map<number, number>();
  /** The open step that has the interim result. */
  #interimStep: Entry | undefined;
  // The fields below are reset whenever no step is open.
  #hasOverlap = false;
  #joint: JointChanges | undefined;
  /** The last result of an outcome, from which the next one stores its difference. */
  #latest: { readonly order: number; readonly result: unknown } | undefined;
  /** The steps inside the open ones whose changes their running attempts have made. */
  #finishedInside: Set<Entry> | undefined;
  /** The completions since a result was last restored. */
  #completions: Completion[] = [];

  /** `recorded` are the entries whose results a replay is to restore. */
  constructor(
    run: OverlappingRun,
    history: OverlappingHistory,
    outer: EnclosingStep | undefined,
    recorded: readonly Entry[],
  ) {
    this.#run = run;
    this.#history = history;
    this.#enclosing = outer === undefined ? [] : [...outer.overlaps.#enclosing, outer];
    this.#stored = jointsOf(run.codec, recorded);
    this.#interimStep = recorded.find(({ order, jointChanges }) => !order && jointChanges);
    for (const [order, { delivered = order - 1 }] of this.#stored)
      this.#due.set(delivered, Math.max(order, this.#due.get(delivered) ?? 0));
  }

  /** Whether the open steps overlap other code, here or around an enclosing step. */
  get hasOverlap(): boolean {
    return this.#hasOverlap || this.#enclosing.some(({ overlaps }) => overlaps.#hasOverlap);
  }

  /** Call it when the code asks for a step or tool. */
  onAsked(step: OpenStep): void {
    if (this.#open.add(step).size > 1) this.#hasOverlap = true;
  }

  /** Call it when the code gets an outcome of any type. */
  onDelivered(wait: OpenStep | undefined): void {
    if (wait !== undefined) this.#open.delete(wait);
    this.#hasOverlap = this.#open.size > 0;
    if (this.#hasOverlap) return;
    this.#joint = undefined;
    this.#latest = undefined;
    this.#finishedInside = undefined;
    this.#completions = [];
  }

  /** Notes what a finished step has changed in this attempt of the run. */
  add(entry: Entry, changes: StoredChanges, hasFailed: boolean): void {
    this.#jointFor(changes.mark).add(entry.position, changes, hasFailed);
    for (const { overlaps } of this.#enclosing)
      overlaps.#finishedInside = (overlaps.#finishedInside ?? new Set()).add(entry);
    const owner = hasFailed ? this.#ownerOfFailure() : undefined;
    if (owner === undefined) return;
    owner.overlaps.#jointFor(changes.mark).addOverwritten(changes);
    owner.overlaps.#onFailedPart(owner.step);
  }

  /** Call it when an attempt of a step that has changed the transaction has failed, and another will follow. */
  onFailedAttempt(entry: Entry): void {
    const { overlaps, step } = this.#ownerOfFailure() ?? { overlaps: this, step: entry };
    for (const inner of this.#run.allIn(entry)) {
      // The next attempt runs the successful steps inside it again, but the changes of the failed ones are made.
      if (inner.error && inner.changes) {
        inner.changes = undefined;
        this.#run.touch(inner);
      }
      overlaps.#finishedInside?.delete(inner);
      overlaps.#joint?.exclude(inner.position);
    }
    overlaps.#onFailedPart(step);
  }

  /** The outermost enclosing step that is part of an overlap, or may become so. */
  #ownerOfFailure(): EnclosingStep | undefined {
    return this.#enclosing.find(
      ({ overlaps }) => overlaps.#storesResults || overlaps.#history.waiting > 1,
    );
  }

  #onFailedPart(step: Entry): void {
    this.#jointFor(undefined).addFailedPart(step.position);
    if (step.order === undefined) this.record(step);
  }

  #jointFor(mark: StoredChanges["mark"] | undefined): JointChanges {
    this.#joint ??= new JointChanges(this.#run, mark ?? this.#run.stateMark());
    return this.#joint;
  }

  /** Whether the restored result of an enclosing overlap has the changes of this finished step. */
  isRestored({ position }: Entry): boolean {
    return this.#enclosing.some(({ overlaps }) => overlaps.#joint?.restoredSteps.has(position));
  }

  onCompleted(completion: Completion): void {
    this.add(completion.entry, completion.changes, false);
    (this.#enclosingOverlap() ?? this).#completions.push(completion);
  }

  get #storesResults(): boolean {
    return this.#hasOverlap || this.#joint?.hasFailedParts === true;
  }

  /** The outermost overlap that an enclosing step is part of. Its result then includes the changes of these steps. */
  #enclosingOverlap(): OverlappingSteps | undefined {
    return this.#enclosing.find(({ overlaps }) => overlaps.#storesResults)?.overlaps;
  }

  /** Sets the `jointChanges` of a step. Call it when the step's outcome is recorded. */
  record(step: Entry): void {
    const encoded = this.#encodeResult(step);
    const replaced = this.#interimStep;
    if (replaced !== undefined) {
      replaced.jointChanges = undefined;
      this.#run.touch(replaced);
    }
    this.#interimStep = step.order === undefined ? step : undefined;
    if (encoded !== step.jointChanges) step.jointChanges = encoded;
    this.#run.touch(step);
  }

  #encodeResult(step: Entry): Uint8Array | undefined {
    const joint = this.#joint;
    if (joint === undefined || !this.#storesResults || this.#enclosingOverlap()) return undefined;
    const running: Entry[] = [];
    for (const { entry } of this.#open) {
      if (entry === undefined || entry.order !== undefined) continue;
      if (!joint.hasFailedStep && !joint.hasFailedParts) return undefined;
      running.push(entry);
    }
    if (!this.#includeRunning(joint, running)) return undefined;
    const { codec, changeLog } = this.#run;
    const { order } = step;
    const { delivered, lastOrder } = this.#history;
    const place = { delivered, ...(order === undefined && { order: lastOrder + INTERIM }) };
    // A state may have no encoding until its commit.
    const result = attempt(() => this.#copyOf(joint.result()));
    const latest = this.#latest;
    const stored =
      result && latest ? { base: latest.order, edits: editsOf(latest.result, result) } : result;
    const encoded =
      stored && changeLog.encodeJoint(step, { ...stored, ...place }, joint.hasFailedStep);
    if (encoded === undefined && this.#hasOverlap && joint.needsResult)
      return codec.copyOf({ isMissing: true, ...place }, "state");
    if (encoded !== undefined && order !== undefined) this.#latest = { order, result };
    return encoded;
  }

  /**
   * A running step's part of a shared value cannot be taken out. So the result includes all that such a step has changed,
   * as if that attempt had failed. Only to keep another step's failed attempts, that is not worth repeating the changes
   * of a step in its first attempt: it then returns false.
   */
  #includeRunning(joint: JointChanges, running: readonly Entry[]): boolean {
    const run = this.#run;
    const left = new Map<Entry, StoredChanges>();
    for (const entry of running) {
      const writes = run.changes?.writesOf(entry);
      if (writes === undefined) continue;
      writes.stored ??= changesOf(run, writes);
      left.set(entry, writes.stored);
    }
    for (let size = 0; size !== left.size; ) {
      size = left.size;
      for (const [entry, changes] of left) {
        if (!joint.dependsOn(entry.position, changes)) continue;
        if (!joint.hasFailedStep && entry.failedAttempts === undefined) return false;
        const finished = [...run.allIn(entry)].filter((each) => this.#finishedInside?.has(each));
        joint.addUnfinished(entry.position, changes, finished);
        left.delete(entry);
      }
    }
    return true;
  }

  /** The order of the result that a replay has to restore before the code gets its next outcome. */
  get due(): number | undefined {
    const order = this.#due.get(this.#history.delivered);
    if (order === undefined || this.#enclosingOverlap()) return undefined;
    // A step that was running then has finished since. The replay makes all its changes, so only a later result fits.
    for (const { entry } of this.#open)
      if ((entry?.order ?? 0) > order && (entry?.isRepeated || entry?.changes)) return undefined;
    return order;
  }

  /** Call it when the steps up to the outcome `order` have made their changes again. Throws MESH_STEP_LIMIT. */
  restore(order: number, repeat: (change: StoredChange) => void): void {
    this.#due.delete(this.#history.delivered);
    const result = resultAt(this.#stored, order);
    if (result === undefined) throw notStoredError();
    if (this.#jointFor(undefined).restore(this.#copyOf(result), repeat)) this.#completions = [];
  }

  /**
   * Call it before a replay delivers an outcome. If that ends the overlap or the replay, returns a completion that may
   * have overwritten another step's change.
   */
  conflictAt(wait: OpenStep | undefined, endsReplay: boolean): Completion | undefined {
    const endsOverlap = wait !== undefined && this.#open.size === 1 && this.#open.has(wait);
    if (!endsOverlap && !endsReplay) return undefined;
    return this.#completions.find(({ changes }) => this.#joint?.isShared(changes));
  }

  #copyOf<T>(value: T): T {
    const { codec } = this.#run;
    return codec.decode(codec.copyOf(value, "state")) as T;
  }
}
