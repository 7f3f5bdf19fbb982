import type { KindContext } from "../../api/named/kind-context.ts";
import { attempt } from "../../coordination/primitives/values.ts";
import type { OverlappingSteps } from "./overlapping-steps.ts";
import { type Entry, MAX_OUTCOME_BYTES } from "./records.ts";
import { sizeOfEntry } from "./run-log.ts";
import type { StepChanges } from "./step-changes.ts";
import {
  type ChangedRun,
  changesOf,
  completeChanges,
  decodeChanges,
  isValidFor,
  omittedChanges,
  repeatChanges,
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
interface LoggedRun extends ChangedRun {
  readonly changes: StepChanges | undefined;
  readonly stored: { readonly entries: readonly Entry[] } | undefined;
  bytes: number;
}

/** Stores what a run's steps change in its transaction, and restores it in a replay. */
export class ChangeLog {
  readonly #run: LoggedRun;
  #correctionBytes = 0;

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
    if (writes === undefined) return;
    const changes = changesOf(this.#run, writes);
    overlaps.add(entry, changes, hasFailed);
    if (!hasFailed) {
      entry.changes = this.#encodeCorrection(changes, MAX_CORRECTION_BYTES);
      return;
    }
    const { codec } = this.#run;
    const missing: StoredChanges = { mark: changes.mark, edits: [], others: [], isMissing: true };
    const encoded = codec.copyOf(changes, "state");
    entry.changes = encoded.length > MAX_OUTCOME_BYTES ? codec.copyOf(missing, "state") : encoded;
    this.#run.bytes += entry.changes.length;
  }

  /** Encodes a joint result for a step's entry; undefined beyond the limits. */
  encodeJoint(entry: Entry, joint: StoredJoint, hasFailedStep: boolean): Uint8Array | undefined {
    // With a failed step, a replay has no other way to the result, so that gets all the room that the entry has left.
    const room = hasFailedStep ? MAX_OUTCOME_BYTES - sizeOfEntry(entry) : 0;
    const encoded = this.#encodeCorrection(joint, Math.max(room, MAX_CORRECTION_BYTES));
    // Interim results replace each other.
    if (entry.order === undefined) this.#correctionBytes -= encoded?.length ?? 0;
    return encoded;
  }

  /** Makes the changes of a failed step again, unless other calls or a migration have changed the agent since. */
  repeat(ctx: KindContext, overlaps: OverlappingSteps, entry: Entry): void {
    const changes = decodeChanges(this.#run.codec, entry.changes as Uint8Array);
    if (!isValidFor(this.#run, changes.mark)) return;
    repeatChanges(this.#run, ctx, changes);
    overlaps.add(entry, changes, true);
  }

  /**
   * Makes the remaining changes of a successful step that has failed when a replay ran it again. Returns
   * all its changes, or undefined if that is not possible.
   */
  complete(ctx: KindContext, entry: Entry): StoredChanges | undefined {
    if (entry.changes === undefined) return undefined;
    const { codec, changes } = this.#run;
    const first = decodeChanges(codec, entry.changes);
    if (!completeChanges(this.#run, ctx, first, changes?.writesOf(entry))) return undefined;
    changes?.takeWrites(entry);
    return first;
  }

  /**
   * Notes the changes of a step that has succeeded again. If it `mayComplete`, it makes those that the step has left out
   * this time, for example because a check found its outside effect done.
   */
  onRepeated(
    ctx: KindContext,
    overlaps: OverlappingSteps,
    entry: Entry,
    mayComplete: boolean,
  ): void {
    const run = this.#run;
    const made = changesOf(run, run.changes?.takeWrites(entry) ?? { states: [], changes: [] });
    const first = mayComplete && entry.changes && decodeChanges(run.codec, entry.changes);
    const omitted = first && omittedChanges(run, first, made);
    // In an overlap, another step may have set the same value first. The joint result has the state.
    const isCompleted = omitted && (omitted.others.length > 0 || !overlaps.hasOverlap);
    if (isCompleted) repeatChanges(run, ctx, omitted);
    overlaps.add(entry, isCompleted ? first : made, false);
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
