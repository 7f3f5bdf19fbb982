import { createHash } from "node:crypto";
import { MAX_TOKEN_NAMES } from "../../api/services/trust-types.ts";
import { wholeNumber } from "../../coordination/primitives/check.ts";
import { KEY_ID_BYTES, keyIdOf, MESH_ID_BYTES, sized } from "./certificate.ts";
import { PUBLIC_KEY_BYTES, SIGNATURE_BYTES, type Signer } from "./signatures.ts";

/**
 * One link of a capability token. Its signer allows the holder of another key to use the named capabilities on the
 * agents in a range of rows, for a limited time. A token is a chain of links (`token-chain.ts`), each granting no more
 * than the previous one.
 *
 * The encoding is big-endian and canonical: names are unique and in ascending byte order.
 *
 *   byte 0       4         5       6       8      24       32       40           72     76     80   84     88
 *        ├ magic ┼ version ┼ depth ┼ names ┼ mesh ┼ serial ┼ issuer ┼ holder key ┼ row ──┼ from ┼ to ┼ zero ┤
 *          "M3KT"  u8        u8      u16     16     u64      8        32           u32    u32    u32   u32
 *
 *   byte 88           96          104      136
 *        ├ not before ┼ not after ┼ parent ┼ names: length u8, UTF-8 each ┼ signature (64) ┤
 *          u64 ms       u64 ms      32
 *
 * `issuer` is the start of the SHA-256 of the signing key, and `row` is the holder's row. `from` to `to` (exclusive)
 * are the rows that may be called. `parent` is the SHA-256 of the previous link, or zero in the first.
 */
const HEAD_BYTES = 136;
const PARENT_BYTES = 32;
const MAGIC = 0x4d334b54;
const VERSION = 1;
const DOMAIN: Uint8Array = Buffer.from("mesh30k/token/1\0", "latin1");
const NO_PARENT: Uint8Array = new Uint8Array(PARENT_BYTES);
/** Most links in a token: the grant by the root or a sector, and three delegations. */
export const MAX_TOKEN_LINKS = 4;
/** Longest name, in UTF-8 bytes. */
export const MAX_NAME_BYTES = 255;

/** The fields of a link, without its signature. */
export interface TokenBody {
  /** 16 bytes. */
  readonly meshId: Uint8Array;
  /** The issuer's serial number for this link, 1 to 2^53 − 1. */
  readonly serial: number;
  /** Position in the chain, 0 to 3. */
  readonly depth: number;
  /** The holder's public key, 32 bytes. Delegating the token requires the matching private key. */
  readonly holderKey: Uint8Array;
  /** The holder's row. Only messages from this row may present the token. */
  readonly holderRow: number;
  /** First row that may be called with the token. */
  readonly from: number;
  /** End of that range, exclusive. */
  readonly to: number;
  /** Names of capabilities, in any order. */
  readonly capabilities: readonly string[];
  /** Integer ms since 1970. */
  readonly notBeforeMs: number;
  readonly notAfterMs: number;
  /** {@link tokenHash} of the previous link; absent in the first. */
  readonly parent?: Uint8Array;
}

/** A parsed link. Only its form has been checked, not its signature. */
export interface TokenLink extends Required<TokenBody> {
  readonly issuerId: Uint8Array;
  /** A copy of the link's bytes. */
  readonly bytes: Uint8Array;
  readonly signature: Uint8Array;
  /** The bytes that the signature covers. */
  readonly signedBytes: Uint8Array;
}

/** Why bytes could not be parsed as a link. */
export type TokenFormFault = "length" | "magic" | "version" | "form";

/** SHA-256 of a link, which the next link stores as its parent. */
export function tokenHash(link: Uint8Array): Uint8Array {
  return new Uint8Array(createHash("sha256").update(link).digest());
}

