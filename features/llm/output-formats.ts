/** The ways to ask for JSON that fits a schema. Endpoints differ in which they accept. */

import { LlmError } from "../../base/api/mesh/llm-api.ts";
import { isRecord } from "../../base/coordination/primitives/values.ts";
import { EndpointError } from "./endpoint-error.ts";
import { type Fields, fieldsOf } from "./json-fields.ts";

/** In the order in which they are tried. `strict` is not first, because it allows only some schemas. */
export const OUTPUT_FORMATS = ["json_schema", "strict", "json_object", "prompt"] as const;

/** One of {@link OUTPUT_FORMATS}. */
export type OutputFormat = (typeof OUTPUT_FORMATS)[number];

/** The JSON that a call asks for. */
export interface OutputRequest {
  readonly schema: Fields;
  /** Whether to send a `response_format`, which at many endpoints rules out tool calls. */
  readonly isEnforced: boolean;
  /** Whether to put the schema into the system prompt in any case, because some endpoints ignore the format. */
  readonly isDescribed: boolean;
}

/** A message that asks for the output in one format. `system` is the default of its own field. */
export function withOutput(
  message: Fields,
  { schema, isDescribed }: OutputRequest,
  format: OutputFormat,
  system: string | undefined,
): Fields {
  const asked = { ...message };
  if (format === "json_object") asked.response_format = { type: format };
  else if (format !== "prompt") {
    const form = format === "strict" ? { strict: true, schema: closed(schema) } : { schema };
    asked.response_format = { type: "json_schema", json_schema: { name: "output", ...form } };
    if (!isDescribed) return asked;
  }
  const rule = `Give your final answer as JSON alone. It must fit this JSON Schema: ${JSON.stringify(schema)}`;
  const own = message.system ?? system;
  const [first, ...rest] = (message.messages ?? []) as Fields[];
  // Many chat templates allow only one system message.
  if (own === undefined && first?.role === "system" && typeof first.content === "string")
    asked.messages = [{ ...first, content: `${first.content}\n\n${rule}` }, ...rest];
  else asked.system = own === undefined ? rule : `${own}\n\n${rule}`;
  return asked;
}

/** Whether an endpoint has rejected a request because of its `response_format`. */
export function refusesFormat(error: unknown): boolean {
  if (!(error instanceof LlmError) || error.code !== "MESH_LLM_REJECTED") return false;
  const words =
    /response.?format|text\.format|schema|strict\b|json.(mode|object)|structured.output|mime type/i;
  return error.cause instanceof EndpointError && words.test(error.cause.text);
}

/** The schema with no further properties in its objects, as `strict` requires. */
function closed(schema: unknown): unknown {
  if (Array.isArray(schema)) return schema.map(closed);
  if (!isRecord(schema)) return schema;
  const copy = Object.fromEntries(Object.entries(schema).map(([key, it]) => [key, closed(it)]));
  if (copy.type === "object" && Object.keys(fieldsOf(copy.properties)).length > 0)
    copy.additionalProperties ??= false;
  return copy;
}
