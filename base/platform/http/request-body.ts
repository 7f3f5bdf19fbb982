import type { IncomingMessage } from "node:http";
import { MeshError } from "../../api/actor/errors.ts";

/**
 * Reads the body of a request. Rejects with `tooLong()` beyond `maxBytes`, and with MESH_DISCONNECTED if the sender has
 * gone. It listens to events, because an async iterator would cost more than a call of an agent.
 */
export function readBody(
  request: IncomingMessage,
  maxBytes: number,
  tooLong: () => Error,
): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const onGone = (): void =>
      reject(new MeshError("MESH_DISCONNECTED", "the request ended before its body"));
    // A request that is over has no more events.
    if (request.readableEnded) return resolve(Buffer.alloc(0));
    if (request.destroyed) return onGone();
    const chunks: Buffer[] = [];
    let bytes = 0;
    request.on("data", function onData(chunk: Buffer) {
      bytes += chunk.length;
      if (bytes <= maxBytes) return void chunks.push(chunk);
      // The stream keeps flowing, which discards the rest: many clients read no answer until they have sent it.
      request.off("data", onData);
      chunks.length = 0;
      reject(tooLong());
    });
    request.on("end", () => resolve(chunks.length === 1 ? chunks[0] : Buffer.concat(chunks)));
    // Over HTTP/2 this comes before an `end`, which must not count.
    request.on("aborted", onGone);
    request.on("error", reject);
  });
}
