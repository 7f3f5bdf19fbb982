import { hash } from "node:crypto";
import { CERTIFICATE_BYTES, MESH_ID_BYTES } from "./certificate.ts";
import { SIGNATURE_BYTES, type Signer, type Verifier } from "./signatures.ts";

/**
 * A signed message ("word") from one node to others. It includes its key's certificates, so the mesh's root key is
 * enough to verify it. Big-endian:
 *
 *   byte 0       4         5              6      8        16          80
 *        ├ magic ┼ version ┼ certificates ┼ zero ┼ number ┼ signature ┼ certificates ┼ bytes ┤
 *          "M3KW"  u8        u8             2      u64      64          168 each
 *
 * The signature covers a domain string, the mesh id, the number, the SHA-256 of the bytes, and the subject or name
 * under which the message is published. It is therefore invalid anywhere else.
 */
const MAGIC = 0x4d334b57;
const VERSION = 1;
const NUMBER_AT = 8;
const SIGNATURE_AT = 16;
const CERTIFICATES_AT = SIGNATURE_AT + SIGNATURE_BYTES;
const DOMAIN: Uint8Array = Buffer.from("mesh30k/word/1\0", "latin1");

/** A node's signing key and its certificate chain, without the root's certificate. */
export interface WordKey {
  readonly signer: Signer;
  readonly certificates: readonly Uint8Array[];
}

/** The content to sign. `number` is unique among the messages with the same key and the same `about`. */
export interface Word {
  readonly about: string;
  readonly number: number;
  readonly bytes: Uint8Array;
}

/** A parsed message. Only its form has been checked, not its signature. */
export interface SignedMessage extends Word {
  readonly certificates: readonly Uint8Array[];
  readonly signature: Uint8Array;
}

/**
 * Signs a message for a mesh. `join` concatenates the parts. The signed content is `bytes` plus anything that `join`
 * appends after them.
 */
export function signWord(
  { signer, certificates }: WordKey,
  meshId: Uint8Array,
  { about, number, bytes }: Word,
  join: (parts: readonly Uint8Array[]) => Uint8Array = Buffer.concat,
): Uint8Array {
  const head = Buffer.alloc(CERTIFICATES_AT);
  head.writeUInt32BE(MAGIC, 0);
  head[4] = VERSION;
  head[5] = certificates.length;
  head.writeBigUInt64BE(BigInt(number), NUMBER_AT);
  const signed = join([head, ...certificates, bytes]);
  const content = signed.subarray(CERTIFICATES_AT + certificates.length * CERTIFICATE_BYTES);
  signed.set(signer.sign(statementOf(meshId, { about, number, bytes: content })), SIGNATURE_AT);
  return signed;
}

/** Parses a message received under the subject or name `about`; undefined if it is malformed. */
export function readWord(signed: Uint8Array, about: string): SignedMessage | undefined {
  if (signed.length < CERTIFICATES_AT) return undefined;
  const view = new DataView(signed.buffer, signed.byteOffset, signed.byteLength);
  if (view.getUint32(0) !== MAGIC || view.getUint8(4) !== VERSION || view.getUint16(6) !== 0)
    return undefined;
  const number = Number(view.getBigUint64(NUMBER_AT));
  const end = CERTIFICATES_AT + view.getUint8(5) * CERTIFICATE_BYTES;
  if (!Number.isSafeInteger(number) || end > signed.length) return undefined;
  const certificates: Uint8Array[] = [];
  for (let at = CERTIFICATES_AT; at < end; at += CERTIFICATE_BYTES)
    certificates.push(signed.subarray(at, at + CERTIFICATE_BYTES));
  const signature = signed.subarray(SIGNATURE_AT, CERTIFICATES_AT);
  return { about, number, bytes: signed.subarray(end), certificates, signature };
}

/** Whether `key` signed this message for this mesh. */
export function isSignedBy(key: Verifier, meshId: Uint8Array, word: SignedMessage): boolean {
  return key.verify(statementOf(meshId, word), word.signature);
}

function statementOf(meshId: Uint8Array, { about, number, bytes }: Word): Uint8Array {
  const numbered = Buffer.alloc(8);
  numbered.writeBigUInt64BE(BigInt(number));
  // Unambiguous, because every part but the last has a fixed length.
  const fixed = [
    DOMAIN,
    meshId.subarray(0, MESH_ID_BYTES),
    numbered,
    hash("sha256", bytes, "buffer"),
  ];
  return Buffer.concat([...fixed, Buffer.from(about)]);
}