/** Encodes and signs a link. Throws a RangeError that names any invalid field. */
export function writeTokenLink(body: TokenBody, issuer: Signer): Uint8Array {
  const names = sorted(body.capabilities);
  const length = HEAD_BYTES + names.reduce((sum, name) => sum + 1 + name.length, 0);
  const bytes = new Uint8Array(length + SIGNATURE_BYTES);
  const view = new DataView(bytes.buffer);
  view.setUint32(0, MAGIC);
  view.setUint8(4, VERSION);
  view.setUint8(5, wholeNumber("depth", body.depth, 0, MAX_TOKEN_LINKS - 1));
  view.setUint16(6, names.length);
  bytes.set(sized("meshId", body.meshId, MESH_ID_BYTES), 8);
  view.setBigUint64(24, BigInt(wholeNumber("serial", body.serial, 1, Number.MAX_SAFE_INTEGER)));
  bytes.set(keyIdOf(issuer.publicKey), 32);
  bytes.set(sized("holderKey", body.holderKey, PUBLIC_KEY_BYTES), 40);
  view.setUint32(72, wholeNumber("holderRow", body.holderRow, 0, 0xfffffffe));
  view.setUint32(76, wholeNumber("from", body.from, 0, 0xfffffffe));
  view.setUint32(80, wholeNumber("to", body.to, body.from + 1, 0xffffffff));
  const latest = Number.MAX_SAFE_INTEGER;
  const { notBeforeMs, notAfterMs } = body;
  view.setBigUint64(88, BigInt(wholeNumber("notBeforeMs", notBeforeMs, 0, latest)));
  view.setBigUint64(96, BigInt(wholeNumber("notAfterMs", notAfterMs, notBeforeMs + 1, latest)));
  bytes.set(sized("parent", body.parent ?? NO_PARENT, PARENT_BYTES), 104);
  let at = HEAD_BYTES;
  for (const name of names) {
    bytes[at] = name.length;
    bytes.set(name, at + 1);
    at += 1 + name.length;
  }
  bytes.set(issuer.sign(Buffer.concat([DOMAIN, bytes.subarray(0, length)])), length);
  return bytes;
}

/** Parses a link; returns a {@link TokenFormFault} if it is malformed or not canonical. Never throws. */
export function readTokenLink(given: Uint8Array): TokenLink | TokenFormFault {
  if (given.length < HEAD_BYTES + SIGNATURE_BYTES) return "length";
  // Copy first: the caller may still change the bytes.
  const bytes = new Uint8Array(given);
  const view = new DataView(bytes.buffer);
  if (view.getUint32(0) !== MAGIC) return "magic";
  if (view.getUint8(4) !== VERSION) return "version";
  const end = bytes.length - SIGNATURE_BYTES;
  const capabilities = readNames(bytes, view.getUint16(6), end);
  if (capabilities === undefined) return "form";
  const link: TokenLink = {
    meshId: bytes.subarray(8, 24),
    serial: Number(view.getBigUint64(24)),
    depth: view.getUint8(5),
    issuerId: bytes.subarray(32, 32 + KEY_ID_BYTES),
    holderKey: bytes.subarray(40, 72),
    holderRow: view.getUint32(72),
    from: view.getUint32(76),
    to: view.getUint32(80),
    capabilities,
    notBeforeMs: Number(view.getBigUint64(88)),
    notAfterMs: Number(view.getBigUint64(96)),
    parent: bytes.subarray(104, HEAD_BYTES),
    bytes,
    signature: bytes.subarray(end),
    signedBytes: Buffer.concat([DOMAIN, bytes.subarray(0, end)]),
  };
  return view.getUint32(84) !== 0 || isIllFormed(link) ? "form" : link;
}

function isIllFormed(link: TokenLink): boolean {
  const { serial, depth, holderRow, from, to, notBeforeMs, notAfterMs, parent } = link;
  const safe = Number.isSafeInteger;
  if (!safe(serial) || serial === 0 || !safe(notBeforeMs) || !safe(notAfterMs)) return true;
  if (depth >= MAX_TOKEN_LINKS || holderRow === 0xffffffff) return true;
  if (to <= from || notAfterMs <= notBeforeMs) return true;
  return (depth === 0) !== parent.every((byte) => byte === 0);
}

function readNames(bytes: Uint8Array, count: number, end: number): string[] | undefined {
  if (count === 0 || count > MAX_TOKEN_NAMES) return undefined;
  const names: string[] = [];
  let before: Uint8Array | undefined;
  let at = HEAD_BYTES;
  for (let i = 0; i < count; i++) {
    const length = at < end ? bytes[at] : 0;
    if (length === 0 || at + 1 + length > end) return undefined;
    const name = bytes.subarray(at + 1, at + 1 + length);
    if (before !== undefined && Buffer.compare(before, name) >= 0) return undefined;
    const text = Buffer.from(name).toString("utf8");
    // Reject invalid UTF-8, since different byte strings could decode to the same name.
    if (Buffer.compare(Buffer.from(text, "utf8"), name) !== 0) return undefined;
    names.push(text);
    before = name;
    at += 1 + length;
  }
  return at === end ? names : undefined;
}

function sorted(capabilities: readonly string[]): readonly Buffer[] {
  const names = [...new Set(capabilities)].map((name) => Buffer.from(name, "utf8"));
  const wrong = names.find((name) => name.length === 0 || name.length > MAX_NAME_BYTES);
  if (wrong !== undefined || names.length === 0 || names.length > MAX_TOKEN_NAMES) {
    const expected = `1 to ${MAX_TOKEN_NAMES} names of 1 to ${MAX_NAME_BYTES} bytes`;
    const got = wrong === undefined ? `${names.length} names` : `one of ${wrong.length} bytes`;
    throw new RangeError(`capabilities: expected ${expected}, got ${got}`);
  }
  return names.sort(Buffer.compare);
}
