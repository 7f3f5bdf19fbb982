import { addressOf } from "../../base/coordination/topology/address.ts";
import type { TracedMessage } from "../../mailbox/message-trace.ts";
import type { ThreadView } from "../thread/memory.ts";
import { findMessage, isOutside } from "../thread/message-id.ts";

/** Maximum messages followed in one chain. */
const MAX_STEPS = 1000;

/** The chain of messages that caused a message, as far as it is still recorded. */
export interface CausalWalk {
  /** The message itself first, its origin last. */
  readonly path: readonly TracedMessage[];
  /** True if the last message had no cause; false if the record of its cause is gone. */
  readonly reachedOrigin: boolean;
  /** The address of the last message's sender, or `outside`. */
  readonly originName: string;
}

/** Follows causation ids from a message back to its origin. */
export function walkCauses(view: ThreadView, messageId: string): CausalWalk {
  const path: TracedMessage[] = [];
  let message = findMessage(view, messageId);
  let reachedOrigin = false;
  while (message !== undefined && path.length < MAX_STEPS) {
    path.push(message);
    const { cause } = message;
    reachedOrigin = cause === undefined;
    message = cause && view.traces.find(cause.thread, cause.sequence);
  }
  const last = path[path.length - 1];
  const isInside = last !== undefined && !isOutside(view.topology, last.source);
  const originName = isInside ? addressOf(view.topology, last.source) : "outside";
  return { path, reachedOrigin, originName };
}
