import { attempt } from "../../coordination/primitives/values.ts";
import { JointChanges, resultAt, type StoredJoint } from "./joint-changes.ts";
import type { Entry } from "./records.ts";
import type { StepChanges } from "./step-changes.ts";
import {
  type ChangedRun,
  changesOf,
  editsOf,
  type StoredChange,
  type StoredChanges,
} from "./stored-changes.ts";

/** What {@link OverlappingSteps} needs of a `Run`. */
export interface OverlappingRun extends ChangedRun {
  readonly changes: StepChanges | undefined;
  hasChangedStepIn(step: Entry): boolean;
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
 * the joint result, and a replay restores that. Once a step with changes has failed, every outcome stores the result,
 * because a crash can make any outcome the last one.
 */
export class OverlappingSteps {
  readonly #run: OverlappingRun;
  /** Those of the enclosing history. */
  readonly #outer: OverlappingSteps | undefined;
  readonly #open = new Set<OpenStep>();
  /** The results of earlier attempts, by the order of their outcomes. */
  readonly #stored = new Map<number, StoredJoint>();
  /** For each `delivered` of those results, the highest order. */
  readonly #due = new Map<number, number>();
  // The fields below are reset whenever no step is open.
  #hasOverlap = false;
  #joint: JointChanges | undefined;
  /** The last result that was stored, from which the next one stores its difference. */
  #latest: { readonly order: number; readonly result: unknown } | undefined;
  /** The completions since a result was last restored. */
  #completions: Completion[] = [];

  /** `recorded` are the entries whose results a replay is to restore. */
  constructor(
    run: OverlappingRun,
    outer: OverlappingSteps | undefined,
    recorded: readonly Entry[],
  ) {
    this.#run = run;
    this.#outer = outer;
    for (const { order, jointChanges } of recorded) {
      if (order === undefined || jointChanges === undefined) continue;
      const joint = run.codec.decode(new Uint8Array(jointChanges)) as StoredJoint;
      const { delivered = order - 1 } = joint;
      this.#stored.set(order, joint);
      this.#due.set(delivered, Math.max(order, this.#due.get(delivered) ?? 0));
    }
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
    this.#completions = [];
  }

  /** Notes what a finished step has changed in this attempt of the run. */
  add({ position }: Entry, changes: StoredChanges, hasFailed: boolean): void {
    this.#joint ??= new JointChanges(this.#run, changes.mark);
    this.#joint.add(position, changes, hasFailed);
  }

  onCompleted(completion: Completion): void {
    this.add(completion.entry, completion.changes, false);
    (this.#enclosingOverlap() ?? this).#completions.push(completion);
  }

  /** The outermost overlap that an enclosing step is part of. Its result then includes the changes of these steps. */
  #enclosingOverlap(): OverlappingSteps | undefined {
    const outer = this.#outer;
    return outer && (outer.#enclosingOverlap() ?? (outer.#hasOverlap ? outer : undefined));
  }

  /** Call it when the outcome `order` of a step is recorded. Returns its `jointChanges`, if it needs any. */
  record(
    order: number,
    delivered: number,
    encode: (joint: StoredJoint, hasFailedStep: boolean) => Uint8Array | undefined,
  ): Uint8Array | undefined {
    const joint = this.#joint;
    if (joint === undefined || !this.#hasOverlap || this.#enclosingOverlap()) return undefined;
    const running: Entry[] = [];
    for (const { entry } of this.#open) {
      if (entry === undefined || entry.order !== undefined) continue;
      if (!joint.hasFailedStep) return undefined;
      running.push(entry);
    }
    if (!this.#includeRunning(joint, running)) return undefined;
    // A state may have no encoding until its commit.
    const result = attempt(() => this.#copyOf(joint.result()));
    if (!result) return undefined;
    const latest = this.#latest;
    const stored = latest ? { base: latest.order, edits: editsOf(latest.result, result) } : result;
    const encoded = encode({ ...stored, delivered }, joint.hasFailedStep);
    if (encoded !== undefined) this.#latest = { order, result };
    return encoded;
  }

  /**
   * A running step's part of a shared value cannot be taken out. So the result includes all that such a step has changed,
   * as if that attempt had failed. Returns false if a finished step inside it would then count twice.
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
        if (!joint.intersects(changes)) continue;
        if (run.hasChangedStepIn(entry)) return false;
        joint.addUnfinished(entry.position, changes);
        left.delete(entry);
      }
    }
    return true;
  }

  /** The order of the outcome whose result a replay has to restore after the code has got the outcome `delivered`. */
  dueAfter(delivered: number): number | undefined {
    const order = this.#due.get(delivered);
    if (order === undefined || this.#enclosingOverlap()) return undefined;
    // A step that was running then has finished since. The replay makes all its changes, so only a later result fits.
    for (const { entry } of this.#open)
      if ((entry?.order ?? 0) > order && (entry?.isRepeated || entry?.changes)) return undefined;
    return order;
  }

  /** Call it when the steps up to the outcome `order` have made their changes again. */
  restore(order: number, repeat: (change: StoredChange) => void): void {
    const result = resultAt(this.#stored, order);
    if (result === undefined) return;
    if (this.#joint?.restore(this.#copyOf(result), repeat)) this.#completions = [];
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
