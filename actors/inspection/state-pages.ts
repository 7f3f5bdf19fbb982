/** Shows a value one level at a time, for `browse`. */

import { inspect } from "node:util";
import { InvalidOptionError } from "../../base/api/actor/errors.ts";
import type { BrowsedEntry, BrowsedPage } from "../../base/api/named/browse.ts";
import type { TableKey } from "../../base/api/named/tables.ts";
import { shownValue } from "./shown-value.ts";

/** Entries of a page. */
export const PAGE = 50;
/** Maximum characters shown of a value (`MAX_TEXT`), and of a key or a row's preview (`MAX_LABEL`). */
const [MAX_TEXT, MAX_LABEL] = [2000, 200];

/** Stands for a getter's value, because calling it could change a live state. */
const GETTER = { [inspect.custom]: () => "[Getter]" };

interface Member {
  readonly step: string;
  readonly key: unknown;
  readonly value: unknown;
}

/** A page of the members of the value at `path`. Throws InvalidOptionError if there is none, or `from` is no position. */
export function membersPage(
  root: unknown,
  path: readonly string[],
  from: TableKey = 0,
): Omit<BrowsedPage, "tables"> {
  let value = shownValue(root);
  for (const [depth, step] of path.entries()) {
    const member = memberAt(value, step);
    if (member === undefined)
      throw new InvalidOptionError(
        "path",
        path.slice(0, depth + 1),
        "a member that exists; the value may have changed",
      );
    value = shownValue(member.value);
  }
  if (typeof from !== "number" || !Number.isInteger(from) || from < 0)
    throw new InvalidOptionError("from", from, "the next of the previous page");
  const entries: BrowsedEntry[] = [];
  let position = 0;
  for (const member of membersOf(value)) {
    if (position++ < from) continue;
    if (entries.length === PAGE) return { value: summaryOf(value), entries, next: from + PAGE };
    entries.push(entryOf(member.step, member.key, member.value));
  }
  return { value: summaryOf(value), entries };
}

function memberAt(value: unknown, step: string): Member | undefined {
  if (!isCollection(value))
    return isOpenable(value) && isShown(value, step) ? propertyOf(value, step) : undefined;
  for (const member of membersOf(value)) if (member.step === step) return member;
  return value instanceof Map && value.has(step)
    ? { step, key: step, value: value.get(step) }
    : undefined;
}

/** The members of a Map or a Set are found by their position, because their keys may be any value. */
function* membersOf(value: unknown): Iterable<Member> {
  let position = 0;
  if (isCollection(value))
    for (const [key, item] of value.entries())
      yield { key: value instanceof Map ? key : position, step: String(position++), value: item };
  else if (isOpenable(value)) for (const key of Object.keys(value)) yield propertyOf(value, key);
}

function isShown(owner: object, key: string): boolean {
  return Object.prototype.propertyIsEnumerable.call(owner, key);
}

function propertyOf(owner: object, key: string): Member {
  const { value, get } = Object.getOwnPropertyDescriptor(owner, key) ?? {};
  return { step: key, key, value: get === undefined ? value : GETTER };
}

function isCollection(value: unknown): value is Map<unknown, unknown> | Set<unknown> {
  return value instanceof Map || value instanceof Set;
}

function isOpenable(value: unknown): value is object {
  return typeof value === "object" && value !== null && !(value instanceof Uint8Array);
}

/** The number of a value's members. */
export function memberCount(value: unknown): number {
  if (isCollection(value)) return value.size;
  if (!isOpenable(value)) return 0;
  return Array.isArray(value) ? value.length : Object.keys(value).length;
}

/** One line of a page. */
export function entryOf(step: TableKey, key: unknown, value: unknown): BrowsedEntry {
  const label =
    typeof key === "string"
      ? key
      : inspect(key, { depth: 0, breakLength: Number.POSITIVE_INFINITY });
  return {
    step,
    label: shortened(label, MAX_LABEL),
    value: summaryOf(value),
    size: memberCount(shownValue(value)),
  };
}

function summaryOf(value: unknown): string {
  const hasMembers = isOpenable(value) && !(value instanceof Error);
  const text = inspect(value, {
    depth: 0,
    maxArrayLength: 10,
    maxStringLength: hasMembers ? MAX_LABEL : MAX_TEXT,
    breakLength: Number.POSITIVE_INFINITY,
    compact: true,
  });
  return shortened(text, hasMembers ? MAX_LABEL : 2 * MAX_TEXT);
}

function shortened(text: string, length: number): string {
  return text.length <= length ? text : `${text.slice(0, length)}…`;
}
