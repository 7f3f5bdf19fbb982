/** Makes agent-supplied values safe for the log, so that one unwritable entry cannot block the others. */

import type { ConflictDetail } from "../../base/coordination/conflicts/conflict.ts";
import type { LogEntry } from "../../base/coordination/conflicts/conflict-entry.ts";
import { whyUnwritable } from "../../base/coordination/conflicts/written-value.ts";
import { defined } from "../../base/coordination/primitives/values.ts";

/** Nesting levels of an entry around a value in its record or resolution. */
const AROUND = 2;
/** Maximum length of a type name, because databases index it. */
const MAX_TYPE = 200;

/** The required type of each detail field that has one. */
const KINDS: { readonly [Name in keyof ConflictDetail]?: "number" | "string" | "list" } = {
  about: "string",
  contextHash: "string",
  causationId: "string",
  divergenceDepth: "number",
  affectsAgentCount: "number",
  lamport: "number",
  expectedFrom: "list",
  receivedFrom: "list",
  events: "list",
};

/** The detail without its unrecordable fields, and a description of each omitted field. */
export function recordableDetail(detail: ConflictDetail): {
  readonly detail: ConflictDetail;
  readonly leftOut: readonly string[];
} {
  const type = detail.type.replaceAll("\0", "").slice(0, MAX_TYPE) as ConflictDetail["type"];
  const kept: Record<string, unknown> = { type };
  const leftOut: string[] = [];
  for (const [name, value] of Object.entries(detail)) {
    // The quarantine handles `conflictingData` separately.
    if (name === "type" || name === "conflictingData" || value === undefined) continue;
    const why = whyNot(KINDS[name as keyof ConflictDetail], value);
    if (why === undefined) kept[name] = value;
    else leftOut.push(`${name} cannot be recorded: ${why}`);
  }
  return { detail: kept as unknown as ConflictDetail, leftOut };
}

/** The detail without the fields that hold or describe a user's data, which must not enter the permanent log. */
export function withoutValues(detail: ConflictDetail): ConflictDetail {
  const { type, divergenceDepth, affectsAgentCount } = detail;
  return { type, ...defined({ divergenceDepth, affectsAgentCount }) };
}

function whyNot(kind: string | undefined, value: unknown): string | undefined {
  const is = Array.isArray(value) ? "list" : typeof value;
  if (kind !== undefined && is !== kind) return `expected a ${kind}, got ${is}`;
  return whyUnwritable(value, AROUND);
}

/** A writable version of an entry. A resolution loses an unwritable value, and its outcome says so. */
export function recordableEntry(entry: LogEntry): LogEntry {
  if (entry.kind !== "resolution") return entry;
  const { value, ...resolution } = entry.resolution;
  const why = whyUnwritable(value, AROUND);
  if (why === undefined) return entry;
  const outcome = `${resolution.outcome} (the value cannot be recorded: ${why})`;
  return { ...entry, resolution: { ...resolution, outcome } };
}
