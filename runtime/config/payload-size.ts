import { MAX_CUSTODY_FRAME_BYTES } from "../../mailbox/custody.ts";
import { FRAME_BYTES } from "../../mailbox/frame.ts";
import { type AgentModules, kindUrl, namedUrl } from "./agent-modules.ts";

/** Upper limit of the `maxPayloadBytes` option: a frame must fit in the largest slot. */
export const MAX_PAYLOAD_BYTES: number = MAX_CUSTODY_FRAME_BYTES - FRAME_BYTES - 1024;
const USUAL_BYTES = 64 * 1024;
/** Twice the average of ordinary text. */
const BYTES_PER_TOKEN = 8;

/**
 * The default `maxPayloadBytes`: the highest for language models, whose answers are long. Between nodes that requires a
 * large `max_payload` of the NATS server, so it applies there only if the configured `maxTokens` needs it.
 */
export function defaultPayloadBytes(
  { modules, moduleOptions }: AgentModules,
  hasNodes: boolean,
): number {
  const llm = kindUrl("llm");
  const named = namedUrl();
  const models = modules.map((url, place) =>
    url === llm ? moduleOptions[place] : url === named && Object(moduleOptions[place]).llm?.options,
  );
  return models.some(
    (model) => model && (!hasNodes || model.maxTokens * BYTES_PER_TOKEN > USUAL_BYTES),
  )
    ? MAX_PAYLOAD_BYTES
    : USUAL_BYTES;
}
