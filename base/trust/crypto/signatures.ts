/** Ed25519 (RFC 8032) keys and signatures. */
import { createPrivateKey, createPublicKey, type KeyObject, sign, verify } from "node:crypto";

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
  const y = Buffer.from(publicKey);
  y[31] &= 0x7f;
  const digits = y.toString("hex");
  return SMALL_ORDER.has(digits) || (y[0] >= 0xed && /^..(ff){30}7f$/.test(digits));
}

/** Checks a seed's length. The RangeError reports the length, never the seed. */
export function checkSeed(seed: Uint8Array): Uint8Array {
  if (seed.length === SEED_BYTES) return seed;
  throw new RangeError(`seed: expected ${SEED_BYTES} bytes, got ${seed.length}`);
}

/** The bytes that precede the seed in an Ed25519 PKCS #8 document. */
const PKCS8_HEAD = Buffer.from("302e020100300506032b657004220420", "hex");

/** The private key of a seed. Throws RangeError unless that has 32 bytes. */
export function privateKeyOf(seed: Uint8Array): KeyObject {
  const key = Buffer.concat([PKCS8_HEAD, checkSeed(seed)]);
  return createPrivateKey({ key, format: "der", type: "pkcs8" });
}

/** Imports a public key as a JWK, which takes a tenth of the time of a DER document. */
export function importPublicKey(publicKey: Uint8Array): KeyObject {
  const x = Buffer.from(publicKey).toString("base64url");
  return createPublicKey({ key: { kty: "OKP", crv: "Ed25519", x }, format: "jwk" });
}

/** `seed` is 32 cryptographically random bytes. Throws RangeError for any other length. */
export function seedSigner(seed: Uint8Array): Signer {
  const key = privateKeyOf(seed);
  const { x } = createPublicKey(key).export({ format: "jwk" });
  return {
    publicKey: new Uint8Array(Buffer.from(x as string, "base64url")),
    sign: (message) => new Uint8Array(sign(null, message, key)),
  };
}

/** Returns undefined for a weak key, whose signatures prove nothing: see {@link isWeakKey}. */
export function verifierOf(publicKey: Uint8Array): Verifier | undefined {
  if (isWeakKey(publicKey)) return undefined;
  const key = importPublicKey(publicKey);
  return {
    publicKey: new Uint8Array(publicKey),
    verify: (message, signature) =>
      signature.length === SIGNATURE_BYTES && verify(null, message, key, signature),
  };
}
