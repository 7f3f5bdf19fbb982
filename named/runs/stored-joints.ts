/** How entries store the joint results of overlapping steps, and which of those a retry keeps. */
import { applyEdits, type Edit } from "../../api/protocol/edits.ts";
import type { StateCodec } from "../state/state-codec.ts";
import type { JointResult } from "./joint-changes.ts";
import type { Entry } from "./records.ts";
import { PathSet, pathOf, type StatePath } from "./state-paths.ts";
import { decodeChanges, type StoredChanges } from "./stored-changes.ts";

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
  /** The same when the overlap began. */
  readonly since?: number;
  /** Whether other steps were still running. */
  readonly isPartial?: boolean;
};

/** What {@link rollBackJoints} needs of a `Run`. */
export interface JointRun {
  readonly codec: StateCodec;
  allIn(step: Entry): Set<Entry>;
}

/** The members that a stored result restores. */
export class ResultPlaces {
  readonly #paths: PathSet;
  readonly #missing: PathSet;

  constructor({ members }: JointResult) {
    this.#paths = new PathSet(members.map(([path]) => path));
    this.#missing = new PathSet(members.filter(({ length }) => length === 1).map(([path]) => path));
  }

  covers(path: StatePath): boolean {
    return this.#paths.covers(path);
  }

  /** Whether the action may have moved an object with these changes to a member that the result lacks. */
  mayLack({ edits, places }: StoredChanges): boolean {
    return (places ?? edits.map(pathOf)).some(
      (path) => this.#missing.covers(path) || path.slice(0, -1).some(Number.isInteger),
    );
  }
}

/** The `jointChanges` of these entries, by the order of their outcomes. */
export function jointsOf(codec: StateCodec, entries: readonly Entry[]): Map<number, StoredJoint> {
  const joints = new Map<number, StoredJoint>();
  // An earlier release may keep the field when it retries a step, and the result is then outdated.
  for (const { order, jointChanges } of entries)
    if (order !== undefined && jointChanges !== undefined)
      joints.set(order, codec.decode(new Uint8Array(jointChanges)) as StoredJoint);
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

/** Whether a retry gets this outcome again, if an effect has followed the outcomes up to `actedOn`. */
export function isKept({ order, isFinal }: Entry, actedOn: number): boolean {
  return order !== undefined && (order <= actedOn || isFinal === true);
}

function isFailedChange({ order, error, changes, failures }: Entry): boolean {
  return order !== undefined && (error === undefined ? failures?.changes : changes) !== undefined;
}
