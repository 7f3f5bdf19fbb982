import { attempt } from "../../../coordination/primitives/values.ts";
import type { Entry } from "../stored/records.ts";
import { JointChanges, type JointResult, type OpenPatch } from "./joint-changes.ts";
import { OutputOrder } from "./output-order.ts";
import { patchesOf } from "./patches.ts";
import type { StepChanges } from "./step-changes.ts";
import {
  type ChangedRun,
  editsOf,
  isValidFor,
  notStoredError,
  noWrites,
  type StoredChanges,
  storedOthers,
} from "./stored-changes.ts";
import { jointsOf, ResultPlaces, resultAt, type StoredJoint } from "./stored-joints.ts";

/**
 * Limits on the results that are stored while steps still run, because their cost grows with the square of the steps:
 * the running steps, and the changes in all such results of an overlap. Without them, a replay only merges.
 */
const MAX_RUNNING_STEPS = 64;
const MAX_PARTIAL_CHANGES = 10_000;

/** What {@link OverlappingSteps} needs of a `Run`. */
export interface OverlappingRun extends ChangedRun {
  readonly changes: StepChanges | undefined;
  readonly changeLog: {
    encodeJoint(entry: Entry, joint: StoredJoint, hasFailedStep: boolean): Uint8Array | undefined;
  };
}

/** What {@link OverlappingSteps} needs of its `RunHistory`. */
export interface OverlappingHistory {
  /** The order of the last outcome that the code has got. */
  readonly delivered: number;
}

/** The step that a history is inside of, and the steps of that step's own history. */
export interface EnclosingStep {
  readonly step: Entry;
  readonly overlaps: OverlappingSteps;
}

/** A step or tool whose outcome the code has not got. */
interface OpenStep {
  readonly entry: Entry | undefined;
  readonly hasRepeatedFailures: boolean;
}

/** A successful step that has failed in a replay, with the stored changes that have completed it. */
interface Completion {
  readonly entry: Entry;
  readonly error: unknown;
  readonly changes: StoredChanges;
}

/** Replaces what a repeated step has `made` with its `first` changes. */
interface Correction {
  readonly made: StoredChanges;
  readonly first: StoredChanges;
  /** If so, it precedes the step's outcome. Otherwise it comes with the result, and only if all steps can be corrected. */
  readonly isCertain: boolean;
  correct(): void;
}

/** The changes that a repeated step has left out. */
interface Omission {
  /** False if it has only left out a call or the like, which a step that is still open may make in its place. */
  readonly isCertain: boolean;
  complete(): void;
}

