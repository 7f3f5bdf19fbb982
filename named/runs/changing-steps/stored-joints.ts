/** How entries store the joint results of overlapping steps. */
import { applyEdits, type Edit } from "../../../api/protocol/edits.ts";
import type { StateCodec } from "../../state/state-codec.ts";
import type { Entry } from "../stored/records.ts";
import type { JointResult } from "./joint-changes.ts";
import { PathSet, type StatePath } from "./state-paths.ts";
import { placesOf, type StoredChanges } from "./stored-changes.ts";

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

/** The members that a stored result restores. */
export class ResultPlaces {
  readonly #paths: PathSet;
  readonly #missing: PathSet;
  readonly #keys: ReadonlySet<string>;
  readonly #result: JointResult;

  constructor(result: JointResult) {
    const { members, rows } = result;
    this.#result = result;
    this.#keys = new Set(rows.map(([key]) => key));
    this.#paths = new PathSet(members.map(([path]) => path));
    this.#missing = new PathSet(members.filter(({ length }) => length === 1).map(([path]) => path));
  }

  covers(path: StatePath): boolean {
    return this.#paths.covers(path);
  }

  get hasFailedStep(): boolean {
    return this.#result.hasFailedStep === true;
  }

  /**
   * Whether the steps' order explains why a repeat has `made` other changes than its `first`. Otherwise the cause may be a
   * new random id, which the action has in a variable.
   */
  isReordered(made: StoredChanges, first: StoredChanges): boolean {
    const [paths, own] = [placesOf(made), new PathSet(placesOf(first))];
    return (
      (this.#result.isShared || !paths.every((path) => own.covers(path))) &&
      paths.every((path) => this.covers(path)) &&
      made.others.every((change) => change.type !== "row" || this.#keys.has(change.key))
    );
  }

  /** Whether the action may have moved an object with these changes to a member that the result lacks. */
  mayLack(changes: StoredChanges): boolean {
    return placesOf(changes).some(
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
