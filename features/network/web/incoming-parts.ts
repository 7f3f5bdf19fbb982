import type { ClientFrame, ClientPartFrame } from "../../../base/api/protocol/client-frames.ts";
import { badFrame, parseFrames } from "./parse-frames.ts";

/** Shorter parts would take far more memory than their text. Characters. */
const MIN_PART_LENGTH = 1024;

/** Joins the parts of the long frame that a client is sending. */
export class IncomingParts {
  #text = "";
  #bytes = 0;

  /** Characters that have arrived. */
  get length(): number {
    return this.#text.length;
  }

  /** Returns the frame with its last part. A part at offset 0 begins a new frame. Throws MESH_BAD_FRAME. */
  add([, offset, part, isLast]: ClientPartFrame, maxBytes: number): ClientFrame | undefined {
    if (offset === 0) [this.#text, this.#bytes] = ["", 0];
    if (offset !== this.length) throw badFrame(`part.offset: expected 0 or ${this.length}`);
    if (!isLast && part.length < MIN_PART_LENGTH)
      throw badFrame(`part.text: expected at least ${MIN_PART_LENGTH} characters`);
    // Two parts may share a surrogate pair, whose halves would count as six bytes instead of four.
    this.#bytes += Buffer.byteLength(part) - (/^[\udc00-\udfff]/.test(part) ? 2 : 0);
    if (this.#bytes > maxBytes)
      throw badFrame(`part: expected at most ${maxBytes} bytes in all (limits.maxMessageBytes)`);
    this.#text += part;
    if (!isLast) return undefined;
    const [frame, next] = parseFrames(`[${this.#text}]`);
    if (next !== undefined || frame[0] === "part") throw badFrame("part: expected one whole frame");
    return frame;
  }
}
