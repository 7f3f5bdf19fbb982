/** Upper bound of the bytes that a reply needs besides its names, for the whole and for each agent. */
const REPLY_BYTES = 64;
const ENTRY_BYTES = 12;

/** How many names from the start of the list fit in a message of `maxBytes`; at least one, unless the list is empty. */
export function fittingNames(names: readonly string[], maxBytes: number): number {
  let bytes = REPLY_BYTES;
  for (const [i, name] of names.entries()) {
    bytes += ENTRY_BYTES + Buffer.byteLength(name);
    if (bytes > maxBytes && i > 0) return i;
  }
  return names.length;
}
