/**
 * A port for Ed25519 (RFC 8032), so that the hot path can use Node's implementation and a browser a portable one. Both
 * produce the same key and the same signatures from the same seed.
 */

/** Bytes in a seed, which is the entire private key. */
export const SEED_BYTES = 32;
export const PUBLIC_KEY_BYTES = 32;
export const SIGNATURE_BYTES = 64;

/** Holds a private key. */
export interface Signer {
  readonly publicKey: Uint8Array;
  /** Returns a deterministic 64-byte signature. */
  sign(message: Uint8Array): Uint8Array;
}

/** Holds a public key. */
export interface Verifier {
  readonly publicKey: Uint8Array;
  /** False for anything but a valid signature of this message by this key. Never throws. */
  verify(message: Uint8Array, signature: Uint8Array): boolean;
}

/** One implementation of Ed25519. */
export interface Signatures {
  readonly name: "native" | "portable";
  /** `seed` is 32 cryptographically random bytes. Throws RangeError for any other length. */
  signer(seed: Uint8Array): Signer;
  /** Returns undefined for a weak key, whose signatures prove nothing: see {@link isWeakKey}. */
  verifier(publicKey: Uint8Array): Verifier | undefined;
}

/** Canonical y coordinates of the small-order points, little-endian, without the sign bit of x. */
const SMALL_ORDER: ReadonlySet<string> = new Set([
  "0000000000000000000000000000000000000000000000000000000000000000",
  "0100000000000000000000000000000000000000000000000000000000000000",
  "26e8958fc2b227b045c3f489f2ef98f0d5dfac05d3c63339b13802886d53fc05",
  "c7176a703d4dd84fba3c0b760d10670f2a2053fa2c39ccc64ec7fd7792ac037a",
  "ecffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff7f",
]);

/**
 * True for a public key that honest key generation cannot produce: it has the wrong length, has small order (one
 * signature is valid for many messages), or is non-canonical (y ≥ 2^255 − 19), on which implementations disagree.
 */
export function isWeakKey(publicKey: Uint8Array): boolean {
  if (publicKey.length !== PUBLIC_KEY_BYTES) return true;
  const last = publicKey[31] & 0x7f;
  if (last === 0x7f && publicKey[0] >= 0xed) {
    let full = true;
    for (let i = 1; i < 31; i++) full &&= publicKey[i] === 0xff;
    if (full) return true;
  }
  let text = "";
  for (let i = 0; i < 32; i++)
    text += (i === 31 ? last : publicKey[i]).toString(16).padStart(2, "0");
  return SMALL_ORDER.has(text);
}

/** Checks a seed's length. The RangeError reports the length, never the seed. */
export function checkSeed(seed: Uint8Array): Uint8Array {
  if (seed.length === SEED_BYTES) return seed;
  throw new RangeError(`seed: expected ${SEED_BYTES} bytes, got ${seed.length}`);
}
