/** A canonical digest of a command and its arguments. */
import { createHash } from "node:crypto";

/** A command with its arguments. */
export interface Step {
  readonly command: string;
  readonly args: Readonly<Record<string, unknown>>;
}

/** SHA-256 of a plain value as base64, independent of key order. Its size is fixed however long the arguments are. */
export function stepDigest(step: unknown): string {
  return createHash("sha256")
    .update(JSON.stringify(inOrder(step)))
    .digest("base64");
}

/** A copy with object keys sorted. */
function inOrder(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(inOrder);
  if (typeof value !== "object" || value === null) return value;
  const members = Object.entries(value).sort(([one], [other]) => (one < other ? -1 : 1));
  // Use pairs, because an object would put integer keys first and drop `__proto__`.
  return { members: members.map(([name, member]) => [name, inOrder(member)]) };
}
