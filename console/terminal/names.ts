/** Names of named agents on a terminal. Their keys are users' text, and may contain anything. */
import { isRecord } from "../../base/coordination/primitives/values.ts";
import { escapeControls } from "./text-width.ts";

/** The start of `kind:key`. */
export const NAME: RegExp = /^[\p{L}_$][\p{L}\p{N}_$-]*:/u;

/** The members of commands' data that hold addresses. */
const ADDRESS_FIELDS: ReadonlySet<string> = new Set([
  ...["address", "agent", "agentId", "agents", "examples", "from", "killed", "names"],
  ...[
    "allowed",
    "avoided",
    "released",
    "heldBy",
    "fastestAgent",
    "slowestAgent",
    "scope",
    "sender",
    "still",
    "subject",
    "target",
    "to",
    "tried",
    "waitsOn",
    "within",
  ],
]);
/** The members that hold users' values, which have their own escaping. */
const VALUE_FIELDS: ReadonlySet<string> = new Set(["message", "value"]);

/** An address for one line of a page. One with control characters is written `$'…'`, which bash and the REPL read. */
export function shownAddress(address: string): string {
  const escaped = (text: string): string => escapeControls(text).replaceAll("\t", "\\t");
  if (escaped(address) === address) return address;
  // In bash, \x80 and above are bytes and not characters.
  return `$'${escaped(address.replaceAll(/['\\]/g, "\\$&")).replaceAll(/(\\\\)|\\x([89].)/g, (_, pair, hex) => pair ?? `\\u00${hex}`)}'`;
}

/** An address as one word of a command line. It may have been through {@link shownAddress} already. */
export function typedAddress(address: string): string {
  const shown = shownAddress(address);
  if (shown.startsWith("$'") || /^[\p{L}\p{N}_./:%@+-]+$/u.test(shown)) return shown;
  return `'${shown.replaceAll("'", `'\\''`)}'`;
}

/** A copy of a command's plain data for rendering, in which every name has been through {@link shownAddress}. */
export function withShownNames(data: unknown, field = ""): unknown {
  if (typeof data === "string")
    return ADDRESS_FIELDS.has(field) && NAME.test(data) ? shownAddress(data) : data;
  if (VALUE_FIELDS.has(field)) return data;
  if (Array.isArray(data)) return data.map((item) => withShownNames(item, field));
  if (!isRecord(data) || Object.getPrototypeOf(data) !== Object.prototype) return data;
  return Object.fromEntries(
    Object.entries(data).map(([name, member]) => [name, withShownNames(member, name)]),
  );
}
