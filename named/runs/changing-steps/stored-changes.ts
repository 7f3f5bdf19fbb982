/**
 * What a step has changed in its transaction, as its entry stores it. A replay cannot run a failed step again to repeat
 * its changes, because it might then succeed after the action has compensated for it. It does run a successful step
 * again, but that may then fail.
 */

import type { PendingSend } from "../../../actors/cell/commit.ts";
import { coordinatorOfName } from "../../../actors/thread/addresses.ts";
import { MeshError } from "../../../api/actor/errors.ts";
import { agentOf, type Call } from "../../../api/named/call.ts";
import type { KindContext } from "../../../api/named/kind-context.ts";
import { applyEdits, type Edit, EditType } from "../../../api/protocol/edits.ts";
import { getOrCreate } from "../../../coordination/primitives/bounded-map.ts";
import { fromUserRef, toUserRef } from "../../../coordination/topology/tree-refs.ts";
import { storedArgumentsOf } from "../../arguments/worker-arguments.ts";
import { SUBSCRIBER_TABLE } from "../../events/subscribers.ts";
import { type ScheduleEntry, withCall } from "../../schedules/schedule-table.ts";
import type { StateCodec } from "../../state/state-codec.ts";
import { diffTree } from "../../state/state-diff.ts";
import { isObject, NOT_A_TREE, type StateNode, treeOf } from "../../state/state-tree.ts";
import { type ByteString, encodeScalar } from "../../stores/ordered-keys.ts";
import type { Change, Transaction } from "../../transaction.ts";
import { type ChangeTime, digestOf } from "../stored/records.ts";
import { orderLike, pathsOf } from "./deltas.ts";
import {
  applyPatch,
  type Patch,
  type PatchedRun,
  patchesOf,
  setValue,
  valueIn,
  type Write,
} from "./patches.ts";
import { withCopyAt } from "./replacements.ts";
import { memberAt, PathSet, pathOf, type StatePath } from "./state-paths.ts";

/** What the attempts of a step have written. */
export interface StepWrites {
  /** One for each period in which the step changed the state. */
  readonly states: Write<Uint8Array>[];
  /** Those of `changes` that write a row which a step has read. */
  readonly rows: Write[];
  changes: Change[];
  /** For each time at which the step has written: where its writes begin in those lists. */
  readonly parts: (Record<"states" | "rows" | "changes", number> & { time: ChangeTime })[];
  /** The writes up to this `sequence` are those of failed attempts. */
  failedUpTo: number;
}

/** The writes of a step that has changed nothing yet. */
export function noWrites(): StepWrites {
  return { states: [], rows: [], changes: [], parts: [], failedUpTo: 0 };
}

/** A step's writes as patches. Those of the state, and of each row, are in order. */
export function patchesIn(codec: StateCodec, { states, rows }: StepWrites): Patch[] {
  return [...states, ...rows].flatMap((write) => patchesOf(codec, write));
}

/** See {@link StoredChanges.replaced}. The changed items of a new list count as new too, as after a `map`. */
export function replacedIn(codec: StateCodec, { states }: StepWrites): StatePath[] {
  const replaced = states.flatMap((write) => write.replaced ?? []);
  const lists = new PathSet(replaced);
  const patches = states.flatMap((write) => patchesOf(codec, write));
  const items = patches
    .flatMap(({ delta }) => pathsOf(delta))
    .flatMap((path) => {
      const depth = path.findIndex((key) => typeof key === "number");
      if (depth < 0 || !lists.covers(path)) return [];
      return path.slice(depth).map((_, i) => path.slice(0, depth + i + 1));
    });
  return [...replaced, ...items];
}

/** What this file needs of a `Run`. */
export interface ChangedRun extends PatchedRun {
  readonly scheduleIds:
    | { forRestored(call: ScheduleEntry, calls: readonly ScheduleEntry[]): number }
    | undefined;
  stateMark(): readonly unknown[];
}

