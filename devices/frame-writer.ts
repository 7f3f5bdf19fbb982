import { MeshError } from "../api/actor/errors.ts";
import type { DeviceTransport } from "../api/named/device-access.ts";
import type { MeshFrame } from "../protocol/frames.ts";
import { MAX_SENT_BYTES } from "./limits.ts";

/** Characters after which a batch is sent. Even at three bytes each, two of them are within the limit of a frame. */
const BATCH_LENGTH = 64 * 1024;

/** Encodes a frame. Throws MESH_PAYLOAD_TOO_LARGE, or MESH_UNSUPPORTED_VALUE for a value that JSON would change. */
export function encodeFrame(frame: MeshFrame, values?: unknown): string {
  if (values !== undefined) JSON.stringify(values, refuseLossy);
  const text = JSON.stringify(frame);
  if (text.length * 3 <= MAX_SENT_BYTES || Buffer.byteLength(text) <= MAX_SENT_BYTES) return text;
  throw new MeshError(
    "MESH_PAYLOAD_TOO_LARGE",
    `a device accepts at most ${MAX_SENT_BYTES} bytes of JSON, got ${Buffer.byteLength(text)}`,
  );
}

function refuseLossy(this: unknown, key: string, value: unknown): unknown {
  // Before `toJSON`, which a Buffer has.
  const given = (this as Record<string, unknown>)[key];
  const isLossy =
    typeof given === "bigint" ||
    given instanceof Map ||
    given instanceof Set ||
    given instanceof ArrayBuffer ||
    ArrayBuffer.isView(given);
  if (!isLossy) return value;
  const type = Object(given).constructor.name;
  throw new MeshError(
    "MESH_UNSUPPORTED_VALUE",
    `a device gets values as JSON, which has no ${type}; convert it to a string, an array or an object`,
  );
}

/** Sends frames in batches, so that a cascade to a gateway takes few writes. */
export function writeBatches(transport: DeviceTransport, texts: readonly string[]): void {
  let from = 0;
  while (from < texts.length) {
    let to = from + 1;
    for (let length = texts[from].length; to < texts.length; to++) {
      length += texts[to].length + 1;
      if (length > BATCH_LENGTH) break;
    }
    transport.send(to - from === 1 ? texts[from] : `[${texts.slice(from, to).join(",")}]`);
    from = to;
  }
}
