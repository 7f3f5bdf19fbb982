import { firstAfter } from "../../../base/coordination/primitives/quantile.ts";
import type { ByteString, KeyRange } from "./ordered-keys.ts";

/** A chunk is split at this many keys, so that an insertion moves few of them. */
const CHUNK_KEYS = 512;

/** A Map that also lists ranges of its keys. */
export class SortedMap<Value> extends Map<ByteString, Value> {
  /** The keys in order. No chunk is empty. */
  readonly #chunks: ByteString[][] = [];

  override set(key: ByteString, value: Value): this {
    if (this.size === 0) this.#chunks.push([key]);
    else if (!this.has(key)) {
      const [chunk, at] = this.#locate(key);
      const keys = this.#chunks[chunk];
      keys.splice(at, 0, key);
      if (keys.length === CHUNK_KEYS)
        this.#chunks.splice(chunk + 1, 0, keys.splice(CHUNK_KEYS / 2));
    }
    return super.set(key, value);
  }

  override delete(key: ByteString): boolean {
    if (!super.delete(key)) return false;
    const [chunk, at] = this.#locate(key);
    if (this.#chunks[chunk].length === 1) this.#chunks.splice(chunk, 1);
    else this.#chunks[chunk].splice(at, 1);
    return true;
  }

  override clear(): void {
    this.#chunks.length = 0;
    super.clear();
  }

  keysIn({ from, to, reverse, limit }: KeyRange): ByteString[] {
    const found: ByteString[] = [];
    if (this.size === 0) return found;
    let [chunk, at] = this.#locate(reverse ? to : from);
    while (found.length < limit) {
      if (reverse && at === 0) at = this.#chunks[--chunk]?.length;
      else if (!reverse && at === this.#chunks[chunk].length) [chunk, at] = [chunk + 1, 0];
      const key = this.#chunks[chunk]?.[reverse ? --at : at++];
      if (key === undefined || key < from || key >= to) break;
      found.push(key);
    }
    return found;
  }

  /** Where a key is or would be. */
  #locate(key: ByteString): [chunk: number, at: number] {
    const chunk = Math.max(0, firstAfter(this.#chunks, (keys) => keys[0] > key) - 1);
    return [chunk, firstAfter(this.#chunks[chunk], (each) => each >= key)];
  }
}
