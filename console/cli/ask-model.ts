/** Sends the console's requests to a language model through the LLM adapter. */
import { setTimeout as delay } from "node:timers/promises";
import { type LlmAnswer, LlmError, type LlmMessage } from "../../base/api/mesh/llm-api.ts";
import { systemClock } from "../../base/platform/clock.ts";
import type { LanguageModel } from "../command/front-end.ts";
import { LanguageModelError } from "../grammar/language-model.ts";
import { errorMessageOf } from "../terminal/exit.ts";

/** Maximum size of a response, bytes. */
const MAX_BYTES = 262_144;
/** Attempts after errors that may pass, and the longest wait before one, ms. An operator is waiting. */
const ATTEMPTS = 3;
const MAX_RETRY_MS = 2_000;
/** Maximum characters of the endpoint's error that are shown. */
const MAX_REASON = 200;

/** See `FrontEnd.askModel`. */
export async function askModel(
  { url, name, key, waitMs }: LanguageModel,
  message: LlmMessage,
  signal?: AbortSignal,
): Promise<LlmAnswer> {
  // Loaded on demand, because most sessions have no model.
  const [{ ModelClient }, { readModelSettings }, { openAiTransport }] = await Promise.all([
    import("../../features/llm/model-client.ts"),
    import("../../features/llm/model-settings.ts"),
    import("../../features/llm/openai-transport.ts"),
  ]);
  const settings = {
    ...readModelSettings("llm", {
      url: url.href,
      model: name,
      apiKey: key,
      maxResponseBytes: MAX_BYTES,
      attempts: ATTEMPTS,
      backoffMs: 250,
    }),
    // One tool call needs neither a stream nor a limit, and reasoning models refuse a temperature.
    omitted: ["stream", "max_tokens", "max_completion_tokens"],
    optional: ["temperature"],
  };
  const transport = openAiTransport(settings.endpoint);
  const late = AbortSignal.timeout(waitMs);
  const either = signal === undefined ? late : AbortSignal.any([signal, late]);
  const failed = (why: string): LanguageModelError =>
    new LanguageModelError(`the model at ${url.host} ${why}`);
  try {
    return await new ModelClient(settings, { transport, clock: systemClock }).complete(message, {
      signal: either,
      sleep: async (delayMs) => {
        if (delayMs > MAX_RETRY_MS)
          throw failed(`is busy: try again in ${Math.ceil(delayMs / 1_000)}s`);
        await delay(delayMs, undefined, { signal: either });
      },
    });
  } catch (error) {
    if (error instanceof LlmError) throw failed(reasonOf(error));
    if (late.aborted && !signal?.aborted) throw failed(`did not answer within ${waitMs / 1_000}s`);
    throw error;
  } finally {
    await transport.close();
  }
}

function reasonOf({ code, status, cause }: LlmError): string {
  const said = (cause as Error).message.slice(0, MAX_REASON);
  if (status !== undefined) return `answered ${status}${said === "" ? "" : `: ${said}`}`;
  if (code === "MESH_REMOTE_TOO_LONG") return `answered more than ${MAX_BYTES} bytes`;
  const isGarbled = Object(cause).code === "MESH_LLM_NOT_A_COMPLETION";
  return isGarbled
    ? `answered with invalid JSON: ${said}`
    : `could not be reached: ${errorMessageOf(said || Object(cause).code)}`;
}
