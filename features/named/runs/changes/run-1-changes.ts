/**
 * Reads the changes that runs of format 1 have stored for steps, so that those runs continue. Nothing writes these
 * fields any more.
 */
import { applyEdits, type Edit, EditType } from "../../../../base/api/protocol/edits.ts";
import { attempt, isPlainObject } from "../../../../base/coordination/primitives/values.ts";
import type { StateCodec } from "../../state/state-codec.ts";
import { diffTree } from "../../state/state-diff.ts";
import { objectsIn, type StatePath } from "../../state/state-outline.ts";
import { isObject, type StateNode, treeOf } from "../../state/state-tree.ts";
import type { RowWrite } from "../../stores/row-writes.ts";
import type { Transaction } from "../../transaction.ts";
import type { Entry } from "../stored/records.ts";
import { changedError, nameOf, openState, pathOf, placeIn } from "./state-changes.ts";
import { type ChangedRun, restoreChange, type StoredChange } from "./stored-changes.ts";

/** What this file needs of a `Run`. */
export interface FormerRun extends ChangedRun {
  stateMark(): readonly unknown[];
}

/** The `changes` of an entry. */
export interface FormerChanges {
  /** The `stateMark` of the committed state, for which alone the edits are valid. */
  readonly mark: readonly unknown[];
  readonly edits: readonly Edit[];
  readonly others: readonly StoredChange[];
  /** Set instead of changes that exceeded their limit. */
  readonly isMissing?: boolean;
}

/** The values in the places that overlapping steps had changed, when one of them ended. */
interface JointResult {
  readonly mark: readonly unknown[];
  /** A member without a value does not exist. */
  readonly members: readonly (readonly [path: StatePath, value?: unknown])[];
  readonly rows: readonly RowWrite[];
  /** The ids of the calls that the finished steps had scheduled, and whether each was still in the schedule. */
  readonly scheduled?: readonly (readonly [id: number, exists: boolean])[];
  /** Whether a retry has dropped outcomes before this result. */
  readonly hasDroppedOutcomes?: boolean;
  /** What the step at `position`, which was still open, had contributed to those values. */
  readonly keptWrites?: readonly (FormerWrite & { readonly position: number })[];
  readonly undo?: Readonly<Record<number, OpenPatch>>;
}

interface OpenPatch {
  readonly position: number;
  readonly delta: Delta;
  readonly row?: unknown;
  readonly isOfFailedAttempt?: boolean;
}

/** The difference between two values: that of their `members`, a replaced `value`, or one of lists, sets or texts. */
export interface Delta {
  readonly type: string;
  readonly members?: ReadonlyMap<unknown, Delta>;
  readonly before?: unknown;
  readonly after?: unknown;
}

/** A replaced member of the state. */
export type FormerWrite = Pick<Delta, "before" | "after"> & { readonly path: StatePath };

/** The `jointChanges` of an entry: a result, or its difference from that of the outcome `base`. */
type StoredJoint = (
  | JointResult
  | { readonly base: number; readonly edits: readonly Edit[] }
  | { readonly isMissing: true }
) & {
  /** The order of the last outcome that the code had got by then, and when the overlap began. */
  readonly delivered?: number;
  readonly since?: number;
};

/** A change of `entry` that precedes the outcomes above `after`. `restore` throws if it no longer applies. */
export interface FormerChange {
  readonly entry: Entry;
  readonly after: number;
  readonly sequence: number;
  restore(): void;
}

/** The changes of these entries of one history. For an entry without an outcome, those of its failed attempts. */
export function formerChangesOf(run: FormerRun, entries: readonly Entry[]): FormerChange[] {
  const joints = jointsOf(run.codec, entries);
  return entries.flatMap((entry): FormerChange[] => {
    const { order = 0 } = entry;
    const encoded = order === 0 ? entry.failures?.changes : entry.changes;
    const later = [...joints].filter(([at, { since = 0 }]) => at >= order && since < order);
    const after = Math.min(order - 1, ...later.map(([at, { delivered = at - 1 }]) => delivered));
    const own = (): void => restoreOwn(run, entry, decode(run.codec, encoded), later.length > 0);
    const joint = (): void => restoreJoint(run, resultAt(joints, order));
    return [...(encoded ? [own] : []), ...(joints.has(order) ? [joint] : [])].map((restore, i) => ({
      entry,
      after,
      sequence: 2 * order + i,
      restore,
    }));
  });
}

/** The changes of an entry's step, or of its failed attempts so far. */
export function ownChangesOf(codec: StateCodec, entry: Entry): FormerChanges | undefined {
  const encoded = entry.changes ?? entry.failures?.changes;
  return encoded && decode(codec, encoded);
}

/** The last joint result that a replay of these entries restores, if that comes after the outcome `order`. */
export function lastResultOf(
  run: FormerRun,
  entries: readonly Entry[],
  order: number,
): JointResult | undefined {
  const joints = jointsOf(run.codec, entries);
  const last = Math.max(order, ...joints.keys());
  const result = last > order ? resultAt(joints, last) : undefined;
  return result && applies(run, result) ? result : undefined;
}