/** A {@link Change} as it is stored. A send has its large arguments, and the schedule only its difference. */
export type StoredChange =
  | Exclude<Change, { type: "send" | "schedule" }>
  | (Extract<Change, { type: "send" }> & { readonly large: Uint8Array | undefined })
  | { readonly type: "schedule"; readonly added: ScheduleEntry[]; readonly cancelled: number[] };

const SUBSCRIBER_ROWS = encodeScalar(SUBSCRIBER_TABLE);

/** Such a row has the position of the agent's events, which a repeated `emit` writes itself. */
export function isSubscriberRow(key: ByteString): boolean {
  return key.startsWith(SUBSCRIBER_ROWS);
}

/** The changes of all attempts of one step. */
export interface StoredChanges {
  /** The `stateMark` of the committed state, for which alone the edits are valid. */
  readonly mark: readonly unknown[];
  readonly edits: readonly Edit[];
  /** The changed members, if an edit replaces the whole state, as it does when that has an object twice. */
  readonly places?: readonly StatePath[];
  readonly others: readonly StoredChange[];
  /** The same edits and rows, for a replay in which other steps overlap this one. */
  readonly patches?: readonly Patch[] | undefined;
  /** The members whose objects a failed step has replaced, and not changed in place, outermost first. */
  readonly replaced?: readonly StatePath[];
  /** Not stored: no step overlaps this one in the replay, so its numbers are assigned. */
  readonly isAlone?: boolean;
  /** Set instead of changes that exceed their limit. */
  readonly isMissing?: boolean;
}

/** The error of a replay that needs changes which could not be stored. */
export function notStoredError(): MeshError {
  return new MeshError(
    "MESH_STEP_LIMIT",
    "the changes of a failed step were too large to store, or had no encoding; cancel the run, and make such changes after the step",
  );
}

/** A step's writes in the form that is stored. */
export function changesOf(run: ChangedRun, { states, changes: others }: StepWrites): StoredChanges {
  const { codec, transaction } = run;
  const edits = states.flatMap(({ before, after }) =>
    editsOf(codec.decode(before), codec.decode(after)),
  );
  const placesIn = (write: Write): StatePath[] =>
    patchesOf(codec, write).flatMap(({ delta, replaced = [] }) => [...replaced, ...pathsOf(delta)]);
  return {
    mark: run.stateMark(),
    edits,
    ...(edits.some((edit) => pathOf(edit).length === 0) && { places: states.flatMap(placesIn) }),
    others: storedOthers(transaction, others),
  };
}

/** The members of the state that these changes write. */
export function placesOf({ places, edits }: StoredChanges): readonly StatePath[] {
  return places ?? edits.map(pathOf);
}

/** Decodes the `changes` of an entry. */
export function decodeChanges(codec: StateCodec, encoded: Uint8Array): StoredChanges {
  return codec.decode(new Uint8Array(encoded)) as StoredChanges;
}

/** False if other calls or a migration have changed the agent since `mark` was taken. */
export function isValidFor(run: ChangedRun, mark: StoredChanges["mark"]): boolean {
  return run.stateMark().every((part, i) => part === mark[i]);
}

/** A text that is equal for two writes of one row, and for equal calls, events or scheduled calls. */
export function fingerprintOf(codec: StateCodec, change: StoredChange): string {
  const digest = (...parts: unknown[]): string =>
    digestOf(codec.copyOf([change.type, ...parts], "change"));
  switch (change.type) {
    case "row":
      return digest(change.key);
    case "send":
      return digest(change.large ?? change.send.message);
    case "event":
      return digest(change.name, change.value);
    case "schedule":
      return digest(...change.added.flatMap(({ action, args }) => [action, args]));
    case "destroy":
      return digest();
  }
}

/** A queued one-way call or tell in the form that is stored. */
export function storedSend(
  { largeArguments, cell }: Transaction,
  given: PendingSend,
): StoredChange {
  // A ref outlasts a change of the tree, and a row does not.
  const send = { ...given, target: toUserRef(cell.host.thread.view.topology, given.target) };
  const id = send.isTuple ? storedArgumentsOf(send.message as Call) : undefined;
  return { type: "send", send, large: id === undefined ? undefined : largeArguments?.get(id) };
}

