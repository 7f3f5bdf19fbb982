/**
 * An ordinary action whose compensation was cut off is kept as a failed run, and its replay needs the arguments. They
 * may have a password, so they are stored only encrypted, with a key that ends with the mesh.
 */
import { createCipheriv, createDecipheriv, hash, randomBytes } from "node:crypto";
import type { WorkerParts } from "../../worker-parts.ts";
import type { RunCall } from "../stored/records.ts";

const CIPHER = "aes-256-gcm";
const NONCE_BYTES = 12;

type SealParts = Pick<WorkerParts, "thread" | "codec">;

/** The call without its arguments and header, which only {@link unsealCall} can restore. */
export function sealCall({ thread, codec }: SealParts, call: RunCall): RunCall {
  const { passingKey } = thread.plan;
  const nonce = randomBytes(NONCE_BYTES);
  const cipher = createCipheriv(CIPHER, passingKey, nonce);
  const bytes = Buffer.concat([cipher.update(codec.copyOf(call, "arguments")), cipher.final()]);
  const sealed = { keyId: idOf(passingKey), nonce, bytes, tag: cipher.getAuthTag() };
  return { args: [], header: undefined, originId: call.originId, sealed };
}

/** The call with what {@link sealCall} has hidden, if anything. Undefined if another node or an earlier start has sealed it. */
export function unsealCall({ thread, codec }: SealParts, call: RunCall): RunCall | undefined {
  const { passingKey } = thread.plan;
  const { sealed } = call;
  if (sealed === undefined) return call;
  if (sealed.keyId !== idOf(passingKey)) return undefined;
  const decipher = createDecipheriv(CIPHER, passingKey, sealed.nonce).setAuthTag(sealed.tag);
  const bytes = Buffer.concat([decipher.update(sealed.bytes), decipher.final()]);
  return { ...call, ...(codec.decode(bytes) as RunCall) };
}

function idOf(key: Uint8Array): string {
  return hash("sha256", key, "base64url");
}
