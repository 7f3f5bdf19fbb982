/** `ctx.log`, which takes its arguments as pino does. */

import { format } from "node:util";
import type { AgentLog, Log } from "../../base/api/actor/ports.ts";
import { withoutLimit } from "../../base/platform/logging/repeat-limit.ts";

/** `log`, with an agent's name in every entry. Repeated entries are all written. */
export function namedLog(log: Log, actor: string): AgentLog {
  const method =
    (level: keyof Log) =>
    (...given: unknown[]): void => {
      const [fields, text] = logLineOf(given);
      withoutLimit(log)[level]({ actor, ...fields }, text);
    };
  return {
    debug: method("debug"),
    info: method("info"),
    warn: method("warn"),
    error: method("error"),
  };
}

/** The fields and the message that the arguments of a `ctx.log` method stand for. */
export function logLineOf(given: readonly unknown[]): [fields: object, message: string] {
  const [first, ...rest] = given;
  if (first instanceof Error)
    return [{ err: first }, rest.length === 0 ? first.message : messageOf(rest)];
  if (first !== undefined && typeof first !== "object") return [{}, messageOf(given)];
  if (rest.some((each) => each !== undefined)) return [first ?? {}, messageOf(rest)];
  const { msg, ...fields } = (first ?? {}) as { msg?: unknown; err?: unknown };
  return [fields, format(msg ?? (fields.err instanceof Error ? fields.err.message : ""))];
}

/** Fills in the placeholders. Unlike `format`, pino leaves out the arguments that have none. */
function messageOf([text, ...values]: readonly unknown[]): string {
  const marks = typeof text === "string" ? (text.match(/%[sdifjoOc%]/g) ?? []) : [];
  const placeholders = marks.filter((mark) => mark !== "%%").length;
  return format(text, ...values.slice(0, placeholders));
}
