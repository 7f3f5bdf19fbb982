/**
 * Carries partial output from an `llm` agent to `askLlm` on any thread of the same process. It bypasses the mailboxes,
 * because an agent that awaits an answer handles no messages, and the main thread has no mailbox for them.
 */
import { BroadcastChannel, receiveMessageOnPort } from "node:worker_threads";
import type { LlmAnswer, LlmDelta } from "../api/mesh/llm-api.ts";

/** The message field with the channel's id. */
export const CHANNEL_FIELD = "meshAnswerChannel";

/** A delta, or a whole answer that is too long for a reply. */
export type ChannelItem = LlmDelta | { readonly type: "answer"; readonly answer: LlmAnswer };

/** One end of a channel. */
export interface AnswerChannel {
  readonly post: (item: ChannelItem) => void;
  /** Hands over the items that have arrived but are still waiting for the event loop. */
  drain(): void;
  close(): void;
}

/** Opens one end of the channel `id`. It must be closed. */
export function answerChannel(id: string, onItem?: (item: ChannelItem) => void): AnswerChannel {
  const channel = new BroadcastChannel(`mesh-30k/llm/${id}`);
  channel.onmessage = (event) => onItem?.((event as { data: ChannelItem }).data);
  return {
    post: (item) => channel.postMessage(item),
    drain() {
      for (;;) {
        const received = receiveMessageOnPort(channel as never);
        if (received === undefined) return;
        onItem?.(received.message);
      }
    },
    close: () => channel.close(),
  };
}
