/** Encodes what the server tells a client. */
import type { ClientError } from "../../../base/api/protocol/client-frames.ts";
import { MAX_DEPTH } from "../../../mailbox/values/max-depth.ts";
import { valueText } from "../../client/mesh/values.ts";

/** Levels that the result of `all` adds around a value. */
const ENVELOPE_DEPTH = 4;

/** An error as JSON text. */
export function errorText({ data, ...error }: ClientError): string {
  return JSON.stringify(
    data === undefined ? error : { ...error, data: JSON.parse(answerText(data)) },
  );
}

/** The frame that ends a request with an error. */
export function errorFrame(id: number, error: ClientError): string {
  return `["error",${id},${errorText(error)}]`;
}

/** A value from the mesh as JSON text. Throws MESH_UNSUPPORTED_VALUE. */
export function answerText(value: unknown): string {
  return valueText(value, "result", MAX_DEPTH + ENVELOPE_DEPTH);
}

/** The frame that ends a request with a value. Throws MESH_UNSUPPORTED_VALUE. */
export function resultFrame(id: number, value?: unknown): string {
  return value === undefined ? `["result",${id}]` : `["result",${id},${answerText(value)}]`;
}
