import { inspect } from "node:util";
import { errorText } from "../../base/coordination/primitives/values.ts";
import { isNamedRow } from "../../base/coordination/topology/topology.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { SLOT_FRAME } from "../../mailbox/layout.ts";
import { isOverflowed, type MessageEntry } from "../../mailbox/overflow-store.ts";
import { AuthorizedMessage } from "../../mailbox/values/authorized-message.ts";
import type { PayloadReader } from "../messaging/payload-reader.ts";
import type { ThreadView } from "../thread/memory.ts";
import { HEADER_VERB, KEYED_VERB } from "../thread/names.ts";

/** Longest text of a state that is shown. */
export const MAX_STATE_TEXT = 8192;

const LIMITS = { depth: 3, maxArrayLength: 20, maxStringLength: 500 } as const;

/** A state or a message as an operator sees it: at most `limit` characters, of which the last is `…` if it was cut. */
export function printed(value: unknown, limit: number): string {
  return cut(inspect(value, { ...LIMITS, breakLength: 100 }), limit);
}

/** {@link printed} without line breaks, apart from those of an error's stack. */
export function printedLine(value: unknown, limit: number): string {
  const options = { ...LIMITS, breakLength: Number.POSITIVE_INFINITY, compact: true };
  return cut(inspect(value, options), limit).toWellFormed();
}

function cut(text: string, limit: number): string {
  return text.length <= limit ? text : `${text.slice(0, limit - 1)}…`;
}

/** {@link printed} for a message in this thread's custody or overflow. Never throws. */
export function printedMessage(
  { custody, overflow, topology }: ThreadView,
  payloadReader: PayloadReader,
  entry: MessageEntry,
  limit: number,
): string {
  try {
    const { words, bytes } = isOverflowed(entry) ? overflow.read(entry) : custody;
    const at = (isOverflowed(entry) ? 0 : entry) + SLOT_FRAME;
    const message = payloadReader.decodeAt(words, bytes, at);
    const isNamed = isNamedRow(topology, Frame.target(words, at));
    return printed(shownMessage(message, isNamed), limit);
  } catch (error) {
    return `(cannot be read: ${errorText(error)})`.slice(0, limit);
  }
}

/** What an operator may see of a message: not its token. `isCall` says that it is for a named agent. */
export function shownMessage(message: unknown, isCall: boolean): unknown {
  const content = AuthorizedMessage.contentOf(message);
  return isCall ? withoutSecrets(content) : content;
}

/** Whether a named agent's message calls an action of the runtime, whose arguments and answer are not shown. */
export function isBuiltInCall(message: unknown): boolean {
  const call = shownMessage(message, true);
  return Array.isArray(call) && typeof call[1] === "string" && call[1].startsWith("\0");
}

/** A named call without its header, which has a client's session, and without the ids in a built-in action's arguments. */
function withoutSecrets(message: unknown): unknown {
  if (!Array.isArray(message)) return message;
  if (message[1] === KEYED_VERB) return withoutSecrets(message[3]);
  const call = message[1] === HEADER_VERB ? message.toSpliced(1, 2) : message;
  return typeof call[1] === "string" && call[1].startsWith("\0") ? call.slice(0, 2) : call;
}
