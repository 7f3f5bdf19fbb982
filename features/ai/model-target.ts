/** Finds the limit that applies to a model of the AI SDK. */
import type { ModelTarget } from "../../base/api/named/ai-port.ts";

/**
 * A model has no public URL, but most providers keep it in `config`, as `baseURL` or behind `url()`. Without one, the
 * provider's name stands for its endpoint.
 */
export function targetOf(model: {
  readonly provider: string;
  readonly modelId: string;
}): ModelTarget {
  const { provider, modelId } = model;
  const config = Object(Object(model).config);
  const url =
    config.baseURL ?? (typeof config.url === "function" && config.url({ path: "", modelId }));
  const hasUrl = typeof url === "string" && URL.canParse(url);
  return { endpoint: hasUrl ? new URL(url).origin : provider, model: modelId };
}
