// Framing on the pipe between an isolated process and its worker: length-prefixed msgpack, with a size limit set by the
// reader.
import { PayloadCodec } from "../../../mailbox/values/payload.ts";
import type { ValueMode } from "../../../mailbox/values/value-modes.ts";

/** Maximum size of a written frame, bytes. The reader of an untrusted process uses a lower limit. */
const MAX_FRAME_BYTES = 17 * 1024 * 1024;
const LENGTH_BYTES = 4;

/** Writes frames. */
export class FrameWriter {
  readonly #codec: PayloadCodec;
  readonly #write: (bytes: Uint8Array) => void;

  constructor(write: (bytes: Uint8Array) => void, mode: ValueMode = "convert") {
    this.#codec = new PayloadCodec(undefined, { mode });
    this.#write = write;
  }

  /** Throws RangeError if the encoded value exceeds {@link MAX_FRAME_BYTES}. */
  send(value: unknown): void {
    const length = this.#codec.encode(value);
    if (length > MAX_FRAME_BYTES)
      throw new RangeError(`a frame of ${length} bytes: expected at most ${MAX_FRAME_BYTES}`);
    const frame = Buffer.alloc(LENGTH_BYTES + length);
    frame.writeUInt32LE(length, 0);
    frame.set(this.#codec.bytes.subarray(0, length), LENGTH_BYTES);
    this.#write(frame);
  }
}

/** Reassembles frames from chunks. The maximum frame size limits how much is buffered. */
export class FrameReader {
  readonly #codec = new PayloadCodec();
  readonly #maxBytes: number;
  readonly #check: ((bytes: Buffer) => void) | undefined;
  #pieces: Buffer[] = [];
  #held = 0;

  /** `check` runs before decoding, and throws to reject a frame. */
  constructor(maxBytes: number = MAX_FRAME_BYTES, check?: (bytes: Buffer) => void) {
    this.#maxBytes = maxBytes;
    this.#check = check;
  }

  /** Calls `onFrame` for each complete frame. Throws RangeError if one is too long, or msgpack's error if malformed. */
  take(piece: Buffer, onFrame: (value: unknown) => void): void {
    this.#pieces.push(piece);
    this.#held += piece.length;
    while (this.#held >= LENGTH_BYTES) {
      // Concatenate only when a frame is complete, to avoid copying a long frame once per chunk.
      if (this.#pieces[0].length < LENGTH_BYTES) this.#join();
      const length = this.#pieces[0].readUInt32LE(0);
      if (length > this.#maxBytes)
        throw new RangeError(`a frame of ${length} bytes: expected at most ${this.#maxBytes}`);
      const whole = LENGTH_BYTES + length;
      if (this.#held < whole) return;
      if (this.#pieces[0].length < whole) this.#join();
      const [first] = this.#pieces;
      const value = this.#decode(first.subarray(LENGTH_BYTES, whole));
      this.#held -= whole;
      if (first.length === whole) this.#pieces.shift();
      else this.#pieces[0] = first.subarray(whole);
      onFrame(value);
    }
  }

  #decode(bytes: Buffer): unknown {
    this.#check?.(bytes);
    return this.#codec.decodeBytes(bytes);
  }

  #join(): void {
    this.#pieces = [Buffer.concat(this.#pieces)];
  }
}
