/** Parameters, parsing and rendering for commands that send a message. */

import { inspect } from "node:util";
import type { Priority, TellOptions } from "../../base/api/actor/context.ts";
import type { Answer } from "../../base/api/actor/result.ts";
import type { AgentSelection } from "../../base/api/mesh/operation-api.ts";
import { attempt, defined } from "../../base/coordination/primitives/values.ts";
import { DAY_MS, formatDuration } from "../terminal/format.ts";
import { NAME } from "../terminal/names.ts";
import type { Style } from "../terminal/style.ts";
import { escapeLines } from "../terminal/text-width.ts";
import type { Parameter } from "./command.ts";
import { NO_CHILD } from "./name-sorts.ts";
import { durationOption } from "./parameters.ts";
import { anything, text, textOrList, wholeNumber } from "./values.ts";

/** All words that follow, as one message. */
export const MESSAGE: Parameter = Object.freeze({
  schema: anything("a message"),
  help: "JSON, or text when it is not JSON",
  place: "rest",
  fromText: messageOf,
} as const);

/** {@link MESSAGE}, except that for a named agent the words are an action and its arguments, each JSON or text. */
export const MESSAGE_OR_CALL: Parameter = Object.freeze({
  ...MESSAGE,
  help: `${MESSAGE.help}; for kind:key, an action and its arguments`,
  fromWords: callWords,
} satisfies Parameter);

/** `--select`. */
export const SELECT: Parameter<string | undefined> = Object.freeze({
  schema: text("all, an address, an impedance class or a capability").optional(),
  help: "all, an address such as sector-7, an impedance class, a capability, or a kind such as lamp:* (default: all)",
  value: "selection",
  complete: "address",
  refuses: NO_CHILD,
} as const);

/** {@link SELECT} for a command that takes a list. */
export const SELECT_LIST: Parameter<AgentSelection | undefined> = Object.freeze({
  ...SELECT,
  schema: textOrList("all, an address, an impedance class or a capability").optional(),
  help: `${SELECT.help}; for several, separate them with commas, or give a JSON list`,
  isList: true,
});

/** `--priority`. */
export const PRIORITY: Parameter<number | undefined> = Object.freeze({
  schema: wholeNumber(0, 3).optional(),
  help: "0 background, 1 normal, 2 high, 3 critical (default: 1)",
  value: "0-3",
  complete: ["0", "1", "2", "3"],
} as const);

/** `--ttl`. */
export const TTL: Parameter<number | undefined> = durationOption(
  1,
  366 * DAY_MS,
  "drop the message if its turn has not started within this time (default: never)",
);

/** `--timeout`. `standard` is the default shown in help. */
export function timeoutParameter(
  standard: string,
  help = "how long to wait",
): Parameter<number | undefined> {
  return durationOption(1, DAY_MS, `${help} (default: ${standard})`);
}

/** `[action, ...args]` if these are several words for `kind:key` or `kind:*`, and otherwise undefined. */
export function callWords(
  words: readonly string[],
  { address, select, to }: Readonly<Record<string, unknown>>,
): unknown {
  if (words.length < 2 || !NAME.test(String(address ?? select ?? to ?? ""))) return undefined;
  return words.map(messageOf);
}

/** Parses the text as JSON, or returns it unchanged if it is not JSON. */
export function messageOf(written: string): unknown {
  return attempt((): unknown => JSON.parse(written), written);
}

/** Options of a `tell`. Unset ones are omitted, so that the mesh's defaults apply. */
export function tellOptions(priority: number | undefined, ttlMs: number | undefined): TellOptions {
  return defined({ priority: priority as Priority | undefined, ttlMs });
}

/** The addition to an answer whose value JSON cannot show. */
export interface Printed {
  /** The value as JavaScript, if it has NaN or an infinite number, which are null in JSON. */
  readonly printed?: string;
}

/** An outcome with {@link Printed.printed}, if it needs that. */
export function withPrinted<Outcome extends object>(outcome: Outcome): Outcome & Printed {
  const { value } = outcome as { value?: unknown };
  if (!hasNonFinite(value, new Set())) return outcome;
  return {
    ...outcome,
    printed: inspect(value, { depth: null, maxArrayLength: null, maxStringLength: null }),
  };
}

function hasNonFinite(value: unknown, seen: Set<object>): boolean {
  if (typeof value === "number") return !Number.isFinite(value);
  if (typeof value !== "object" || value === null || ArrayBuffer.isView(value) || seen.has(value))
    return false;
  seen.add(value);
  const members =
    value instanceof Map || value instanceof Set ? [...value.values()] : Object.values(value);
  return members.some((member) => hasNonFinite(member, seen));
}

/** Renders one answer: `READY {…} (12ms)`. */
export function renderAnswer(answer: Answer & Printed, elapsedMs: number, style: Style): string {
  const after = style.dim(`(${formatDuration(elapsedMs)})`);
  switch (answer.state) {
    case 1:
      return `${style.green("READY")} ${shown(answer.printed ?? answer.value)} ${after}`;
    case 0:
      return `${style.yellow("TRANSIT")} no answer came in ${formatDuration(answer.waitedMs)}${answer.reason === undefined ? "" : `: ${shown(answer.reason)}`}`;
    case -1:
      return `${style.red("CONFLICT")} ${shown(answer.conflict)} ${after}`;
  }
}

/** Renders an agent's value in full, with control characters escaped. In JSON, all line breaks are formatting. */
export function shown(value: unknown): string {
  if (value === undefined) return "without a value";
  return typeof value === "string"
    ? escapeLines(value)
    : escapeLines(JSON.stringify(value, null, 2), "");
}
