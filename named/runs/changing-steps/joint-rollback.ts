/** What a retry keeps of the joint results of overlapping steps. */
import type { StateCodec } from "../../state/state-codec.ts";
import { type Entry, isKept } from "../stored/records.ts";
import { decodeChanges } from "./stored-changes.ts";
import { jointsOf, resultAt, type StoredJoint } from "./stored-joints.ts";

/** What {@link rollBackJoints} needs of a `Run`. */
export interface RetriedRun {
  readonly codec: StateCodec;
  allIn(step: Entry): Set<Entry>;
}

/**
 * Adapts the results of one history to a retry, which keeps the outcomes up to `actedOn` and the final ones. It needs
 * results only for the changes of a failed step that it keeps, and they are valid up to the first dropped outcome. Call
 * it after the histories inside the dropped steps are rolled back.
 */
export function rollBackJoints(run: RetriedRun, entries: readonly Entry[], actedOn: number): void {
  if (entries.every(({ jointChanges }) => jointChanges === undefined)) return;
  const orderOf = ({ order = Number.MAX_SAFE_INTEGER }: Entry): number => order;
  const sorted = entries.toSorted((a, b) => orderOf(a) - orderOf(b));
  const kept = sorted.filter((entry) => isKept(entry, actedOn));
  const dropped = sorted.filter((entry) => !isKept(entry, actedOn));
  const hasFailureInside = (entry: Entry): boolean => [...run.allIn(entry)].some(isFailedChange);
  const isNeeded = kept.some((entry) => isFailedChange(entry) || hasFailureInside(entry));
  const validBefore = isNeeded ? (dropped[0]?.order ?? Number.MAX_SAFE_INTEGER) : actedOn + 1;
  const invalid = sorted.filter((entry) => entry.jointChanges && orderOf(entry) >= validBefore);
  if (invalid.length === 0) return;
  const joints = jointsOf(run.codec, entries);
  for (const entry of invalid) entry.jointChanges = undefined;

  // No valid result has the changes of this step together with the failed ones. It keeps its own, less the dropped steps.
  const last = invalid.findLast((entry) => isKept(entry, actedOn) && entry.isRepeated);
  if (!isNeeded || last === undefined) return;
  const order = orderOf(last);
  const { delivered: seen = order - 1 } = joints.get(order) ?? {};
  const delivered = kept.findLast((entry) => orderOf(entry) <= seen)?.order ?? 0;
  const result = resultAt(joints, order);
  const undo = dropped
    .filter((entry) => orderOf(entry) < order)
    .flatMap(({ position, changes }) => {
      const patches = changes && decodeChanges(run.codec, changes).patches;
      return patches?.map((patch) => ({ ...patch, position })) ?? [];
    });
  const stored: StoredJoint = result
    ? { ...result, undo: [...undo, ...Object.values(result.undo ?? {})], hasDroppedOutcomes: true }
    : { isMissing: true };
  last.jointChanges = run.codec.copyOf({ ...stored, delivered }, "state");
}

function isFailedChange({ order, error, changes, failures }: Entry): boolean {
  return order !== undefined && (error === undefined ? failures?.changes : changes) !== undefined;
}
