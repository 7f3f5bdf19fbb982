/** Size limits for tool results, because a model has a limited context and pays per token. */
import { isRecord } from "../../base/coordination/primitives/values.ts";
import { formatNumber } from "../terminal/format.ts";

/** Maximum characters of a result's text. */
export const MAX_TEXT = 32_768;
/** Maximum characters of a result's data as JSON. */
export const MAX_DATA = 131_072;

const ASK_FOR_LESS = "narrow the request with a limit or an address";

/** Truncates text at a line end and appends a note that says so. */
export function boundedText(text: string): string {
  if (text.length <= MAX_TEXT) return text;
  const lineEnd = text.lastIndexOf("\n", MAX_TEXT);
  const kept = text.slice(0, lineEnd > 0 ? lineEnd : MAX_TEXT);
  const left = formatNumber(text.length - kept.length);
  return `${kept}\n… ${left} more characters are left out: ${ASK_FOR_LESS}`;
}

/** Data that may have been truncated. */
export interface Bounded {
  /** The data in its original shape, for rendering; undefined if none of it fits. */
  readonly shown: unknown;
  /** The data as an object (other values go under `data`), with a `truncated` member if it was truncated. */
  readonly record: Record<string, unknown>;
  /** A note about the truncation; empty if there was none. */
  readonly note: string;
}

/** Truncates oversized data by shortening its longest list. If that is not enough, omits all of it. */
export function boundedData(data: unknown): Bounded {
  const record = isRecord(data) ? data : { data };
  const written = JSON.stringify(record).length;
  if (written <= MAX_DATA) return { shown: data, record, note: "" };
  const [list] = Object.entries(record)
    .flatMap(([name, member]) => (Array.isArray(member) ? [{ name, rows: member }] : []))
    .map((found) => ({ ...found, length: JSON.stringify(found.rows).length }))
    .sort((one, other) => other.length - one.length);
  // Leave space for the other members and for the `truncated` marker.
  const capacity = list === undefined ? 0 : MAX_DATA - (written - list.length) - 200;
  if (capacity > 0) {
    const { name, rows } = list;
    const kept = fitting(rows, capacity);
    const cut = { ...record, [name]: kept };
    return {
      shown: isRecord(data) ? cut : kept,
      record: { ...cut, truncated: { member: name, kept: kept.length, of: rows.length } },
      note: `… ${formatNumber(kept.length)} of ${formatNumber(rows.length)} are shown: ${ASK_FOR_LESS}`,
    };
  }
  return {
    shown: undefined,
    record: { truncated: { characters: written, most: MAX_DATA } },
    note: `the answer has ${formatNumber(written)} characters, and is not shown: ${ASK_FOR_LESS}`,
  };
}

function fitting(rows: readonly unknown[], capacity: number): readonly unknown[] {
  let used = 2;
  for (const [index, row] of rows.entries()) {
    used += (JSON.stringify(row) ?? "null").length + 1;
    if (used > capacity) return rows.slice(0, index);
  }
  return rows;
}
