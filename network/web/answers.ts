/** Encodes what the server tells a client. */
import { MeshError } from "../../api/actor/errors.ts";
import type { ClientError } from "../../api/protocol/client-frames.ts";
import { toWire } from "../../client/errors.ts";
import { valueText } from "../../client/mesh/values.ts";
import { MAX_DEPTH } from "../../mailbox/value-modes.ts";

/** Levels that the result of `all` adds around a value. */
const ENVELOPE_DEPTH = 4;

const TRANSIENT_CODES =
  /^MESH_(BUSY|CALL_UNCERTAIN|CUSTODY_FULL|MODE|NO_ROOM|NODE_SILENT|OVERFLOW_FULL|RATE_LIMIT|SLOW_READER|STOPPED|STORE|STORE_FENCED|SUSPENDED|TIMEOUT|UNDELIVERABLE)$/;

/** A refusal that need not last, whatever its code. */
export class TransientError extends MeshError {
  override readonly name = "MeshError";
}

/** An error's name, code and message, and nothing else of it. */
export function clientError(thrown: unknown): ClientError {
  const { name, code, message } = toWire(thrown);
  const retry = thrown instanceof TransientError || TRANSIENT_CODES.test(code ?? "");
  return { name, code, message, retry: retry || undefined };
}

/** The frame that ends a request with an error. */
export function errorFrame(id: number, thrown: unknown): string {
  return JSON.stringify(["error", id, clientError(thrown)]);
}

/** A value from the mesh as JSON text. Throws MESH_UNSUPPORTED_VALUE. */
export function answerText(value: unknown): string {
  return valueText(value, "result", MAX_DEPTH + ENVELOPE_DEPTH);
}

/** The frame that ends a request with a value, or with the reason why that cannot be sent. */
export function resultFrame(id: number, value?: unknown): string {
  try {
    return value === undefined ? `["result",${id}]` : `["result",${id},${answerText(value)}]`;
  } catch (error) {
    return errorFrame(id, error);
  }
}
