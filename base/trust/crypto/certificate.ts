import { createHash } from "node:crypto";
import { wholeNumber } from "../../coordination/primitives/check.ts";
import { PUBLIC_KEY_BYTES, type Signer } from "./signatures.ts";

/**
 * Length of a certificate, in which the signer authorizes a key to act for a range of a mesh's rows for a limited time.
 *
 *     root ─┬─▶ sector ──▶ agent ──▶ session          proves an agent's message to an outsider
 *           └─▶ conductor ─────────▶ session          lets a thread sign for all its rows
 *
 * The encoding is big-endian, canonical and always 168 bytes.
 *
 *   byte 0       4         5      6        8      24       32     36   40      44     48           56          64
 *        ├ magic ┼ version ┼ kind ┼ thread ┼ mesh ┼ serial ┼ from ┼ to ┼ epoch ┼ zero ┼ not before ┼ not after ┤
 *          "M3KC"  u8        u8     u16      16     u64      u32    u32  u32     u32    u64 ms       u64 ms
 *
 *   byte 64      96          104         168
 *        ├ key ──┼ issuer id ┼ signature ┤
 *
 * `from` to `to` (exclusive) are the rows that the key may act for. In a session certificate, `thread` and `epoch`
 * identify a thread's incarnation; in all others they are 65535 and 0. `issuer id` is the start of the SHA-256 of the
 * issuer's key. The signature covers a domain string and the first 104 bytes.
 */
export const CERTIFICATE_BYTES = 168;
const BODY_BYTES = 104;
const MAGIC = 0x4d334b43;
const VERSION = 1;
const DOMAIN: Uint8Array = Buffer.from("mesh30k/certificate/1\0", "latin1");
/** The `thread` of every certificate that is not a session's. */
export const NO_THREAD = 0xffff;
export const MESH_ID_BYTES = 16;
export const KEY_ID_BYTES = 8;

/** The role that a certificate gives a key. Encoded in this order, from 1. */
export type CertificateKind = "root" | "sector" | "agent" | "session" | "conductor";
const KINDS: readonly CertificateKind[] = ["root", "sector", "agent", "session", "conductor"];

/** The fields of a certificate, without its signature. */
export interface CertificateBody {
  readonly kind: CertificateKind;
  /** 16 bytes. */
  readonly meshId: Uint8Array;
  /** Increases with each certificate that a key store issues; 1 to 2^53 − 1. */
  readonly serial: number;
  /** First row, 0 to 2^32 − 2. */
  readonly from: number;
  /** End of the row range, exclusive. */
  readonly to: number;
  /** 0 to 65534 in a session certificate; otherwise {@link NO_THREAD}. */
  readonly thread: number;
  /** In a session certificate, the thread's incarnation, from 1; otherwise 0. */
  readonly epoch: number;
  /** Integer ms since 1970. */
  readonly notBeforeMs: number;
  readonly notAfterMs: number;
  /** 32 bytes. */
  readonly publicKey: Uint8Array;
  /** {@link keyIdOf} the issuer's key. */
  readonly issuerId: Uint8Array;
}

/** A parsed certificate. Only its form has been checked, not its signature. */
export interface Certificate extends CertificateBody {
  readonly signature: Uint8Array;
  /** The bytes that the signature covers. */
  readonly signedBytes: Uint8Array;
}

/** Why bytes could not be parsed as a certificate. */
export type FormFault = "length" | "magic" | "version" | "kind" | "form";

/** The first 8 bytes of the SHA-256 of a public key. */
export function keyIdOf(publicKey: Uint8Array): Uint8Array {
  return new Uint8Array(createHash("sha256").update(publicKey).digest().subarray(0, KEY_ID_BYTES));
}

