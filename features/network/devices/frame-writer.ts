import { MeshError } from "../../../base/api/actor/errors.ts";
import type { DeviceTransport } from "../../../base/api/named/device-access.ts";
import type { MeshFrame } from "../../../base/api/protocol/frames.ts";
import { tagValues } from "../../../base/api/protocol/typed-json.ts";
import { MAX_SENT_BYTES } from "./limits.ts";

/** Characters after which a batch is sent. Even at three bytes each, two of them are within the limit of a frame. */
const BATCH_LENGTH = 64 * 1024;

/** Encodes a frame. Throws MESH_PAYLOAD_TOO_LARGE and MESH_UNSUPPORTED_VALUE. */
export function encodeFrame(frame: MeshFrame, readsTypes = false): string {
  let text: string;
  try {
    text = JSON.stringify(tagValues(frame, readsTypes));
  } catch (cause) {
    throw new MeshError("MESH_UNSUPPORTED_VALUE", (cause as Error).message, { cause });
  }
  if (text.length * 3 <= MAX_SENT_BYTES || Buffer.byteLength(text) <= MAX_SENT_BYTES) return text;
  throw new MeshError(
    "MESH_PAYLOAD_TOO_LARGE",
    `a device accepts at most ${MAX_SENT_BYTES} bytes of JSON, got ${Buffer.byteLength(text)}`,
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
