import { getPublicKey, hashes, sign, verify } from "@noble/ed25519";
import {
  checkSeed,
  isWeakKey,
  SIGNATURE_BYTES,
  type Signer,
  type Verifier,
} from "../../base/trust/crypto/signatures.ts";

/** One implementation of Ed25519. */
export interface Signatures {
  readonly name: "native" | "portable";
  signer(seed: Uint8Array): Signer;
  verifier(publicKey: Uint8Array): Verifier | undefined;
}

/**
 * Ed25519 in JavaScript, as browsers and remote agents use it, for a cross-check in tests.
 * `sha512` is the platform's implementation and must be synchronous.
 *
 * The two implementations may disagree on keys with a small-order component, because this one multiplies by the
 * cofactor. Keys derived from seeds never have one, and a mesh verifies everything with a single implementation.
 */
export function portableSignatures(sha512: (message: Uint8Array) => Uint8Array): Signatures {
  hashes.sha512 = (message) => new Uint8Array(sha512(message));
  return Object.freeze({
    name: "portable",
    signer(seed: Uint8Array): Signer {
      const secret = plain(checkSeed(seed));
      return { publicKey: getPublicKey(secret), sign: (message) => sign(plain(message), secret) };
    },
    verifier(publicKey: Uint8Array): Verifier | undefined {
      if (isWeakKey(publicKey)) return undefined;
      const key = plain(publicKey);
      return {
        publicKey: key,
        verify(message, signature) {
          if (signature.length !== SIGNATURE_BYTES) return false;
          try {
            // Strict RFC 8032, as in Node. The default accepts more signatures.
            return verify(plain(signature), plain(message), key, { zip215: false });
          } catch {
            return false;
          }
        },
      };
    },
  });
}

/** Copies to a plain Uint8Array. A Buffer's `slice` shares memory, so reversing a slice would alter the original. */
function plain(bytes: Uint8Array): Uint8Array {
  return new Uint8Array(bytes);
}
