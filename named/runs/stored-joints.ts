/** How entries store the joint results of overlapping steps, and which of those a retry keeps. */
import { applyEdits, type Edit } from "../../api/protocol/edits.ts";
import type { StateCodec } from "../state/state-codec.ts";
import type { JointResult } from "./joint-changes.ts";
import type { Entry } from "./records.ts";

/**
 * An entry's `jointChanges`: a result, its difference from that of the outcome whose order is `base`, or the note that
 * a needed result could not be stored.
 */
export type StoredJoint = (
  | JointResult
  | { readonly base: number; readonly edits: readonly Edit[] }
  | { readonly isMissing: true }
) & {
  /** The order of the last outcome that the code had got by then. By default, the one before the entry's. */
  readonly delivered?: number;
  /** Only in the interim result of an open step: the order of the last outcome by then, plus {@link INTERIM}. */
  readonly order?: number;
};

/** Sorts an interim result between two outcomes. */
export const INTERIM = 0.5;

/** What {@link rollBackJoints} needs of a `Run`. */
export interface JointRun {
  readonly codec: StateCodec;
  allIn(step: Entry): Set<Entry>;
}

/** The `jointChanges` of these entries, by the order of their outcomes. */
export function jointsOf(codec: StateCodec, entries: readonly Entry[]): Map<number, StoredJoint> {
  const joints = new Map<number, StoredJoint>();
  for (const { order, jointChanges } of entries) {
    const joint = jointChanges && (codec.decode(new Uint8Array(jointChanges)) as StoredJoint);
    // An earlier release may keep the field when it finishes or retries a step, and the result is then outdated.
    if (joint !== undefined && (order === undefined) !== (joint.order === undefined))
      joints.set(order ?? (joint.order as number), joint);
  }
  return joints;
}

/** The result that was stored with the outcome `order`; undefined if it or one of its bases is missing. */
export function resultAt(
  joints: ReadonlyMap<number, StoredJoint>,
  order: number,
): JointResult | undefined {
  const edits: (readonly Edit[])[] = [];
  let joint = joints.get(order);
  for (; joint !== undefined && "base" in joint; joint = joints.get(joint.base))
    edits.push(joint.edits);
  if (joint === undefined || "isMissing" in joint) return undefined;
  return applyEdits(joint, edits.reverse().flat()) as JointResult;
}

/**
 * Adapts the results of one history to a retry, which keeps the outcomes up to `actedOn` and the final ones. It needs
 * results only for the changes of a failed step that it keeps, and they are valid up to the first dropped outcome. Call
 * it after the histories inside the dropped steps are rolled back.
 */
export function rollBackJoints(run: JointRun, entries: readonly Entry[], actedOn: number): void {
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

  const keep = (
    order: number,
    step: Entry,
    more: Partial<JointResult> & { order?: number },
  ): void => {
    const { delivered: seen = order - 1 } = joints.get(order) ?? {};
    const delivered = kept.findLast((entry) => orderOf(entry) <= seen)?.order ?? 0;
    const result = resultAt(joints, order) ?? { isMissing: true };
    step.jointChanges = run.codec.copyOf({ ...result, ...more, delivered }, "state");
  };
  // No valid result has the changes of this step, which a failed step's stored values would overwrite.
  const last = invalid.findLast((entry) => isKept(entry, actedOn) && entry.isRepeated);
  if (isNeeded && last !== undefined) keep(orderOf(last), last, { hasDroppedOutcomes: true });
  // The same goes for a failed step inside a dropped one. The retry then continues from the newest result.
  const retried = dropped.find(hasFailureInside);
  if (retried === undefined || joints.size === 0) return;
  const newest = [...joints.keys()].reduce((a, b) => Math.max(a, b));
  const inside = dropped.flatMap((entry) => (entry.order ? [...run.allIn(entry)] : []));
  const included = [
    ...(resultAt(joints, newest)?.included ?? []),
    ...inside.filter(({ order }) => order).map(({ position }) => position),
  ];
  keep(newest, retried, { included, order: (kept.at(-1)?.order ?? 0) + INTERIM });
}

/** Whether a retry gets this outcome again, if an effect has followed the outcomes up to `actedOn`. */
export function isKept({ order, isFinal }: Entry, actedOn: number): boolean {
  return order !== undefined && (order <= actedOn || isFinal === true);
}

function isFailedChange({ order, error, changes }: Entry): boolean {
  return order !== undefined && error !== undefined && changes !== undefined;
}
