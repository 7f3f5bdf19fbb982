/** Converts any value to JSON-safe data, because agents' messages and states may hold values that JSON lacks. */

import { MeshError } from "../../base/api/actor/errors.ts";
import { MAX_DEPTH as MAX_VALUE_DEPTH } from "../../mailbox/values/max-depth.ts";

/** Any value that an agent can send, inside the result of a command. */
const MAX_DEPTH = MAX_VALUE_DEPTH + 32;

/**
 * A JSON-safe copy. BigInts become strings, bytes hex, maps and sets arrays, errors their name and message, cycles
 * `"[cycle]"`, and non-finite numbers null. Throws MESH_UNSUPPORTED_VALUE if it is deeper than a message can be.
 */
export function toPlain(value: unknown): unknown {
  return plain(value, new Set());
}

function plain(value: unknown, path: Set<object>): unknown {
  switch (typeof value) {
    case "number":
      return Number.isFinite(value) ? value : null;
    case "bigint":
      return `${value}n`;
    case "function":
    case "symbol":
    case "undefined":
      return undefined;
    case "object":
      return value === null ? null : plainObject(value, path);
    default:
      return value;
  }
}

function plainObject(value: object, path: Set<object>): unknown {
  if (path.has(value)) return "[cycle]";
  if (value instanceof Date) return Number.isNaN(value.getTime()) ? null : value.toISOString();
  if (value instanceof Error) return `${value.name}: ${value.message}`;
  if (ArrayBuffer.isView(value)) {
    return Buffer.from(value.buffer, value.byteOffset, value.byteLength).toString("hex");
  }
  if (path.size >= MAX_DEPTH) {
    const text = `the result is nested more than ${MAX_VALUE_DEPTH} levels deep; flatten the value`;
    throw new MeshError("MESH_UNSUPPORTED_VALUE", text);
  }
  path.add(value);
  const isList = Array.isArray(value) || value instanceof Set || value instanceof Map;
  const copy = isList ? plainList(value, path) : plainRecord(value, path);
  path.delete(value);
  return copy;
}

function plainList(items: Iterable<unknown>, path: Set<object>): unknown[] {
  const copy: unknown[] = [];
  // A map's entry is no level of the value.
  for (const item of items)
    copy.push(
      items instanceof Map ? plainList(item as unknown[], path) : (plain(item, path) ?? null),
    );
  return copy;
}

function plainRecord(value: object, path: Set<object>): object {
  const copy: Record<string, unknown> = {};
  for (const [key, member] of Object.entries(value)) {
    const made = plain(member, path);
    if (made === undefined) continue;
    // Assigning this key would set the copy's prototype instead.
    if (key === "__proto__") Object.defineProperty(copy, key, { value: made, enumerable: true });
    else copy[key] = made;
  }
  return copy;
}
