/** Minimum size of a buffer worth pooling, bytes. */
const LARGE = 64 * 1024;
/** Maximum pooled buffers; about the usual number of frames in flight. */
const MAX_BUFFERS = 16;
/** Bytes reserved at the front of a buffer for the link header, signature and certificates. */
const HEADROOM = 1_024;

/** The memory that pools have allocated. Size would not tell it from Node's own pool, which other buffers share. */
const pooled = new WeakSet<ArrayBufferLike>();

/**
 * Buffer pool for frames that are kept for retransmission, up to half a megabyte every 10 ms. Discarding that much
 * would trigger full garbage collections, which take longer than writing the frames.
 */
export class BufferPool {
  readonly #spare: Uint8Array[] = [];

  /** Concatenates two byte arrays, in a pooled buffer if they are large. */
  join(first: Uint8Array, second: Uint8Array): Uint8Array {
    const length = first.length + second.length;
    if (length < LARGE) return Buffer.concat([first, second]);
    const kept = this.#spare.pop();
    const end = HEADROOM + length;
    const memory = kept !== undefined && kept.length >= end ? kept : newMemory(end);
    memory.set(first, HEADROOM);
    memory.set(second, HEADROOM + first.length);
    return memory.subarray(HEADROOM, end);
  }

  /** Returns a result of {@link join} to the pool. It must no longer be in use. */
  release(joined: Uint8Array): void {
    if (hasHeadroom(joined) && this.#spare.length < MAX_BUFFERS)
      this.#spare.push(new Uint8Array(joined.buffer));
  }
}

/**
 * Prepends `parts` to a joined buffer, without copying it if they fit in its headroom. The result is valid until the
 * next call on that buffer, or until the buffer returns to the pool.
 */
export function behind(parts: readonly Uint8Array[], joined: Uint8Array): Uint8Array {
  let length = 0;
  for (const part of parts) length += part.length;
  if (!hasHeadroom(joined) || length > HEADROOM) return Buffer.concat([...parts, joined]);
  const from = HEADROOM - length;
  const whole = new Uint8Array(joined.buffer, from, length + joined.length);
  let at = 0;
  for (const part of parts) {
    whole.set(part, at);
    at += part.length;
  }
  return whole;
}

function hasHeadroom({ buffer, byteOffset }: Uint8Array): boolean {
  return byteOffset === HEADROOM && pooled.has(buffer);
}

/** Rounds the size up to a power of two, so that the buffer fits other frames too. */
function newMemory(length: number): Uint8Array {
  const memory = Buffer.allocUnsafeSlow(2 ** Math.ceil(Math.log2(length)));
  pooled.add(memory.buffer);
  return memory;
}
