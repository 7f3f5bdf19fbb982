/** Encodes JSON frames within the mesh's size limit. */
import { MeshError } from "../api/actor/errors.ts";
import { type DeviceFrame, MAX_DEPTH } from "../protocol/frames.ts";

/** Encodes a frame. Throws MESH_UNSUPPORTED_VALUE for a value that JSON would lose, and MESH_PAYLOAD_TOO_LARGE. */
export function encodeFrame(frame: DeviceFrame, maxBytes: number): string {
  let text: string;
  try {
    text = JSON.stringify(frame, checker());
  } catch (cause) {
    const reason = `a device can send only JSON: ${(cause as Error).message}`;
    throw new MeshError("MESH_UNSUPPORTED_VALUE", reason, { cause });
  }
  const bytes = bytesOf(text);
  if (bytes <= maxBytes) return text;
  const reason = `the ${frame.type} frame is ${bytes} bytes, and the mesh accepts at most ${maxBytes}`;
  throw new MeshError("MESH_PAYLOAD_TOO_LARGE", reason);
}

/** Joins encoded frames, in order, into as few as fit the limit. */
export function* batches(texts: readonly string[], maxBytes: number): Generator<string> {
  for (let from = 0, to = 1; from < texts.length; from = to++) {
    let bytes = bytesOf(texts[from]) + "[]".length;
    for (; to < texts.length; to++) {
      bytes += bytesOf(texts[to]) + ",".length;
      if (bytes > maxBytes) break;
    }
    yield to - from === 1 ? texts[from] : `[${texts.slice(from, to)}]`;
  }
}

/** A replacer that throws for what JSON would lose, and for nesting that would make the mesh close the connection. */
function checker(): (this: object, field: string, value: unknown) => unknown {
  const depths = new Map<unknown, number>();
  return function (field, value) {
    if (typeof value !== "object" || value === null) return value;
    if (value instanceof Map || value instanceof Set || value instanceof ArrayBuffer)
      throw new TypeError(`"${field}" is a ${value.constructor.name}; convert it to an array`);
    // A batch is the first level.
    const depth = (depths.get(this) ?? 1) + 1;
    if (depth > MAX_DEPTH)
      throw new RangeError(`"${field}" is nested over ${MAX_DEPTH} levels deep`);
    depths.set(value, depth);
    return value;
  };
}

function bytesOf(text: string): number {
  return /[^ -~]/.test(text) ? new TextEncoder().encode(text).length : text.length;
}
