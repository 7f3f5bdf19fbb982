/**
 * A signed log head: the signer states that the log's hash chain had this entry count and this hash. Since each hash
 * covers the previous one, the signature covers all entries up to that point.
 *
 *     KEY:SIGNATURE      hexadecimal, 64 and 128 digits, over the log's name, count and hash
 */
import type { ChainHead } from "../../coordination/conflicts/log-chain.ts";
import { fingerprintOf } from "./identity.ts";
import { type Signer, verifierOf } from "./signatures.ts";

/** Characters in an encoded signature. */
export const HEAD_SIGNATURE_LENGTH = 193;

/** Signs a head of the log named `log`. */
export function signHead(signer: Signer, log: string, head: ChainHead): string {
  return `${toHex(signer.publicKey)}:${toHex(signer.sign(statementOf(log, head)))}`;
}

/** Fingerprint of the key that signed this head of this log; undefined if the signature is invalid. */
export function headSigner(log: string, head: ChainHead, signature: unknown): string | undefined {
  const match = /^([0-9a-f]{64}):([0-9a-f]{128})$/.exec(String(signature));
  if (match === null) return undefined;
  const key = fromHex(match[1]);
  const holds = verifierOf(key)?.verify(statementOf(log, head), fromHex(match[2]));
  return holds === true ? fingerprintOf(key) : undefined;
}

function statementOf(log: string, { count, hash }: ChainHead): Uint8Array {
  return new TextEncoder().encode(`mesh30k/log/1\n${log}\n${count}\n${hash}`);
}

/** Bytes as hexadecimal digits. */
export function toHex(given: Uint8Array): string {
  return Buffer.from(given).toString("hex");
}

/** The bytes of hexadecimal digits. */
export function fromHex(digits: string): Uint8Array {
  return new Uint8Array(Buffer.from(digits, "hex"));
}
