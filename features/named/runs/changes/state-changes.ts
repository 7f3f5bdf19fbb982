/** A tool's change of the state, as edits that apply only to the values that the tool has found. */
import { applyEdits, type Edit, EditType, memberOf } from "../../../../base/api/protocol/edits.ts";
import type { StateCodec } from "../../state/state-codec.ts";
import { put, type StateDifference, type StatePath } from "../../state/state-outline.ts";
import { isObject } from "../../state/state-tree.ts";
import type { Transaction } from "../../transaction.ts";
import { digestOf } from "../stored/records.ts";

/** What a member was before a change: the length of a list that has only grown, or else a digest. */
type Expectation = readonly [path: StatePath, was: number | string];

/** A change of the state. `lost` stands for changes that could not be stored. */
export type StateChange =
  | (StateDifference & { readonly type: "state"; readonly expected: readonly Expectation[] })
  | { readonly type: "lost"; readonly reason: string };

/** The change for a difference from the state that is encoded in `before`. */
export function stateChangeOf(
  codec: StateCodec,
  before: Uint8Array,
  difference: StateDifference,
): StateChange {
  const { edits, refills, links } = difference;
  const old = codec.decode(before);
  const lists = new Map<unknown, Expectation>();
  const expected: Expectation[] = [];
  const expect = (used: StatePath, edit?: Edit): void => {
    const [path, member] = placeIn(old, used);
    if (!Array.isArray(member)) expected.push([path, digestOfMember(codec, member)]);
    else if (typeof lists.get(member)?.[1] !== "string") {
      const isAppend = edit !== undefined && isAppendTo(edit, path, member);
      lists.set(member, [path, isAppend ? member.length : digestOfMember(codec, member)]);
    }
  };
  for (const edit of edits) expect(pathOf(edit), edit);
  for (const [path] of refills) expect(path);
  for (const [, path] of links) expect(path);
  return { type: "state", ...difference, expected: [...expected, ...lists.values()] };
}

/** Makes a change again. Throws if the state does not have the values that the change has replaced. */
export function restoreState(
  transaction: Transaction,
  codec: StateCodec,
  change: StateChange,
): void {
  if (change.type === "lost") throw new Error(change.reason);
  const state = openState(transaction);
  for (const [path, was] of change.expected) {
    const [found, member] = placeIn(state, path);
    const now = typeof was === "number" ? Object(member).length : digestOfMember(codec, member);
    if (found.length !== path.length || now !== was) throw changedError(nameOf(path));
  }
  const { edits, refills, links } = change;
  // Find all objects first, because an edit may move them.
  const root = { state };
  const parents = edits.map((edit) => {
    const path = ["state", ...pathOf(edit)];
    return objectAt(root, edit[0] === EditType.SPLICE ? path : path.slice(0, -1));
  });
  const refilled = refills.map(([path]) => objectAt(state, path));
  for (const [inEdits, inState] of links)
    put(objectAt(edits, inEdits.slice(0, -1)), inEdits.at(-1), objectAt(state, inState));
  for (const [i, edit] of edits.entries()) editObject(parents[i], edit);
  for (const [i, [, value]] of refills.entries()) refill(refilled[i], value);
  transaction.activation.state = root.state;
}

function editObject(parent: object, edit: Edit): void {
  const key = pathOf(edit).length === 0 ? "state" : pathOf(edit).at(-1);
  if (edit[0] === EditType.SET) put(parent, key, edit.at(-1));
  else {
    const own = edit[0] === EditType.SPLICE ? edit.slice(-3) : [key];
    applyEdits(parent, [[edit[0], ...own]], new Set([parent]));
  }
}

function refill(target: object, value: object): void {
  if (target instanceof Set || target instanceof Map) target.clear();
  if (target instanceof Set) for (const item of value as Set<unknown>) target.add(item);
  else if (target instanceof Map)
    for (const [key, item] of value as Map<unknown, unknown>) target.set(key, item);
  else if (target instanceof Date) target.setTime((value as Date).getTime());
  else if (ArrayBuffer.isView(target)) bytesOf(target).set(bytesOf(value as ArrayBufferView));
  else throw new Error(`it has changed the inside of a ${target.constructor.name}`);
}

function bytesOf({ buffer, byteOffset, byteLength }: ArrayBufferView): Uint8Array {
  return new Uint8Array(buffer, byteOffset, byteLength);
}

function objectAt(root: unknown, path: StatePath): object {
  const object = path.reduce((parent, key) => isObject(parent) && ownMember(parent, key), root);
  if (!isObject(object)) throw changedError("the state");
  return object;
}

/** The reason why a change of `subject` cannot be made again. */
export function changedError(subject: string): Error {
  return new Error(
    `${subject} has also been changed by other code, such as a parallel tool that was interrupted`,
  );
}

/** The live state, for code that may change it. */
export function openState(transaction: Transaction): unknown {
  transaction.run?.changes?.onStateAccess();
  transaction.hasState = true;
  return transaction.activation.state;
}

/** The member that an edit sets or deletes, or the list that it splices. */
export function pathOf(edit: Edit): StatePath {
  if (edit[0] === EditType.DELETE) return edit.slice(1);
  return edit.slice(1, edit[0] === EditType.SPLICE ? -3 : -1);
}

/** A member's name in messages. */
export function nameOf(path: StatePath): string {
  return ["state", ...path.map(String)].join(".").slice(0, 60);
}

/** The member at `path`, or the first missing one on the way. Of a list's item it takes all, as its index may mean another by now. */
export function placeIn(state: unknown, path: StatePath): [path: StatePath, member: unknown] {
  let [parent, member]: unknown[] = [undefined, state];
  for (const [depth, key] of path.entries()) {
    if (!isObject(member) || Array.isArray(parent)) return [path.slice(0, depth), member];
    [parent, member] = [member, ownMember(member, key)];
  }
  return [path, member];
}

function ownMember(parent: object, key: unknown): unknown {
  const exists = parent instanceof Map || Object.hasOwn(parent, key as string);
  return exists ? memberOf(parent, key) : undefined;
}

function isAppendTo(edit: Edit, path: StatePath, list: readonly unknown[]): boolean {
  const isSplice = edit[0] === EditType.SPLICE && pathOf(edit).length === path.length;
  return isSplice && edit.at(-3) === list.length;
}

function digestOfMember(codec: StateCodec, member: unknown): string {
  return digestOf(codec.view(codec.encode(member, "state")));
}
