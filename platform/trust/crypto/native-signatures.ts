import {
  createPrivateKey,
  createPublicKey,
  type KeyObject,
  sign as signWith,
  verify as verifyWith,
} from "node:crypto";
import { attempt } from "../../../coordination/primitives/values.ts";
import {
  checkSeed,
  isWeakKey,
  SIGNATURE_BYTES,
  type Signatures,
  type Signer,
  type Verifier,
} from "./signatures.ts";

/** The bytes that precede the seed in an Ed25519 PKCS #8 document. */
const PKCS8_HEAD = Buffer.from("302e020100300506032b657004220420", "hex");

const keyOfDocument = (seed: Uint8Array): KeyObject =>
  createPrivateKey({ key: Buffer.concat([PKCS8_HEAD, seed]), format: "der", type: "pkcs8" });

/** Imports a JWK without the public half, which Node 20 ignores and derives from `d`. */
const keyOfHalf = (seed: Uint8Array): KeyObject => {
  const d = Buffer.from(seed).toString("base64url");
  return createPrivateKey({ key: { kty: "OKP", crv: "Ed25519", x: "", d }, format: "jwk" });
};

/** Node 20 imports a JWK ten times faster than PKCS #8. Newer versions reject a partial JWK but read PKCS #8 fast. */
const privateKeyOf = attempt(() => keyOfHalf(new Uint8Array(32))) ? keyOfHalf : keyOfDocument;

/** Node's own Ed25519, for the hot path: about ten times as fast as the portable one. */
export const nativeSignatures: Signatures = Object.freeze({
  name: "native",
  signer(seed: Uint8Array): Signer {
    const key = privateKeyOf(checkSeed(seed));
    const { x } = createPublicKey(key).export({ format: "jwk" });
    return {
      publicKey: new Uint8Array(Buffer.from(x as string, "base64url")),
      sign: (message) => new Uint8Array(signWith(null, message, key)),
    };
  },
  verifier(publicKey: Uint8Array): Verifier | undefined {
    if (isWeakKey(publicKey)) return undefined;
    // Importing a JWK takes a tenth of the time of a DER document.
    const x = Buffer.from(publicKey).toString("base64url");
    const key = createPublicKey({ key: { kty: "OKP", crv: "Ed25519", x }, format: "jwk" });
    return {
      publicKey: new Uint8Array(publicKey),
      verify: (message, signature) =>
        signature.length === SIGNATURE_BYTES && verifyWith(null, message, key, signature),
    };
  },
});
