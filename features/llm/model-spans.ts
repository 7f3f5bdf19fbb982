/** Spans of model calls, by OpenTelemetry's conventions for generative AI. Prompts and answers are left out. */
import type { LlmAnswer } from "../../base/api/mesh/llm-api.ts";
import { threadTelemetry } from "../../base/platform/logging/telemetry.ts";
import type { ChatRequest } from "./chat-request.ts";
import type { ModelSettings } from "./model-settings.ts";

/** Runs a call with all its attempts, in a span if this thread has an SDK. */
export function inModelSpan<Answer extends LlmAnswer>(
  { endpoint }: ModelSettings,
  { model, maxTokens }: ChatRequest,
  call: () => Promise<Answer>,
): Promise<Answer> {
  const telemetry = threadTelemetry();
  if (telemetry === undefined) return call();
  const { hostname, port, protocol } = new URL(endpoint.url);
  const attributes = {
    "gen_ai.operation.name": "chat",
    // The API that the endpoint speaks; its address identifies the actual provider.
    "gen_ai.provider.name": "openai",
    "gen_ai.request.model": model,
    "gen_ai.request.max_tokens": maxTokens,
    "server.address": hostname,
    "server.port": Number(port || (protocol === "https:" ? 443 : 80)),
  };
  return telemetry.run(
    { name: `chat ${model}`, role: "client", attributes },
    call,
    (span, answer) =>
      span.setAttributes({
        "gen_ai.response.finish_reasons": [answer.finish],
        "gen_ai.usage.input_tokens": answer.promptTokens,
        "gen_ai.usage.output_tokens": answer.completionTokens,
      }),
  );
}
