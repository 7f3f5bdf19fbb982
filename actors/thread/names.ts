/** The names of named agents, `kind:key`, and their placement. */
import { InvalidOptionError } from "../../base/api/actor/errors.ts";

/** Longest key, bytes of UTF-8. */
export const MAX_KEY_BYTES = 512;
/** Longest name of a kind, bytes of UTF-8. */
export const MAX_KIND_BYTES = 63;
/** Longest name, bytes of UTF-8. */
export const MAX_NAME_BYTES: number = MAX_KIND_BYTES + 1 + MAX_KEY_BYTES;

const KIND_NAME = /^[\p{L}_$][\p{L}\p{N}_$-]*$/u;
const HASHES = 2 ** 32;
const FNV_OFFSET = 0x811c9dc5;
const FNV_PRIME = 0x01000193;

/** Whether a kind can have this name: an identifier of at most 63 bytes, which may contain hyphens. */
export function isKindName(name: string): boolean {
  return KIND_NAME.test(name) && Buffer.byteLength(name) <= MAX_KIND_BYTES;
}

/** Throws InvalidOptionError unless `key` is Unicode text of at most 512 bytes. */
export function checkKey(key: unknown): asserts key is string {
  if (typeof key !== "string")
    throw new InvalidOptionError("key", key, "a string (convert a number with String())");
  if (key.length * 3 > MAX_KEY_BYTES && Buffer.byteLength(key) > MAX_KEY_BYTES) {
    const expected = `at most ${MAX_KEY_BYTES} bytes of UTF-8, not ${Buffer.byteLength(key)}`;
    throw new InvalidOptionError("key", key, expected);
  }
  if (!key.isWellFormed())
    throw new InvalidOptionError("key", key, "Unicode text without a lone surrogate");
}

/** The hash state after `text`, to continue from: FNV-1a over UTF-16 code units. */
export function hashPrefix(text: string, state: number = FNV_OFFSET | 0): number {
  let hash = state;
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), FNV_PRIME);
  return hash;
}

/**
 * The hash of a name, 0 to 2³² − 1, or of its rest after a {@link hashPrefix}. Stores keep it, so it must never change.
 * MurmurHash3's finalizer spreads similar keys over the high bits, which choose the sector.
 */
export function hashOf(name: string, prefix?: number): number {
  let hash = hashPrefix(name, prefix);
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return (hash ^ (hash >>> 16)) >>> 0;
}

/** The sector, from 0, that owns a hash. */
export function sectorOfHash(hash: number, sectors: number): number {
  return Math.floor((hash * sectors) / HASHES);
}

/** The sector, from 0, that owns a name. */
export function sectorOfName(name: string, sectors: number): number {
  return sectorOfHash(hashOf(name), sectors);
}

/** The hashes [from, to) of `count` sectors from `sector` on. */
export function hashRange(sector: number, sectors: number, count = 1): [from: number, to: number] {
  return [Math.ceil((sector * HASHES) / sectors), Math.ceil(((sector + count) * HASHES) / sectors)];
}

/** The verb of a call that says who made it: `[name, HEADER_VERB, header, action, ...args]`. Journals store it. */
export const HEADER_VERB = "\0";
/** The verb of a message that calls no action: `[name, MESSAGE_VERB, message]`. */
export const MESSAGE_VERB = 7;
/** The verb of a request to a service that has a key: `[name, KEYED_VERB, key, message]`. */
export const KEYED_VERB = 8;
