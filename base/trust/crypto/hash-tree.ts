import { hash } from "node:crypto";

/**
 * Hash length of the Merkle tree (SHA-256, up to 16 children per node) over a batch's leaves. The root commits to all
 * leaves, and a leaf's membership is proved with only the siblings on its path. Leaves and nodes are hashed with
 * different prefix bytes, so neither can pass for the other.
 *
 *     leaf = SHA-256(0x00 ‖ bytes)        node = SHA-256(0x01 ‖ children)
 *
 * The root does not commit to the number of leaves, so the signer must also sign the count.
 */
export const HASH_BYTES = 32;
const FANOUT = 16;
const LEAF = 0;
const NODE = 1;

/** Hashes a leaf. `prefixed` is one byte, which is overwritten with the domain prefix, then the leaf's bytes. */
export function leafHash(prefixed: Uint8Array): Uint8Array {
  prefixed[0] = LEAF;
  return hash("sha256", prefixed, "buffer");
}

/** Builds a Merkle tree leaf by leaf. Reuses its buffers from one tree to the next. */
export class HashTree {
  #hashes = Buffer.alloc(64 * HASH_BYTES);
  #level = Buffer.alloc(64 * HASH_BYTES);
  readonly #node = new Uint8Array(1 + FANOUT * HASH_BYTES);
  #count = 0;

  clear(): void {
    this.#count = 0;
  }

  /** Appends bytes `from` to `to` as a leaf. The preceding byte is borrowed for the domain prefix, then restored. */
  add(bytes: Uint8Array, from: number, to: number): void {
    const at = this.#count * HASH_BYTES;
    if (at === this.#hashes.length) {
      const larger = Buffer.alloc(this.#hashes.length * 2);
      larger.set(this.#hashes);
      this.#hashes = larger;
      this.#level = Buffer.alloc(larger.length);
    }
    const lent = bytes[from - 1];
    bytes[from - 1] = LEAF;
    writeHash(this.#hashes, at, bytes.subarray(from - 1, to));
    bytes[from - 1] = lent;
    this.#count++;
  }

  /** The root hash, valid until the next call. Throws RangeError if the tree has no leaves. */
  root(): Uint8Array {
    return this.#climb(-1, []);
  }

  /** The proof of the leaf at `index` (from 0): all children of each node on the path from the leaf up. */
  proof(index: number): readonly Uint8Array[] {
    if (!(Number.isInteger(index) && index >= 0 && index < this.#count))
      throw new RangeError(`index: expected 0 to ${this.#count - 1}, got ${index}`);
    const levels: Uint8Array[] = [];
    this.#climb(index, levels);
    return levels;
  }

  #climb(index: number, levels: Uint8Array[]): Uint8Array {
    let count = this.#count;
    if (count === 0) throw new RangeError("leaves: expected at least 1, got 0");
    this.#level.set(this.#hashes.subarray(0, count * HASH_BYTES));
    let place = index;
    // Even a single leaf is hashed once more, so that the root is always a node.
    do {
      const parents = Math.ceil(count / FANOUT);
      for (let parent = 0; parent < parents; parent++) {
        const from = parent * FANOUT * HASH_BYTES;
        const to = Math.min(count * HASH_BYTES, from + FANOUT * HASH_BYTES);
        const children = this.#level.subarray(from, to);
        if (place >= 0 && Math.floor(place / FANOUT) === parent)
          levels.push(new Uint8Array(children));
        // Safe in place: this overwrites only children that were already read.
        writeHash(this.#level, parent * HASH_BYTES, nodeOf(this.#node, children));
      }
      count = parents;
      place = Math.floor(place / FANOUT);
    } while (count > 1);
    return new Uint8Array(this.#level.buffer, 0, HASH_BYTES);
  }
}

/**
 * Computes the root from a proof and the hash of the leaf at `index` among `count` leaves. Returns undefined if the
 * proof has the wrong shape for such a tree or does not contain the leaf.
 */
export function rootOfProof(
  leaf: Uint8Array,
  index: number,
  count: number,
  levels: readonly Uint8Array[],
): Uint8Array | undefined {
  if (!(Number.isInteger(index) && Number.isInteger(count) && index >= 0 && index < count))
    return undefined;
  const node = new Uint8Array(1 + FANOUT * HASH_BYTES);
  let here = leaf;
  let place = index;
  let width = count;
  let level = 0;
  do {
    const children = levels[level++];
    const parent = Math.floor(place / FANOUT);
    const siblings = Math.min(FANOUT, width - parent * FANOUT);
    if (children?.length !== siblings * HASH_BYTES) return undefined;
    const at = (place % FANOUT) * HASH_BYTES;
    if (Buffer.compare(children.subarray(at, at + HASH_BYTES), here) !== 0) return undefined;
    here = hash("sha256", nodeOf(node, children), "buffer");
    place = parent;
    width = Math.ceil(width / FANOUT);
  } while (width > 1);
  return level === levels.length ? here : undefined;
}

/** Builds a node's hash input in `scratch`. */
function nodeOf(scratch: Uint8Array, children: Uint8Array): Uint8Array {
  scratch[0] = NODE;
  scratch.set(children, 1);
  return scratch.subarray(0, 1 + children.length);
}

/** Goes through a string, because allocating a buffer per hash costs more than twice the hash itself. */
function writeHash(to: Buffer, at: number, bytes: Uint8Array): void {
  to.write(hash("sha256", bytes, "binary"), at, HASH_BYTES, "binary");
}
