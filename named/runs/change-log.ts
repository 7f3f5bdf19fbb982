import type { KindContext } from "../../api/named/kind-context.ts";
import { attempt } from "../../coordination/primitives/values.ts";
import { OverlappingSteps } from "./overlapping-steps.ts";
import { type Entry, MAX_OUTCOME_BYTES } from "./records.ts";
import type { StepChanges, StepWrites } from "./step-changes.ts";
import {
  type ChangedRun,
  changesOf,
  completeChanges,
  decodeChanges,
  isValidFor,
  repeatChanges,
} from "./stored-changes.ts";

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
  touch(entry: Entry): void;
}

/** Stores what a run's steps change in its transaction, and restores it in a replay. */
export class ChangeLog {
  readonly overlaps: OverlappingSteps;
  readonly #run: LoggedRun;
  #correctionBytes = 0;

  constructor(run: LoggedRun) {
    this.#run = run;
    this.overlaps = new OverlappingSteps(run);
    for (const { error, changes, jointChanges } of run.stored?.entries ?? [])
      this.#correctionBytes += (error ? 0 : (changes?.length ?? 0)) + (jointChanges?.length ?? 0);
  }

  /** Puts the writes of a step that has got its outcome into its entry. */
  record(entry: Entry, writes: StepWrites | undefined, hasFailed: boolean): void {
    entry.changes = undefined;
    if (writes === undefined) return;
    const changes = changesOf(this.#run, writes);
    this.overlaps.add(changes);
    if (!hasFailed) {
      entry.changes = this.#encodeCorrection(changes);
      return;
    }
    const encoded = this.#run.codec.copyOf(changes, "state");
    if (encoded.length > MAX_OUTCOME_BYTES) return;
    entry.changes = encoded;
    this.#run.bytes += encoded.length;
  }

  /** Notes the writes of a step that a replay has run again. */
  onRepeated(writes: StepWrites | undefined): void {
    if (writes !== undefined) this.overlaps.add(changesOf(this.#run, writes));
  }

  /** Makes the changes of a failed step again, unless other calls or a migration have changed the agent since. */
  repeat(ctx: KindContext, encoded: Uint8Array): void {
    const changes = decodeChanges(this.#run.codec, encoded);
    if (!isValidFor(this.#run, changes.mark)) return;
    this.overlaps.add(changes);
    repeatChanges(this.#run, ctx, changes);
  }

  /**
   * Makes the remaining changes of a successful step that has failed when a replay ran it again. `outer` are the steps
   * that it is inside of. Returns false if that is not possible.
   */
  complete(ctx: KindContext, entry: Entry, outer: readonly Entry[]): boolean {
    if (entry.changes === undefined) return false;
    const { codec, changes } = this.#run;
    const first = decodeChanges(codec, entry.changes);
    changes?.onStateAccess(outer);
    if (!completeChanges(this.#run, ctx, first, changes?.writesOf(entry))) return false;
    changes?.takeWrites(entry);
    this.overlaps.add(first);
    return true;
  }

  /** Call it just before the action continues with the outcome of one of its own steps. */
  onDelivered(entry: Entry): void {
    const joint = this.overlaps.onDelivered(entry);
    if (joint === undefined) return;
    entry.jointChanges = this.#encodeCorrection(joint);
    this.#run.touch(entry);
  }

  /** Undefined beyond the limits, and for a value without an encoding, which a state may have until its commit. */
  #encodeCorrection(correction: object): Uint8Array | undefined {
    const room = Math.min(MAX_CORRECTION_BYTES, MAX_RUN_CORRECTION_BYTES - this.#correctionBytes);
    const encoded = attempt(() => this.#run.codec.copyOf(correction, "state"));
    if (encoded === undefined || encoded.length > room) return undefined;
    this.#correctionBytes += encoded.length;
    return encoded;
  }
}
