/** Encodes JSON frames within the mesh's size limit. */
import { MeshError } from "../../base/api/actor/errors.ts";
import type { DeviceFrame } from "../../base/api/protocol/frames.ts";
import { tagValues } from "../../base/api/protocol/typed-json.ts";

/** Encodes a frame. Throws MESH_UNSUPPORTED_VALUE and MESH_PAYLOAD_TOO_LARGE. */
export function encodeFrame(frame: DeviceFrame, maxBytes: number, readsTypes = false): string {
  let text: string;
  try {
    text = JSON.stringify(tagValues(frame, readsTypes));
  } catch (cause) {
    throw new MeshError("MESH_UNSUPPORTED_VALUE", (cause as Error).message, { cause });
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

/** The length of a text in UTF-8. */
export function bytesOf(text: string): number {
  return /[^ -~]/.test(text) ? new TextEncoder().encode(text).length : text.length;
}
