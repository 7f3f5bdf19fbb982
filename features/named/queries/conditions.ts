/** A `where` as ranges of encoded values, which serve both to scan the index and to test an agent's fields. */

import { InvalidOptionError } from "../../../base/api/actor/errors.ts";
import { isPlainObject } from "../../../base/coordination/primitives/values.ts";
import { fieldPrefix } from "../stores/index-entries.ts";
import { type ByteString, encodeScalar, HIGHEST, type KeyRange } from "../stores/ordered-keys.ts";
import { checkedField, type Fields, scalarOf } from "./fields.ts";

/** Maximum values of an `in`. */
const MAX_VALUES = 1000;
/** Maximum fields of a `where`. */
const MAX_CONDITIONS = 16;
const OPERATORS = "in, gt, gte, lt, lte";

type Interval = readonly [from: ByteString, to: ByteString];

/** The values that one field may have, as ascending intervals. Each includes `from` and excludes `to`. */
export interface Condition {
  readonly field: string;
  readonly intervals: readonly Interval[];
}

/**
 * Parses a query's `where`. Throws InvalidOptionError, also for an undefined value, because ignoring that would select
 * more agents.
 */
export function parseWhere(where: unknown): Condition[] {
  if (!isPlainObject(where) || Object.keys(where).length > MAX_CONDITIONS)
    throw new InvalidOptionError(
      "where",
      where,
      `up to ${MAX_CONDITIONS} fields, such as { status: "open" }`,
    );
  return Object.entries(where).map(([field, test]) =>
    conditionOf(checkedField("where", field), test),
  );
}

/** The condition that a field equals a value, or passes a comparison. Throws InvalidOptionError. */
export function conditionOf(field: string, test: unknown): Condition {
  const label = `where.${field}`;
  const encode = (value: unknown): ByteString => encodeScalar(scalarOf(label, value));
  const tests = Object.entries(isPlainObject(test) ? test : { in: [test] });
  if (tests.length === 0)
    throw new InvalidOptionError(label, test, `a value, or some of ${OPERATORS}`);
  let intervals = anyValueOf(field).intervals;
  for (const [operator, operand] of tests) {
    let allowed: Interval[];
    if (operator !== "in") allowed = [intervalOf(label, operator, encode(operand))];
    else if (Array.isArray(operand) && operand.length <= MAX_VALUES)
      allowed = [...new Set(Array.from(operand, encode))]
        .sort()
        .map((value) => [value, value + HIGHEST]);
    else
      throw new InvalidOptionError(`${label}.in`, operand, `a list of up to ${MAX_VALUES} values`);
    intervals = intervals
      .flatMap((one) => allowed.map((other) => overlap(one, other)))
      .filter(([from, to]) => from < to);
  }
  return { field, intervals };
}

/** The condition that an agent has a field. */
export function anyValueOf(field: string): Condition {
  return { field, intervals: [["\0", HIGHEST]] };
}

/** Whether an agent's fields meet all conditions. */
export function meets(fields: Fields, conditions: readonly Condition[]): boolean {
  return conditions.every(({ field, intervals }) => {
    if (!Object.hasOwn(fields, field)) return false;
    const value = encodeScalar(fields[field]);
    return intervals.some(([from, to]) => value >= from && value < to);
  });
}

/** The index entries that meet a condition, in the order of a scan. */
export function rangesOf(
  kind: string,
  { field, intervals }: Condition,
  limit: number,
  reverse = false,
): KeyRange[] {
  const prefix = fieldPrefix(kind, field);
  const ranges = intervals.map(([from, to]) => ({
    from: prefix + from,
    to: prefix + to,
    reverse,
    limit,
  }));
  return reverse ? ranges.reverse() : ranges;
}

function intervalOf(label: string, operator: string, value: ByteString): Interval {
  // A comparison matches only values of the operand's type, which is the first byte of the encoding.
  const [lowest, end] = [value[0], String.fromCharCode(value.charCodeAt(0) + 1)];
  if (operator === "gt") return [value + HIGHEST, end];
  if (operator === "gte") return [value, end];
  if (operator === "lt") return [lowest, value];
  if (operator === "lte") return [lowest, value + HIGHEST];
  throw new InvalidOptionError(label, operator, `one of ${OPERATORS}`);
}

function overlap(a: Interval, b: Interval): Interval {
  return [a[0] > b[0] ? a[0] : b[0], a[1] < b[1] ? a[1] : b[1]];
}
