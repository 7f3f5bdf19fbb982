import { randomUUID } from "node:crypto";
import type { ActorContext, AskOptions } from "../../base/api/actor/context.ts";
import { InvalidOptionError } from "../../base/api/actor/errors.ts";
import type { Target } from "../../base/api/actor/ref.ts";
import { type Answer, ready } from "../../base/api/actor/result.ts";
import type { LlmAnswer, LlmDelta, LlmMessage } from "../../base/api/mesh/llm-api.ts";
import { answerChannel, CHANNEL_FIELD } from "../../base/platform/llm-channel.ts";

/** The options of an ask, and a listener for partial output. */
export interface AskLlmOptions extends AskOptions {
  /** Gets the answer in pieces, in order, before the ask resolves. What it throws aborts and rejects the ask. */
  readonly onDelta?: (delta: LlmDelta) => void;
}

/**
 * Asks an `llm` agent, and reports its answer while it is being written. `asker` is the mesh or an agent's `ctx`. It
 * resolves and rejects like `ask`, except that the answer may be longer than `maxPayloadBytes`.
 *
 * If the agent runs on another node, its text arrives as one delta at the end, and `maxPayloadBytes` applies.
 *
 * @example
 * await askLlm(mesh, agent, "Why is the sky blue?", {
 *   timeoutMs: 60_000,
 *   onDelta: (delta) => delta.type === "text" && process.stdout.write(delta.text),
 * });
 */
export async function askLlm(
  asker: Pick<ActorContext, "ask">,
  target: Target,
  message: string | LlmMessage,
  { onDelta, signal, ...options }: AskLlmOptions = {},
): Promise<Answer<LlmAnswer>> {
  const request = typeof message === "string" ? { prompt: message } : message;
  if ((request?.prompt ?? request?.messages) === undefined)
    throw new InvalidOptionError("message", message, "text, or an object with prompt or messages");
  signal?.throwIfAborted();
  const stop = new AbortController();
  const abort = (): void => stop.abort(signal?.reason);
  signal?.addEventListener("abort", abort, { once: true });
  const id = randomUUID();
  let whole: LlmAnswer | undefined;
  let hasOutput = false;
  const channel = answerChannel(id, (item) => {
    if (item.type === "answer") whole = item.answer;
    else if (!stop.signal.aborted && (hasOutput || item.type !== "restart")) {
      hasOutput = item.type !== "restart";
      try {
        onDelta?.(item);
      } catch (error) {
        stop.abort(error);
      }
    }
  });
  try {
    const sent = { ...request, [CHANNEL_FIELD]: id };
    const [asked] = await Promise.allSettled([
      asker.ask(target as Target<unknown, LlmAnswer>, sent, { ...options, signal: stop.signal }),
    ]);
    channel.drain();
    stop.signal.throwIfAborted();
    if (whole !== undefined) return ready(whole);
    if (asked.status === "rejected") throw asked.reason;
    const text = asked.value.state === 1 ? asked.value.value?.text : undefined;
    if (text && !hasOutput) onDelta?.({ type: "text", text });
    return asked.value;
  } finally {
    signal?.removeEventListener("abort", abort);
    channel.close();
  }
}
