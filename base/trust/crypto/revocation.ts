import { type CertificateBody, MESH_ID_BYTES } from "./certificate.ts";
import { SIGNATURE_BYTES, type Signer, type Verifier } from "./signatures.ts";

/**
 * The revocation list, signed by the root. The encoding is big-endian and canonical.
 *
 *   byte 0       4         5      8      24       32      36        36 + 24 n
 *        ├ magic ┼ version ┼ zero ┼ mesh ┼ number ┼ count ┼ entries ┼ signature (64) ┤
 *          "M3KR"  u8        3      16     u64      u32     24 each
 *
 * An entry is `from` u32, `to` u32, `before` u64, `at` u64 ms. As of `at`, it revokes the certificates whose rows are
 * all within from…to and whose serial is less than `before`. Entries are sorted by `from`, then `to`, and each range
 * occurs once. `number` only increases.
 */
const HEAD_BYTES = 36;
const ENTRY_BYTES = 24;
const MAGIC = 0x4d334b52;
const VERSION = 2;
const DOMAIN: Uint8Array = Buffer.from("mesh30k/revoked/2\0", "latin1");
/** Most entries in a list: enough to revoke each agent of a large mesh individually. */
export const MAX_REVOCATIONS = 65_536;

/** Revokes the certificates of these rows that have a serial below `before`. */
export interface Revocation {
  readonly from: number;
  readonly to: number;
  readonly before: number;
  /** Time of the revocation, ms since 1970. */
  readonly atMs: number;
}

/** Version `number` of a revocation list. */
export interface RevocationList {
  /** From 1. Version 0 is the empty list of a mesh that never revoked anything, and is not written. */
  readonly number: number;
  readonly entries: readonly Revocation[];
}

export const NOTHING_REVOKED: RevocationList = Object.freeze({
  number: 0,
  entries: Object.freeze([]),
});

/** True if the list revokes the certificate. */
export function isRevoked(
  list: RevocationList,
  { from, to, serial }: Pick<CertificateBody, "from" | "to" | "serial">,
): boolean {
  return list.entries.some(
    (entry) => from >= entry.from && to <= entry.to && serial < entry.before,
  );
}

/** For each row, the serial below which its certificates are revoked. For bulk lookups. */
export function revokedByRow({ entries }: RevocationList, rows: number): Float64Array {
  const before = new Float64Array(rows);
  for (const entry of entries)
    for (let row = entry.from; row < entry.to && row < rows; row++)
      before[row] = Math.max(before[row], entry.before);
  return before;
}

/** The union of two lists. Nodes number their lists independently, so neither need include the other. */
export function eitherList(one: RevocationList, other: RevocationList): RevocationList {
  return {
    number: Math.max(one.number, other.number),
    entries: [...one.entries, ...other.entries],
  };
}

/** The entries whose range is a proper subset of `rows`. */
export function narrowerThan(
  rows: Pick<Revocation, "from" | "to">,
  list: RevocationList,
): RevocationList {
  const isNarrower = ({ from, to }: Revocation): boolean =>
    from >= rows.from && to <= rows.to && to - from < rows.to - rows.from;
  return { ...list, entries: list.entries.filter(isNarrower) };
}

/** Returns the next version with `entry` added. Throws RangeError beyond {@link MAX_REVOCATIONS} entries. */
export function revoke(list: RevocationList, entry: Revocation): RevocationList {
  // Keep narrower entries: they must still apply after the wider range is renewed.
  const kept = list.entries.filter((old) => inOrder(old, entry) !== 0);
  const entries = [...kept, entry].sort(inOrder);
  if (entries.length > MAX_REVOCATIONS)
    throw new RangeError(`revocations: expected at most ${MAX_REVOCATIONS}, got ${entries.length}`);
  return { number: list.number + 1, entries };
}

/** Writes and signs a list. */
export function writeRevocations(
  list: RevocationList,
  meshId: Uint8Array,
  root: Signer,
): Uint8Array {
  const length = HEAD_BYTES + list.entries.length * ENTRY_BYTES;
  const bytes = new Uint8Array(length + SIGNATURE_BYTES);
  const view = new DataView(bytes.buffer);
  view.setUint32(0, MAGIC);
  view.setUint8(4, VERSION);
  bytes.set(meshId.subarray(0, MESH_ID_BYTES), 8);
  view.setBigUint64(24, BigInt(list.number));
  view.setUint32(32, list.entries.length);
  for (const [place, entry] of list.entries.entries()) {
    const at = HEAD_BYTES + place * ENTRY_BYTES;
    view.setUint32(at, entry.from);
    view.setUint32(at + 4, entry.to);
    view.setBigUint64(at + 8, BigInt(entry.before));
    view.setBigUint64(at + 16, BigInt(entry.atMs));
  }
  bytes.set(root.sign(Buffer.concat([DOMAIN, bytes.subarray(0, length)])), length);
  return bytes;
}

/** Why a revocation list is rejected. */
export type RevocationFault = "length" | "magic" | "version" | "mesh" | "form" | "signature";

/** Reads a list and verifies that the root of this mesh signed it. */
export function readRevocations(
  bytes: Uint8Array,
  meshId: Uint8Array,
  root: Verifier,
): RevocationList | RevocationFault {
  if (bytes.length < HEAD_BYTES + SIGNATURE_BYTES) return "length";
  const own = new Uint8Array(bytes);
  const view = new DataView(own.buffer);
  if (view.getUint32(0) !== MAGIC) return "magic";
  if (view.getUint8(4) !== VERSION) return "version";
  for (let i = 0; i < MESH_ID_BYTES; i++) if (own[8 + i] !== meshId[i]) return "mesh";
  const count = view.getUint32(32);
  const length = HEAD_BYTES + count * ENTRY_BYTES;
  if (count > MAX_REVOCATIONS || own.length !== length + SIGNATURE_BYTES) return "length";
  const number = Number(view.getBigUint64(24));
  if (own[5] + own[6] + own[7] !== 0 || !(Number.isSafeInteger(number) && number > 0))
    return "form";
  const entries: Revocation[] = [];
  for (let place = 0; place < count; place++) {
    const at = HEAD_BYTES + place * ENTRY_BYTES;
    const entry = {
      from: view.getUint32(at),
      to: view.getUint32(at + 4),
      before: Number(view.getBigUint64(at + 8)),
      atMs: Number(view.getBigUint64(at + 16)),
    };
    const previous = entries[place - 1];
    if (entry.to <= entry.from) return "form";
    if (!Number.isSafeInteger(entry.before) || !Number.isSafeInteger(entry.atMs)) return "form";
    if (previous !== undefined && inOrder(previous, entry) >= 0) return "form";
    entries.push(entry);
  }
  const signed = Buffer.concat([DOMAIN, own.subarray(0, length)]);
  return root.verify(signed, own.subarray(length)) ? { number, entries } : "signature";
}

function inOrder(a: Revocation, b: Revocation): number {
  return a.from - b.from || a.to - b.to;
}