/** Encodes and signs a certificate. Throws a RangeError that names any invalid field. */
export function issueCertificate(
  body: Omit<CertificateBody, "issuerId">,
  issuer: Signer,
  issuerId: Uint8Array = keyIdOf(issuer.publicKey),
): Uint8Array {
  const bytes = new Uint8Array(CERTIFICATE_BYTES);
  const view = new DataView(bytes.buffer);
  view.setUint32(0, MAGIC);
  view.setUint8(4, VERSION);
  view.setUint8(5, 1 + KINDS.indexOf(body.kind));
  view.setUint16(6, wholeNumber("thread", body.thread, 0, NO_THREAD));
  bytes.set(sized("meshId", body.meshId, MESH_ID_BYTES), 8);
  view.setBigUint64(24, BigInt(wholeNumber("serial", body.serial, 1, Number.MAX_SAFE_INTEGER)));
  view.setUint32(32, wholeNumber("from", body.from, 0, 0xfffffffe));
  view.setUint32(36, wholeNumber("to", body.to, body.from + 1, 0xffffffff));
  view.setUint32(40, wholeNumber("epoch", body.epoch, 0, 0xffffffff));
  const { notBeforeMs, notAfterMs } = body;
  const latest = Number.MAX_SAFE_INTEGER;
  view.setBigUint64(48, BigInt(wholeNumber("notBeforeMs", notBeforeMs, 0, latest)));
  view.setBigUint64(56, BigInt(wholeNumber("notAfterMs", notAfterMs, notBeforeMs + 1, latest)));
  bytes.set(sized("publicKey", body.publicKey, PUBLIC_KEY_BYTES), 64);
  bytes.set(sized("issuerId", issuerId, KEY_ID_BYTES), 96);
  const fault = formFault(readFields(bytes));
  if (fault) throw new RangeError(`thread, epoch: invalid for certificate kind ${body.kind}`);
  bytes.set(issuer.sign(signedBytesOf(bytes)), BODY_BYTES);
  return bytes;
}

/** Parses a certificate; returns a {@link FormFault} if it is malformed or not canonical. */
export function readCertificate(bytes: Uint8Array): Certificate | FormFault {
  if (bytes.length !== CERTIFICATE_BYTES) return "length";
  // Copy first: the caller may still change the bytes.
  const own = new Uint8Array(bytes);
  const view = new DataView(own.buffer);
  if (view.getUint32(0) !== MAGIC) return "magic";
  if (view.getUint8(4) !== VERSION) return "version";
  if (KINDS[view.getUint8(5) - 1] === undefined) return "kind";
  const body = readFields(own);
  if (view.getUint32(44) !== 0 || formFault(body)) return "form";
  const signature = own.subarray(BODY_BYTES);
  return { ...body, signature, signedBytes: signedBytesOf(own) };
}

/** Reads only the serial and expiry, without validation. For certificates that the caller issued itself. */
export function termsOf(bytes: Uint8Array): Pick<CertificateBody, "serial" | "notAfterMs"> {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  return { serial: Number(view.getBigUint64(24)), notAfterMs: Number(view.getBigUint64(56)) };
}

function readFields(bytes: Uint8Array): CertificateBody {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  return {
    kind: KINDS[view.getUint8(5) - 1],
    thread: view.getUint16(6),
    meshId: bytes.subarray(8, 24),
    serial: Number(view.getBigUint64(24)),
    from: view.getUint32(32),
    to: view.getUint32(36),
    epoch: view.getUint32(40),
    notBeforeMs: Number(view.getBigUint64(48)),
    notAfterMs: Number(view.getBigUint64(56)),
    publicKey: bytes.subarray(64, 96),
    issuerId: bytes.subarray(96, 104),
  };
}

/** True if fields contradict each other or are out of range. */
function formFault(body: CertificateBody): boolean {
  const { kind, thread, epoch, from, to, serial, notBeforeMs, notAfterMs } = body;
  const session = kind === "session";
  if (session ? thread === NO_THREAD || epoch === 0 : thread !== NO_THREAD || epoch !== 0)
    return true;
  if (kind === "agent" && to !== from + 1) return true;
  const safe = Number.isSafeInteger;
  if (!safe(serial) || !safe(notBeforeMs) || !safe(notAfterMs)) return true;
  return serial === 0 || to <= from || notAfterMs <= notBeforeMs;
}

function signedBytesOf(bytes: Uint8Array): Uint8Array {
  return Buffer.concat([DOMAIN, bytes.subarray(0, BODY_BYTES)]);
}

/** Returns `bytes`, and throws RangeError unless it has this length. */
export function sized(field: string, bytes: Uint8Array, length: number): Uint8Array {
  if (bytes.length === length) return bytes;
  throw new RangeError(`${field}: expected ${length} bytes, got ${bytes.length}`);
}