/** Changes other than of the state in the form that is stored. */
export function storedOthers(transaction: Transaction, changes: readonly Change[]): StoredChange[] {
  return changes.flatMap((change) => stored(transaction, change));
}

function stored(transaction: Transaction, change: Change): StoredChange | [] {
  if (change.type === "row")
    return isSubscriberRow(change.key) ? [] : { type: "row", key: change.key, value: change.value };
  if (change.type === "send") return storedSend(transaction, change.send);
  if (change.type !== "schedule") return change;
  const { before, after } = change;
  const earlier = new Set(before.calls.map(({ id }) => id));
  const kept = new Set(after.calls.map(({ id }) => id));
  return {
    type: "schedule",
    added: after.calls.filter(({ id }) => id > 0 && !earlier.has(id)),
    cancelled: before.calls.flatMap(({ id }) => (kept.has(id) ? [] : id)),
  };
}

/** Makes those changes again. Check {@link isValidFor} first. Throws MESH_STEP_LIMIT. */
export function repeatChanges(run: ChangedRun, ctx: KindContext, changes: StoredChanges): void {
  if (changes.isMissing) throw notStoredError();
  const { edits, others, patches } = changes;
  const patched = new Set(patches?.map(({ row }) => row?.key));
  for (const change of others)
    if (change.type !== "row" || !patched.has(change.key)) repeatChange(run, ctx, change);
  for (const path of changes.replaced ?? [])
    setValue(run, undefined, withCopyAt(valueIn(run, undefined), path));
  if (patches === undefined) editState(run.transaction, edits);
  else
    for (const patch of patches)
      applyPatch(run, patch, { assignsNumbers: changes.isAlone === true });
  const last = edits.at(-1);
  if (patches && last?.[0] === EditType.SET && pathOf(last).length === 0)
    orderLike(valueIn(run, undefined), last[1]);
}

/**
 * Completes the `partial` writes of a step that has failed in a replay, to the `first` changes with which it succeeded.
 * Returns false, and changes nothing, if they are not among those.
 */
export function completeChanges(
  run: ChangedRun,
  ctx: KindContext,
  first: StoredChanges,
  partial: StepWrites = noWrites(),
): boolean {
  const { codec, transaction } = run;
  const made = storedOthers(transaction, partial.changes);
  const others = othersLeft(codec, first, made);
  if (others === undefined || !isValidFor(run, first.mark)) return false;
  undo(run, partial, first.patches !== undefined);
  // Rows are written again, because a fingerprint leaves out their values.
  const withRows = first.others.filter((change) => change.type === "row" || others.has(change));
  repeatChanges(run, ctx, { ...first, others: withRows });
  return true;
}

function undo(run: ChangedRun, writes: StepWrites, isMerged: boolean): void {
  const { codec, transaction } = run;
  if (isMerged) {
    // The cached patches must not share objects with the live state.
    const patches = codec.decode(codec.copyOf(patchesIn(codec, writes), "state")) as Patch[];
    for (const patch of patches.reverse()) applyPatch(run, patch, { isUndo: true });
  } else
    for (const { before, after } of writes.states.toReversed())
      editState(transaction, editsOf(codec.decode(after), codec.decode(before)));
}

/** The `first` changes of a step that its repeat has left out. Undefined if it has `made` any other change. */
export function omittedChanges(
  run: ChangedRun,
  first: StoredChanges,
  made: StoredChanges,
): StoredChanges | undefined {
  const editedBy = ({ edits }: StoredChanges): PathSet => new PathSet(edits.map(pathOf));
  const [firstPaths, madePaths] = [editedBy(first), editedBy(made)];
  const others = othersLeft(run.codec, first, made.others);
  if (others === undefined || first.mark.some((part, i) => part !== made.mark[i])) return undefined;
  if (!made.edits.every((edit) => firstPaths.intersects(pathOf(edit)))) return undefined;
  const edits = first.edits.filter((edit) => !madePaths.intersects(pathOf(edit)));
  const isAllOmitted = made.edits.length + made.others.length === 0;
  return isAllOmitted ? first : { mark: first.mark, edits, others: [...others] };
}

