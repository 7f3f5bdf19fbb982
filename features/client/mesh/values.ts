/** The value codec, with the mesh's errors. */
import { UnsupportedValueError } from "../../../base/api/actor/unsupported-value.ts";
import { type ClientError, MAX_CLIENT_DEPTH } from "../../../base/api/protocol/client-frames.ts";
import { encodeValue, ValueDecoder, ValueProblem } from "../../../base/api/protocol/json-values.ts";
import { fromWire } from "../errors.ts";

const MAX_PATH_LENGTH = 120;

/** The JSON text of a value, which errors call `root`. Throws MESH_UNSUPPORTED_VALUE. */
export function valueText(
  value: unknown,
  root: string,
  maxDepth: number = MAX_CLIENT_DEPTH,
): string {
  try {
    return encodeValue(value, maxDepth, true);
  } catch (error) {
    if (!(error instanceof ValueProblem)) throw error;
    throw new UnsupportedValueError(root + error.path.slice(0, MAX_PATH_LENGTH), error.message);
  }
}

/** A value that the server has sent. */
export function receivedValue(json: unknown): unknown {
  return typeof json === "object" ? new ValueDecoder(Infinity, Infinity, true).decode(json) : json;
}

/** An error that the server has sent. */
export function receivedError(error: ClientError): Error {
  return Object.assign(fromWire(error), "data" in error && { data: receivedValue(error.data) });
}
