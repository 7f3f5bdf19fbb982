import {
  type Certificate,
  type CertificateKind,
  type FormFault,
  keyIdOf,
  readCertificate,
} from "./certificate.ts";
import { isRevoked, NOTHING_REVOKED, type RevocationList } from "./revocation.ts";
import { type Verifier, verifierOf } from "./signatures.ts";

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;

/** Longest lifetime of a certificate by kind, ms. */
export const LIFETIME_MS: Readonly<Record<CertificateKind, number>> = Object.freeze({
  root: 3_653 * DAY_MS,
  sector: 30 * DAY_MS,
  conductor: 30 * DAY_MS,
  agent: 30 * DAY_MS,
  session: HOUR_MS,
});

/** For each certificate kind, the kinds that may issue it. */
const ISSUERS: Readonly<Record<CertificateKind, readonly CertificateKind[]>> = {
  root: ["root"],
  sector: ["root"],
  conductor: ["root"],
  agent: ["sector"],
  session: ["agent", "conductor"],
};
/** Longest chain: root, sector, agent, session. */
export const MAX_CHAIN = 4;

/** Why a certificate chain is rejected, in the order of the checks. */
export type ChainFault =
  | FormFault
  | "chain-length"
  | "mesh"
  | "issuer-kind"
  | "rows"
  | "lifetime"
  | "not-yet"
  | "expired"
  | "revoked"
  | "root"
  | "issuer"
  | "weak-key"
  | "signature";

/** What a chain is checked against. */
export interface ChainPolicy {
  /** Accepts expired certificates, for a value that was stored while they were valid. */
  readonly ignoresExpiry?: boolean;
  /** Accepts the root's certificate at any date. */
  readonly ignoresRootDates?: boolean;
  readonly meshId: Uint8Array;
  /** The trust anchor: the root's public key. */
  readonly rootKey: Uint8Array;
  readonly nowMs: number;
  readonly revoked: RevocationList;
}

/** A verified chain: its certificates, root first, and a verifier for the last certificate's key. */
export interface TrustedChain {
  readonly certificates: readonly Certificate[];
  readonly last: Certificate;
  readonly verifier: Verifier;
}

/**
 * Verifies a chain that begins with the root's certificate, and returns the chain or the first fault. Cheap checks run
 * first, so no signature is verified if one of them fails.
 */
export function checkChain(
  chain: readonly Uint8Array[],
  policy: ChainPolicy,
): TrustedChain | ChainFault {
  if (chain.length === 0 || chain.length > MAX_CHAIN) return "chain-length";
  const certificates: Certificate[] = [];
  for (const bytes of chain) {
    const certificate = readCertificate(bytes);
    if (typeof certificate === "string") return certificate;
    certificates.push(certificate);
  }
  const issuerAt = (place: number): Certificate => certificates[Math.max(0, place - 1)];
  for (const [place, certificate] of certificates.entries()) {
    const fault = relationFault(certificate, issuerAt(place), place, policy);
    if (fault !== undefined) return fault;
  }
  if (Buffer.compare(certificates[0].publicKey, policy.rootKey) !== 0) return "root";
  for (const [place, { issuerId }] of certificates.entries())
    if (Buffer.compare(issuerId, keyIdOf(issuerAt(place).publicKey)) !== 0) return "issuer";
  return verifyChain(certificates);
}

interface OwnRoot {
  readonly meshId: Uint8Array;
  readonly root: Uint8Array;
  readonly isRootEphemeral?: boolean;
}

/** {@link checkChain} for certificates under this mesh's own root, whose revocations are tracked by row instead. */
export function checkUnderRoot(
  { meshId, root, isRootEphemeral = false }: OwnRoot,
  certificates: readonly Uint8Array[],
  nowMs: number,
  ignoresExpiry = false,
): TrustedChain | ChainFault {
  const rootKey = (readCertificate(root) as Certificate).publicKey;
  return checkChain([root, ...certificates], {
    meshId,
    rootKey,
    nowMs,
    ignoresExpiry,
    ignoresRootDates: isRootEphemeral,
    revoked: NOTHING_REVOKED,
  });
}

function verifyChain(certificates: readonly Certificate[]): TrustedChain | ChainFault {
  let issuer = verifierOf(certificates[0].publicKey);
  for (const certificate of certificates) {
    if (issuer === undefined) return "weak-key";
    if (!issuer.verify(certificate.signedBytes, certificate.signature)) return "signature";
    issuer = verifierOf(certificate.publicKey);
  }
  if (issuer === undefined) return "weak-key";
  return { certificates, last: certificates[certificates.length - 1], verifier: issuer };
}

function relationFault(
  certificate: Certificate,
  issuer: Certificate,
  place: number,
  { meshId, nowMs, ignoresExpiry, ignoresRootDates, revoked }: ChainPolicy,
): ChainFault | undefined {
  const { kind, notBeforeMs, notAfterMs } = certificate;
  if (Buffer.compare(certificate.meshId, meshId) !== 0) return "mesh";
  if ((place === 0) !== (kind === "root") || !ISSUERS[kind].includes(issuer.kind))
    return "issuer-kind";
  if (certificate.from < issuer.from || certificate.to > issuer.to) return "rows";
  if (notAfterMs - notBeforeMs > LIFETIME_MS[kind]) return "lifetime";
  const hasDates = !(kind === "root" && ignoresRootDates);
  if (hasDates && nowMs < notBeforeMs) return "not-yet";
  if (hasDates && nowMs >= notAfterMs && !ignoresExpiry) return "expired";
  // Session serials do not come from the key store. A revocation is detected at the delegating certificate.
  if (kind !== "session" && isRevoked(revoked, certificate)) return "revoked";
  return undefined;
}