/** The changes other than of the state that `made` lacks, in order. Undefined if it has one that `first` lacks. */
function othersLeft(
  codec: StateCodec,
  first: StoredChanges,
  made: readonly StoredChange[],
): Set<StoredChange> | undefined {
  const left = new Set(first.others);
  const byPrint = new Map<string, StoredChange[]>();
  for (const change of left) getOrCreate(byPrint, fingerprintOf(codec, change), Array).push(change);
  for (const change of made) {
    const equal = byPrint.get(fingerprintOf(codec, change));
    if (!equal?.length) return undefined;
    for (const each of change.type === "row" ? equal : equal.splice(0, 1)) left.delete(each);
  }
  return left;
}

function editState(transaction: Transaction, edits: readonly Edit[]): void {
  const { activation } = transaction;
  if (edits.length === 0) return;
  transaction.hasState = true;
  // Edit in place, because the action may refer to the state or its parts.
  const objects = new Set<object>();
  ifTree(() => treeOf(activation.state, objects));
  for (const edit of edits) {
    const path = pathOf(edit);
    // An overlapping step may have created the list, and not have run again yet.
    const lacksList =
      edit[0] === EditType.SPLICE && !Array.isArray(memberAt(activation.state, path)[1]);
    const all = lacksList ? [[EditType.SET, ...path, []], edit] : [edit];
    activation.state = applyEdits(activation.state, all, objects);
  }
}

/** Makes a change other than of the state again. */
function repeatChange(run: ChangedRun, ctx: KindContext, change: StoredChange): void {
  const { codec, transaction } = run;
  if (change.type === "row") transaction.writeRow(change.key, change.value);
  else if (change.type === "destroy") ctx.destroy();
  else if (change.type === "send") repeatSend(transaction, change);
  else if (change.type === "event") {
    const { name, value, atMs, to } = change;
    const options = { ...(atMs !== undefined && { at: new Date(atMs) }), ...(to && { to }) };
    Reflect.apply(ctx.emit, ctx, [name, codec.decode(value), options]);
  } else {
    const { schedule } = transaction;
    const calls = schedule.calls.filter(({ id }) => !change.cancelled.includes(id));
    const add = (table: typeof schedule, call: ScheduleEntry): typeof schedule =>
      withCall(table, {
        ...call,
        id: run.scheduleIds?.forRestored(call, table.calls) ?? table.lastId + 1,
      });
    transaction.schedule = change.added.reduce(add, { ...schedule, calls });
  }
}

function repeatSend(
  transaction: Transaction,
  { send, large }: Extract<StoredChange, { type: "send" }>,
): void {
  const call = send.message as Call;
  if (large !== undefined) {
    transaction.largeArguments ??= new Map();
    transaction.largeArguments.set(storedArgumentsOf(call) as string, large);
  }
  // The row of a named agent's coordinator changes with `maxActive`.
  const { topology } = transaction.cell.host.thread.view;
  const target = send.isTuple
    ? coordinatorOfName(topology, agentOf(call))
    : fromUserRef(topology, send.target);
  transaction.addSend({ ...send, target });
}

/** The edits that turn one decoded value into another. */
export function editsOf(before: unknown, after: unknown): readonly Edit[] {
  const compare = (): readonly Edit[] =>
    diffTree(treeOf(before, new Set()) as StateNode, after, [])?.edits ?? [];
  const edits = isObject(before) && isObject(after) ? ifTree(compare) : undefined;
  return edits ?? [[EditType.SET, after]];
}

/** Undefined for a state that is not a tree of plain values. */
function ifTree<T>(work: () => T): T | undefined {
  try {
    return work();
  } catch (error) {
    if (error !== NOT_A_TREE) throw error;
    return undefined;
  }
}