/** The ids of the calls that an entry's step has scheduled. */
export function formerIdsOf(codec: StateCodec, entry: Entry): number[] {
  return (ownChangesOf(codec, entry)?.others ?? []).flatMap((change) =>
    change.type === "schedule" ? change.added.map(({ id }) => id) : [],
  );
}

/** Whether a step or tool has changed the transaction, and its release has not stored how. It then has to run again. */
export function mustRunAgain({ isRepeated, changes }: Entry): boolean {
  return isRepeated === true && changes === undefined;
}

/** Call it when an entry gets a new outcome or `changeList`. */
export function dropFormerChanges(entry: Entry): void {
  entry.isRepeated &&= undefined;
  entry.changes &&= undefined;
  entry.failures &&= undefined;
  entry.jointChanges &&= undefined;
}

/** `isCorrected` says that a joint result follows. The edits may then need those of a step that ended later. */
function restoreOwn(
  run: FormerRun,
  { isRepeated }: Entry,
  { mark, edits, others, isMissing }: FormerChanges,
  isCorrected: boolean,
): void {
  if (isMissing) throw new Error("they were too large to store");
  const isValid = isValidFor(run, mark);
  // A retry has never restored the changes of a failed step to another state.
  if (!isValid && !isRepeated) return;
  if (!isValid && edits.length > 0)
    throw new Error("another call or a migration has changed the state since");
  if (isCorrected) attempt(() => editState(run.transaction, edits));
  else if (edits.length > 0) {
    checkInsertions(openState(run.transaction), edits);
    editState(run.transaction, edits);
  }
  for (const change of others) restoreChange(run, change, new Map());
}

/** A step may have inserted its items after those of a step that was interrupted. */
function checkInsertions(state: unknown, edits: readonly Edit[]): void {
  const seen = new Set<unknown>();
  for (const edit of edits.filter(([type]) => type === EditType.SPLICE)) {
    const [path, list] = placeIn(state, pathOf(edit));
    if (!Array.isArray(list) || seen.has(list) || path.length < pathOf(edit).length) continue;
    if (list.length < (edit.at(-3) as number)) throw changedError(nameOf(path));
    seen.add(list);
  }
}

function restoreJoint(run: FormerRun, result: JointResult | undefined): void {
  const { transaction, codec } = run;
  if (result === undefined) throw new Error("they were too large to store");
  if (!applies(run, result)) return;
  const edits = result.members.map(([path, ...value]) => [
    value.length > 0 ? EditType.SET : EditType.DELETE,
    ...path,
    ...value,
  ]);
  const present = codec.clone(openState(transaction));
  editState(transaction, editsOf(present, applyEdits(present, edits)));
  for (const [key, value] of result.rows) transaction.writeRow(key, value);
  const cancelled = result.scheduled?.flatMap(([id, exists]) => (exists ? [] : id)) ?? [];
  if (cancelled.length > 0)
    restoreChange(run, { type: "schedule", added: [], cancelled }, new Map());
}

/** Edits the live state in place, because the action may refer to it or its parts. */
function editState(transaction: Transaction, edits: readonly Edit[]): void {
  const state = openState(transaction);
  const next = applyEdits(state, edits, objectsIn(state, new Set()));
  // An edit replaces the whole state if that has an object twice.
  if (next !== state && isPlainObject(state) && isPlainObject(next)) {
    for (const key of Object.keys(state)) delete state[key];
    Object.defineProperties(state, Object.getOwnPropertyDescriptors(next));
  } else transaction.activation.state = next;
}

/** The edits that turn one decoded state into another. */
function editsOf(before: unknown, after: unknown): readonly Edit[] {
  const compare = (): readonly Edit[] =>
    diffTree(treeOf(before, new Set()) as StateNode, after, [])?.edits ?? [];
  return (isObject(before) && isObject(after) && attempt(compare)) || [[EditType.SET, after]];
}

function applies(run: FormerRun, { mark, hasDroppedOutcomes }: JointResult): boolean {
  return !hasDroppedOutcomes && isValidFor(run, mark);
}

function isValidFor(run: FormerRun, mark: readonly unknown[]): boolean {
  return run.stateMark().every((part, i) => part === mark[i]);
}

/** The `jointChanges` of these entries, by the order of their outcomes. */
function jointsOf(codec: StateCodec, entries: readonly Entry[]): Map<number, StoredJoint> {
  const joints = new Map<number, StoredJoint>();
  for (const { order, jointChanges } of entries)
    if (order !== undefined && jointChanges !== undefined)
      joints.set(order, decode(codec, jointChanges));
  return joints;
}

/** The result that was stored with the outcome `order`; undefined if it or one of its bases is missing. */
function resultAt(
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

function decode<T>(codec: StateCodec, encoded: Uint8Array | undefined): T {
  return codec.decode(new Uint8Array(encoded as Uint8Array)) as T;
}
