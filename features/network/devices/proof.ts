/** Checks the secrets and signatures of devices. */
import { createHash, timingSafeEqual, verify } from "node:crypto";
import { importPublicKey, isWeakKey } from "../../../base/trust/crypto/signatures.ts";

/** Whether a value is an Ed25519 public key, as lowercase hex, whose signatures prove something. */
export function isPublicKey(value: unknown): value is string {
  return (
    typeof value === "string" &&
    /^[0-9a-f]{64}$/.test(value) &&
    !isWeakKey(Buffer.from(value, "hex"))
  );
}

/**
 * Whether `signature` is that of `text` by `publicKey`; both are hex. It runs on Node's thread pool, so that a whole
 * fleet can join without blocking the main thread.
 */
export function isSigned(text: string, publicKey: string, signature: string): Promise<boolean> {
  if (!isPublicKey(publicKey)) return Promise.resolve(false);
  const key = importPublicKey(Buffer.from(publicKey, "hex"));
  return new Promise((resolve) =>
    verify(null, Buffer.from(text), key, Buffer.from(signature, "hex"), (error, isValid) =>
      resolve(!error && isValid),
    ),
  );
}

/** Compares secrets in a time that reveals neither their content nor their length. */
export function isSameSecret(given: string | undefined, secret: string): boolean {
  const digest = (text: string): Buffer => createHash("sha256").update(text).digest();
  return given !== undefined && timingSafeEqual(digest(given), digest(secret));
}
