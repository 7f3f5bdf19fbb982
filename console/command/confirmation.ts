/**
 * Which lines typed at the prompt need a yes although they parse as commands. Commands that send a message take any
 * words as that message, so `cascade latency looks high` is as valid as `cascade sync`.
 */

import { isDeepStrictEqual } from "node:util";
import { didYouMean } from "../../base/coordination/nearest.ts";
import { NAME } from "../terminal/names.ts";
import type { TypedLine } from "./typed-line.ts";
import { splitLine } from "./words.ts";

/** Characters found only in an address or a list of stages. */
const ADDRESSED = /[\d/,:_-]/;

/** Why a line must be confirmed, as a sentence ("" when the command always asks); undefined when it may run at once. */
export function reasonToConfirm(typed: TypedLine, line: string): string | undefined {
  const { command, invocation } = typed;
  if (invocation.help || !command.changesWith(invocation.args)) return undefined;
  if (command.needs === "mesh" && (command.asksFirst || command.endsMesh?.(invocation.args)))
    return "";
  if (command.needs === "mesh" && command.needsYes && invocation.args.yes !== true) return "";
  const { comment } = splitLine(line);
  // `freeze #7` would freeze everything.
  if (/^#\S/.test(comment)) return `${JSON.stringify(comment)} is a comment, not an argument.`;
  return unquotedMessage(typed, line);
}

function unquotedMessage({ command, invocation }: TypedLine, line: string): string | undefined {
  const { args } = invocation;
  const parameters = Object.entries(command.parameters);
  const [name, parameter] = parameters.find(([, { place }]) => place === "rest") ?? [];
  if (name === undefined || args[name] === undefined) return undefined;
  const hasRecipient = parameters.some(
    ([other, { place }]) =>
      place === "positional" && [ADDRESSED, NAME].some((form) => form.test(String(args[other]))),
  );
  if (hasRecipient || NAME.test(String(args.select))) return undefined;
  const words = splitLine(line).words.slice(1);
  const whole = words.find(({ text }) =>
    isDeepStrictEqual(parameter?.fromText?.(text) ?? text, args[name]),
  );
  if (whole?.isQuoted === true) return undefined;
  const message = JSON.stringify(args[name]);
  const advice = `Quote a message to send it at once; \`help ${command.name}\` explains the command.`;
  const verbs = command.parameters.verb?.complete;
  if (whole !== undefined && Array.isArray(verbs) && args.verb === undefined) {
    const hint = didYouMean(whole.text, verbs) || ` (${verbs.join(", ")}).`;
    return `${message} is not a verb${hint} It would be sent as the message. ${advice}`;
  }
  // One word beside an option, as in `ask --sample 10 status`, is not how a remark is written.
  const hasOption = parameters.some(([other, { place }]) => !place && args[other] !== undefined);
  if (whole !== undefined && hasOption) return undefined;
  return `${message} would be sent to agents as a message. ${advice}`;
}
