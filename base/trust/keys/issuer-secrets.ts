/** The secrets from which conductor, sector and agent keys are derived. Each full rotation adds a new one. */
import { MeshError } from "../../api/actor/errors.ts";

/** An issuer secret and the first serial derived from it. */
export interface Issuer {
  readonly from: number;
  readonly seed: Uint8Array;
}

/** The file name of the issuer secrets, and the purpose they are sealed for. */
export const ISSUERS = "issuers.sealed";
/** Recent secrets to keep, for a mesh that has not reread its key store for several rotations. */
const KEPT_ISSUERS = 31;
const ISSUER_BYTES = 40;

/** The secrets to keep at a rotation: the recent ones, and those still in use, such as a revoked sector's. */
export function keptIssuers(
  issuers: readonly Issuer[],
  serials: readonly number[],
): readonly Issuer[] {
  const inUse = new Set(serials.map((serial) => issuerOf(issuers, serial)));
  const recent = issuers.length - KEPT_ISSUERS;
  return issuers.filter(({ seed }, place) => place >= recent || inUse.has(seed));
}

/** Encodes the secrets for sealing; the inverse of {@link readIssuers}. */
export function issuersBytes(issuers: readonly Issuer[]): Uint8Array {
  const bytes = new Uint8Array(issuers.length * ISSUER_BYTES);
  const view = new DataView(bytes.buffer);
  for (const [place, { from, seed }] of issuers.entries()) {
    view.setBigUint64(place * ISSUER_BYTES, BigInt(from));
    bytes.set(seed, place * ISSUER_BYTES + 8);
  }
  return bytes;
}

/** Reads what {@link issuersBytes} wrote. */
export function readIssuers(bytes: Uint8Array): readonly Issuer[] {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  return Array.from({ length: Math.floor(bytes.length / ISSUER_BYTES) }, (_, place) => ({
    from: Number(view.getBigUint64(place * ISSUER_BYTES)),
    seed: bytes.subarray(place * ISSUER_BYTES + 8, (place + 1) * ISSUER_BYTES),
  }));
}

/** The secret from which this serial's key is derived. Throws MESH_KEYS if it is no longer kept. */
export function issuerOf(issuers: readonly Issuer[], serial: number): Uint8Array {
  const found = issuers.findLast(({ from }) => from <= serial);
  if (found !== undefined) return found.seed;
  throw new MeshError("MESH_KEYS", `${ISSUERS}: expected a secret for serial ${serial}, got none`);
}
