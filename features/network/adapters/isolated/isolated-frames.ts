// Framing on the pipe between an isolated process and its worker: length-prefixed msgpack, with a size limit set by the
// reader.
import { PayloadCodec } from "../../../../mailbox/values/payload.ts";

/** Maximum size of a written frame, bytes. The reader of an untrusted process uses a lower limit. */
const MAX_FRAME_BYTES = 17 * 1024 * 1024;
/** Size of the length that begins each frame, bytes. */
export const LENGTH_BYTES = 4;

/** Writes frames. The returned function throws RangeError if an encoded value exceeds {@link MAX_FRAME_BYTES}. */
export function frameWriter(write: (bytes: Buffer) => void): (value: unknown) => void {
  const codec = new PayloadCodec();

  return function send(value: unknown): void {
    const length = codec.encode(value);
    if (length > MAX_FRAME_BYTES)
      throw new RangeError(`a frame of ${length} bytes: expected at most ${MAX_FRAME_BYTES}`);
    const frame = Buffer.alloc(LENGTH_BYTES + length);
    frame.writeUInt32LE(length, 0);
    frame.set(codec.bytes.subarray(0, length), LENGTH_BYTES);
    write(frame);
  };
}

/**
 * Reassembles frames from chunks, of which at most `maxBytes` are buffered. `check` runs before decoding, and throws to
 * reject a frame. The returned function throws RangeError if a frame is too long, or msgpack's error if it is malformed.
 */
export function frameReader(
  onFrame: (value: unknown) => void,
  maxBytes: number = MAX_FRAME_BYTES,
  check?: (bytes: Buffer) => void,
): (piece: Buffer) => void {
  const codec = new PayloadCodec();
  let pieces: Buffer[] = [];
  let held = 0;
  return function take(piece: Buffer): void {
    pieces.push(piece);
    held += piece.length;
    while (held >= LENGTH_BYTES) {
      // Concatenate only when a frame is complete, to avoid copying a long frame once per chunk.
      if (pieces[0].length < LENGTH_BYTES) pieces = [Buffer.concat(pieces)];
      const length = pieces[0].readUInt32LE(0);
      if (length > maxBytes)
        throw new RangeError(`a frame of ${length} bytes: expected at most ${maxBytes}`);
      const whole = LENGTH_BYTES + length;
      if (held < whole) return;
      if (pieces[0].length < whole) pieces = [Buffer.concat(pieces)];
      const [first] = pieces;
      const bytes = first.subarray(LENGTH_BYTES, whole);
      check?.(bytes);
      const value = codec.decodeBytes(bytes);
      held -= whole;
      if (first.length === whole) pieces.shift();
      else pieces[0] = first.subarray(whole);
      onFrame(value);
    }
  };
}
