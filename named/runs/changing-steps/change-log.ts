import { isDeepStrictEqual } from "node:util";
import type { KindContext } from "../../../api/named/kind-context.ts";
import { attempt } from "../../../coordination/primitives/values.ts";
import { type Entry, type Failures, MAX_OUTCOME_BYTES } from "../stored/records.ts";
import { sizeOfEntry } from "../stored/run-log.ts";
import { divide, partsOf } from "./change-parts.ts";
import { movesItems } from "./deltas.ts";
import { type CorrectedRun, replaceRepeat } from "./first-changes.ts";
import type { OverlappingSteps } from "./overlapping-steps.ts";
import {
  changesOf,
  completeChanges,
  decodeChanges,
  isValidFor,
  noWrites,
  omittedChanges,
  patchesIn,
  repeatChanges,
  replacedIn,
  type StepWrites,
  type StoredChanges,
} from "./stored-changes.ts";
import type { StoredJoint } from "./stored-joints.ts";

/**
 * Limits on the stored changes that only correct a replay, for one entry and for the run, bytes. They do not count
 * toward the history's limit, and fit into one commit with the largest outcome.
 */
const MAX_CORRECTION_BYTES = 128 * 1024;
const MAX_RUN_CORRECTION_BYTES = 16 * 1024 * 1024;

/** What {@link ChangeLog} needs of a `Run`. */
interface LoggedRun extends CorrectedRun {
  readonly stored: { readonly entries: readonly Entry[] } | undefined;
  bytes: number;
  allIn(step: Entry): Set<Entry>;
  touch(entry: Entry): void;
}

/** Stores what a run's steps change in its transaction, and restores it in a replay. */
export class ChangeLog {
  readonly #run: LoggedRun;
  #correctionBytes = 0;
  /** The changes of the failed steps that a replay has begun to restore. */
  #parts: Map<Entry, StoredChanges[]> | undefined;

  constructor(run: LoggedRun) {
    this.#run = run;
    for (const { error, changes, jointChanges } of run.stored?.entries ?? [])
      this.#correctionBytes += (error ? 0 : (changes?.length ?? 0)) + (jointChanges?.length ?? 0);
  }

  /** Puts the writes of a step that has got its outcome into its entry. */
  record(
    overlaps: OverlappingSteps,
    entry: Entry,
    writes: StepWrites | undefined,
    hasFailed: boolean,
  ): void {
    entry.changes = undefined;
    entry.changeTimes &&= undefined;
    if (hasFailed || writes === undefined) this.setFailures(entry, undefined);
    if (writes === undefined) return;
    const run = this.#run;
    const changes = changesOf(run, writes);
    overlaps.add(changes, hasFailed);
    if (hasFailed) {
      if (overlaps.hasOverlap)
        entry.changes = this.#encodeWithin({ ...changes, ...divide(run, writes) });
      if (entry.changes === undefined) entry.changes = this.#encodeFailed(changes, writes);
      else entry.changeTimes = writes.parts.map(({ time }) => time);
      run.bytes += entry.changes.length;
      return;
    }
    if (entry.failures?.changes && sizeOfEntry(entry) > MAX_OUTCOME_BYTES)
      this.setFailures(entry, { ...entry.failures, changes: this.#encodeMissing(changes) });
    // An interrupted step repeats the steps inside it while its siblings continue, so no joint result corrects those.
    if (entry.parent >= 0 && overlaps.hasOverlap) {
      const patches = patchesIn(run.codec, writes);
      entry.changes = this.#encodeCorrection({ ...changes, patches }, MAX_CORRECTION_BYTES);
    }
    entry.changes ??= this.#encodeCorrection(changes, MAX_CORRECTION_BYTES);
  }

  /** Stores the writes of a step's attempts so far, which have all failed. Call it if another attempt will follow. */
  recordFailures(
    overlaps: OverlappingSteps,
    entry: Entry,
    failures: Omit<Failures, "changes">,
  ): void {
    const run = this.#run;
    const writes = run.changes?.markFailed(entry);
    const changes = writes && changesOf(run, writes);
    this.setFailures(entry, {
      ...failures,
      changes: changes && this.#encodeFailed(changes, writes),
    });
    if (changes === undefined) return;
    overlaps.onFailure(changes);
    // These include the changes of the steps inside it. Those that run again store new ones.
    for (const inner of run.allIn(entry)) {
      run.changes?.takeWrites(inner);
      if ((inner.changes ?? inner.jointChanges ?? inner.failures) === undefined) continue;
      inner.changes = undefined;
      inner.jointChanges = undefined;
      this.setFailures(inner, undefined);
      run.touch(inner);
    }
  }

  /** Replaces the `failures` of an entry, which count toward the history's limit. */
  setFailures(entry: Entry, failures: Failures | undefined): void {
    if (failures === entry.failures) return;
    this.#run.bytes += (failures?.changes?.length ?? 0) - (entry.failures?.changes?.length ?? 0);
    entry.failures = failures;
    this.#run.touch(entry);
  }

  /** Without patches if they do not fit. */
  #encodeFailed(changes: StoredChanges, writes: StepWrites): Uint8Array {
    const { codec } = this.#run;
    const replaced = replacedIn(codec, writes);
    return (
      this.#encodeWithin({ ...changes, patches: patchesIn(codec, writes), replaced }) ??
      this.#encodeWithin({ ...changes, replaced }) ??
      this.#encodeMissing(changes)
    );
  }

  #encodeWithin(changes: StoredChanges): Uint8Array | undefined {
    const encoded = this.#run.codec.copyOf(changes, "state");
    return encoded.length <= MAX_OUTCOME_BYTES ? encoded : undefined;
  }