/**
 * The steps of one history that overlap each other, or their caller's code. A replay makes their changes in another
 * order: it runs some steps again, and restores the changes of the failed ones. So the last outcome of an overlap stores
 * the joint result, and a replay restores that. Once code with changes has failed, every outcome stores the result,
 * because a crash can make any outcome the last one. Such a result also has what a replay needs to undo the changes of
 * the steps that were still open.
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
  /** The orders of the results that a replay is certain to restore, ascending. */
  readonly #certain: readonly number[];
  /** Caches {@link resultFor}. */
  #coming: { readonly order: number; readonly places: ResultPlaces | undefined } | undefined;
  // The fields below are reset whenever no step is open.
  #hasOverlap = false;
  #partialChanges = 0;
  #since = 0;
  #outputs: OutputOrder | undefined;
  #corrections: Map<Entry, Correction> | undefined;
  #joint: JointChanges | undefined;
  /** The last result of an outcome, from which the next one stores its difference. */
  #latest: { readonly order: number; readonly result: unknown } | undefined;
  /** The completions since a result was last restored. */
  #completions: Completion[] = [];
  /** Undefined once a repeated step has made a change that it had not made before. */
  #omissions: Omission[] | undefined = [];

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
    for (const [order, { delivered = order - 1 }] of this.#stored)
      this.#due.set(delivered, Math.max(order, this.#due.get(delivered) ?? 0));
    const last = recorded.reduce(
      (most, { type, order = 0 }) => (type === "step" ? Math.max(most, order) : most),
      0,
    );
    this.#certain = [...this.#stored]
      .flatMap(([order, { isPartial }]) => (!isPartial || order === last ? order : []))
      .sort((a, b) => a - b);
  }

  /** Whether the open steps overlap other code, here or around an enclosing step. */
  get hasOverlap(): boolean {
    return this.#hasOverlap || this.#enclosing.some(({ overlaps }) => overlaps.#hasOverlap);
  }

  /** Call it when the code asks for a step or tool. */
  onAsked(step: OpenStep): void {
    if (this.#open.size === 0) {
      this.#since = this.#history.delivered;
      this.#outputs = new OutputOrder(this.#run);
    }
    if (this.#open.add(step).size > 1) this.#hasOverlap = true;
  }

  /** Call it when the code gets an outcome of any type. */
  onDelivered(wait: OpenStep | undefined): void {
    if (wait !== undefined) this.#open.delete(wait);
    this.#hasOverlap = this.#open.size > 0;
    if (this.#hasOverlap) return;
    this.#joint = undefined;
    this.#latest = undefined;
    this.#outputs = undefined;
    this.#corrections = undefined;
    this.#partialChanges = 0;
    this.#completions = [];
    this.#omissions = [];
  }

  /** Notes what a finished step has changed in this attempt of the run. */
  add(changes: StoredChanges, hasFailed: boolean): void {
    this.#jointFor(changes.mark).add(changes);
    if (hasFailed) this.onFailure(changes);
  }

  /** Notes the changes of a step or attempt that has failed. */
  onFailure(changes: StoredChanges): void {
    this.#jointFor(changes.mark).addOverwritten(changes);
    this.#enclosing.at(-1)?.overlaps.onFailure(changes);
  }

  #jointFor(mark: StoredChanges["mark"] | undefined): JointChanges {
    this.#joint ??= new JointChanges(this.#run, mark ?? this.#run.stateMark());
    return this.#joint;
  }

  onCompleted(completion: Completion): void {
    this.add(completion.changes, false);
    (this.#enclosingOverlap() ?? this).#completions.push(completion);
  }

  /** If the replay will restore a result with the changes of this finished step: its places. */
  resultFor(step: Entry): ResultPlaces | undefined {
    const order = this.#certain.find((each) => each >= (step.order ?? 0));
    if (order === undefined || this.#enclosingOverlap() !== undefined) return undefined;
    if ((this.#stored.get(order)?.since ?? 0) >= (step.order ?? 0)) return undefined;
    if (this.#coming?.order !== order) {
      const result = resultAt(this.#stored, order);
      const applies = result && !result.hasDroppedOutcomes && isValidFor(this.#run, result.mark);
      this.#coming = { order, places: applies ? new ResultPlaces(result) : undefined };
    }
    return this.#coming.places;
  }

  /** Call it instead of {@link add} for a repeated step that a coming result contradicts. */
  correctLater(step: Entry, correction: Correction): void {
    this.#corrections ??= new Map();
    this.#corrections.set(step, correction);
  }

  #correct(step: Entry, { made, first, isCertain, correct }: Correction): void {
    this.#corrections?.delete(step);
    const applies = isCertain || this.#omissions !== undefined;
    this.add(applies ? first : made, isCertain);
    if (applies) this.#restoreAsCaller(correct);
  }

  /** Completes a step once it is known that no other has made these changes, as "the last one sends the mail" would. */
  onOmitted(omission: Omission): void {
    if (!this.hasOverlap) omission.complete();
    // Otherwise the enclosing step has the same omission.
    else if (!this.#enclosingOverlap()) this.#omissions?.push(omission);
  }

  /** Call it if a repeated step has made a change that it had not made before. */
  onDeviated(): void {
    this.#omissions = undefined;
  }

  /** Call it before a replay delivers an outcome. Throws if a completion exceeds a limit of the transaction. */
  completeAt(wait: OpenStep, endsReplay: boolean): void {
    const correction = this.#corrections?.get(wait.entry as Entry);
    if (correction?.isCertain) this.#correct(wait.entry as Entry, correction);
    if (endsReplay || this.#isLast(wait)) this.#completeOmissions();
  }

  #completeOmissions(): void {
    if (!this.#omissions?.length) return;
    const haveEnded = [...this.#open].every(({ entry }) => entry?.order !== undefined);
    for (const { isCertain, complete } of this.#omissions.splice(0))
      if (isCertain || haveEnded) this.#restoreAsCaller(complete);
  }

  #isLast(wait: OpenStep | undefined): boolean {
    return wait !== undefined && this.#open.size === 1 && this.#open.has(wait);
  }

  /** No running step of this history may be blamed for the changes. */
  #restoreAsCaller(restore: () => void): void {
    this.#run.changes?.restoreIn(this.#enclosingSteps, restore);
  }

  /** Innermost first. */
  get #enclosingSteps(): Entry[] {
    return this.#enclosing.map(({ step }) => step).reverse();
  }

  /** The outermost overlap that an enclosing step is part of. Its result then includes the changes of these steps. */
  #enclosingOverlap(): OverlappingSteps | undefined {
    return this.#enclosing.find(({ overlaps }) => overlaps.#hasOverlap)?.overlaps;
  }

  /** Sets the `jointChanges` of a step. Call it when the step's outcome is recorded. */
  record(step: Entry): void {
    const { extremes, keptWrites } = this.#joint ?? {};
    if (keptWrites?.pending.length) this.#restoreAsCaller(() => keptWrites.onEnded(step.position));
    if (extremes?.candidates.length)
      this.#restoreAsCaller(() => extremes.onEnded(step.position, !step.isFinal));
    this.#observeInterrupted();
    const encoded = this.#encodeResult(step);
    if (encoded !== step.jointChanges) step.jointChanges = encoded;
  }

  #encodeResult(step: Entry): Uint8Array | undefined {
    const joint = this.#joint;
    // A replay repeats only the last attempt.
    const isNeeded = this.#hasOverlap || step.failures?.changes !== undefined;
    if (joint === undefined || !isNeeded || this.#enclosingOverlap()) return undefined;
    const running: Entry[] = [];
    for (const { entry } of this.#open) {
      if (entry === undefined || entry.order !== undefined) continue;
      if (!joint.hasFailedStep || this.#partialChanges > MAX_PARTIAL_CHANGES) return undefined;
      if (running.push(entry) > MAX_RUNNING_STEPS) return undefined;
    }
    const { codec, changeLog } = this.#run;
    const { delivered } = this.#history;
    // A state may have no encoding until its commit.
    const result = attempt(() => this.#copyOf(this.#resultOf(joint, running)));
    const isPartial = running.length > 0;
    for (const part of result ? [result.members, result.others, result.undo ?? {}] : [])
      this.#partialChanges += Object.keys(part).length;
    const latest = this.#latest;
    const stored =
      result && latest ? { base: latest.order, edits: editsOf(latest.result, result) } : result;
    const encoded =
      stored &&
      changeLog.encodeJoint(
        step,
        { ...stored, delivered, since: this.#since, isPartial },
        joint.hasFailedStep,
      );
    if (encoded === undefined && this.#hasOverlap && joint.needsResult)
      return codec.copyOf({ isMissing: true, delivered }, "state");
    if (encoded !== undefined) this.#latest = { order: step.order as number, result };
    return encoded;
  }

  #resultOf(joint: JointChanges, running: readonly Entry[]): JointResult | undefined {
    const changes = running.flatMap((step) => this.#run.changes?.writesOf(step)?.changes ?? []);
    const result = joint.result(
      this.#patchesOf(running),
      storedOthers(this.#run.transaction, changes),
    );
    return result?.hasFailedStep || result?.isShared
      ? { ...result, order: this.#outputs?.toStored() }
      : result;
  }

  /** What these steps have changed so far, by `sequence`. */
  #patchesOf(steps: readonly Entry[]): Record<number, OpenPatch> {
    const { codec, changes } = this.#run;
    const bySequence: Record<number, OpenPatch> = {};
    for (const step of steps) {
      const { states, rows, failedUpTo } = changes?.writesOf(step) ?? noWrites();
      for (const write of [...states, ...rows]) {
        const { sequence } = write;
        const owner = { position: step.position, isOfFailedAttempt: sequence <= failedUpTo };
        for (const patch of patchesOf(codec, write)) bySequence[sequence] = { ...patch, ...owner };
      }
    }
    return bySequence;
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
  restore(order: number): void {
    this.#due.delete(this.#history.delivered);
    const result = resultAt(this.#stored, order);
    if (result === undefined) throw notStoredError();
    for (const [step, correction] of this.#corrections ?? []) this.#correct(step, correction);
    this.#completeOmissions();
    const positionsOf = (isWanted: (step: OpenStep) => boolean): Set<number> =>
      new Set([...this.#open].filter(isWanted).flatMap(({ entry }) => entry?.position ?? []));
    const isRestored = this.#jointFor(undefined).restore(this.#copyOf(result), {
      interrupted: positionsOf(({ entry }) => entry?.order === undefined),
      repeated: positionsOf(({ hasRepeatedFailures }) => hasRepeatedFailures),
      enclosing: this.#enclosingSteps,
    });
    if (isRestored) this.#completions = [];
    if (isRestored && result.order !== undefined) this.#outputs?.restore(result.order);
    this.#observeInterrupted();
  }

  /** Follows the interrupted steps for as long as they have changes to repeat. */
  #observeInterrupted(): void {
    const { changes } = this.#run;
    const { extremes, keptWrites } = this.#joint ?? {};
    if (changes === undefined || extremes === undefined) return;
    changes.onProgress =
      extremes.candidates.length > 0 ? extremes.observe.bind(extremes) : undefined;
    changes.keptWrites = keptWrites?.pending.length ? keptWrites : undefined;
  }

  /**
   * Call it before a replay delivers an outcome. If that ends the overlap or the replay, returns a completion that may
   * have overwritten another step's change.
   */
  conflictAt(wait: OpenStep | undefined, endsReplay: boolean): Completion | undefined {
    if (!this.#isLast(wait) && !endsReplay) return undefined;
    return this.#completions.find(({ changes }) => this.#joint?.isShared(changes));
  }

  #copyOf<T>(value: T): T {
    const { codec } = this.#run;
    return codec.decode(codec.copyOf(value, "state")) as T;
  }
}
