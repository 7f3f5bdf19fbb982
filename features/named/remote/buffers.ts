/** A Buffer that is copied to another thread arrives as a plain Uint8Array, so a batch lists its Buffers. */

/** The Buffers anywhere in these values. */
export function buffersIn(values: readonly unknown[]): Uint8Array[] {
  const buffers: Uint8Array[] = [];
  // A set's iterator also visits what is added meanwhile.
  const objects = new Set<object>([values]);
  for (const object of objects) {
    if (Buffer.isBuffer(object)) buffers.push(object);
    if (ArrayBuffer.isView(object)) continue;
    const isList = Array.isArray(object) || object instanceof Map || object instanceof Set;
    for (const item of isList ? object : Object.values(object))
      if (typeof item === "object" && item !== null) objects.add(item);
  }
  return buffers;
}

/** Turns the plain Uint8Arrays that arrived in place of Buffers back into Buffers. */
export function restoreBuffers(copies: readonly Uint8Array[]): void {
  for (const copy of copies) Object.setPrototypeOf(copy, Buffer.prototype);
}