  #encodeMissing({ mark }: StoredChanges): Uint8Array {
    const missing: StoredChanges = { mark, edits: [], others: [], isMissing: true };
    return this.#run.codec.copyOf(missing, "state");
  }

  /** Encodes a joint result for a step's entry; undefined beyond the limits. */
  encodeJoint(entry: Entry, joint: StoredJoint, hasFailedStep: boolean): Uint8Array | undefined {
    // With a failed step, a replay has no other way to the result, so that gets all the room that the entry has left.
    const room = hasFailedStep ? MAX_OUTCOME_BYTES - sizeOfEntry(entry) : 0;
    return this.#encodeCorrection(joint, Math.max(room, MAX_CORRECTION_BYTES));
  }

  /** Makes the changes of a failed step again, unless other calls or a migration have changed the agent since. */
  repeat(ctx: KindContext, overlaps: OverlappingSteps, entry: Entry): void {
    const changes = this.#decode(overlaps, entry.changes as Uint8Array);
    if (!isValidFor(this.#run, changes.mark)) return;
    if (entry.changeTimes === undefined) repeatChanges(this.#run, ctx, changes);
    overlaps.add(changes, true);
  }

  /** The same for one part of them. */
  repeatPart(ctx: KindContext, entry: Entry, index: number): void {
    const run = this.#run;
    this.#parts ??= new Map();
    if (index === 0)
      this.#parts.set(entry, partsOf(decodeChanges(run.codec, entry.changes as Uint8Array)));
    const parts = this.#parts.get(entry) as StoredChanges[];
    if (index === parts.length - 1) this.#parts.delete(entry);
    if (isValidFor(run, parts[index].mark)) repeatChanges(run, ctx, parts[index]);
  }

  /** The same for the changes of a step's failed attempts. */
  repeatFailures(ctx: KindContext, overlaps: OverlappingSteps, entry: Entry): void {
    const changes = this.#decode(overlaps, entry.failures?.changes as Uint8Array);
    if (!isValidFor(this.#run, changes.mark)) return;
    repeatChanges(this.#run, ctx, changes);
    this.#run.changes?.markFailed(entry);
    overlaps.onFailure(changes);
  }

  /** Whether a joint result will restore the changes of this finished step's failed attempts. */
  willRestoreFailures(overlaps: OverlappingSteps, entry: Entry): boolean {
    const encoded = entry.failures?.changes;
    const result = encoded && overlaps.resultFor(entry);
    if (result === undefined) return false;
    const failed = decodeChanges(this.#run.codec, encoded as Uint8Array);
    // The last attempt may cancel what the others have scheduled.
    if (failed.others.some(({ type }) => type === "schedule")) return false;
    return !overlaps.hasOverlap || !result.mayLack(failed);
  }

  /** A step that runs alone needs no merge, and gets exactly its first values. */
  #decode(overlaps: OverlappingSteps, encoded: Uint8Array): StoredChanges {
    const changes = decodeChanges(this.#run.codec, encoded);
    if (overlaps.hasOverlap) return changes;
    // An overlap may begin later, and then has to undo these writes.
    for (const { row } of changes.patches ?? []) if (row) this.#run.changes?.rows.setBase(row);
    // The action may refer to the state's objects. Edits overwrite the items of a list that shifts, and replace a state
    // that is no tree.
    const patches = changes.patches?.filter(({ row }) => row === undefined);
    const needsPatches = changes.places || patches?.some(({ delta }) => movesItems(delta));
    return { ...changes, patches: needsPatches ? patches : undefined, isAlone: true };
  }

  /**
   * Makes the remaining changes of a successful step that has failed when a replay ran it again. Returns
   * all its changes, or undefined if that is not possible.
   */
  complete(ctx: KindContext, overlaps: OverlappingSteps, entry: Entry): StoredChanges | undefined {
    if (entry.changes === undefined) return undefined;
    const { changes } = this.#run;
    const first = this.#decode(overlaps, entry.changes);
    if (!completeChanges(this.#run, ctx, first, changes?.writesOf(entry))) return undefined;
    changes?.takeWrites(entry);
    if (entry.failures?.changes) overlaps.onFailure(first);
    return first;
  }

  /**
   * Notes the changes of a step that has succeeded again, and makes those that the step has left out
   * this time, for example because a check found its outside effect done.
   */
  onRepeated(ctx: KindContext, overlaps: OverlappingSteps, entry: Entry): void {
    const run = this.#run;
    const writes = run.changes?.takeWrites(entry) ?? noWrites();
    const made = changesOf(run, writes);
    const first = entry.changes && this.#decode(overlaps, entry.changes);
    const omitted = first && omittedChanges(run, first, made);
    const failed = entry.failures?.changes && decodeChanges(run.codec, entry.failures.changes);
    if (failed) overlaps.onFailure(failed);
    const result = omitted ? undefined : overlaps.resultFor(entry);
    if (first && result && (result.hasFailedStep || result.isReordered(made, first))) {
      const correct = (): void => replaceRepeat(run, ctx, { writes, made, first, result });
      overlaps.correctLater(entry, { made, first, correct, isCertain: result.hasFailedStep });
      return;
    }
    overlaps.add(made, false);
    if (!omitted) overlaps.onDeviated();
    // The step has done only a part of its work, so its values in the state are incomplete too.
    else if (
      !overlaps.hasOverlap &&
      !failed &&
      omitted.others.length > 0 &&
      hasOtherValues(made, first)
    )
      completeChanges(run, ctx, first, writes);
    // In an overlap, another step may have set the same value first. The joint result has the state.
    else if (omitted.others.length > 0 || !overlaps.hasOverlap)
      overlaps.onOmitted({
        isCertain: failed !== undefined || omitted === first || omitted.edits.length > 0,
        complete() {
          repeatChanges(run, ctx, omitted);
          overlaps.add(omitted, false);
        },
      });
  }

  /** Undefined beyond the limits, and for a value without an encoding, which a state may have until its commit. */
  #encodeCorrection(correction: object, maxBytes: number): Uint8Array | undefined {
    const room = Math.min(maxBytes, MAX_RUN_CORRECTION_BYTES - this.#correctionBytes);
    const encoded = attempt(() => this.#run.codec.copyOf(correction, "state"));
    if (encoded === undefined || encoded.length > room) return undefined;
    this.#correctionBytes += encoded.length;
    return encoded;
  }
}

function hasOtherValues(made: StoredChanges, first: StoredChanges): boolean {
  return !made.edits.every((edit) => first.edits.some((each) => isDeepStrictEqual(each, edit)));
}
