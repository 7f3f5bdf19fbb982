import { TOKEN_LIFETIME_MS } from "../../api/services/trust-types.ts";
import {
  MAX_TOKEN_LINKS,
  readTokenLink,
  type TokenBody,
  type TokenFormFault,
  type TokenLink,
  tokenHash,
  writeTokenLink,
} from "./capability-token.ts";
import { CERTIFICATE_BYTES, type Certificate, keyIdOf, readCertificate } from "./certificate.ts";
import { type ChainFault, type ChainPolicy, checkChain } from "./certificate-chain.ts";
import { type Signer, verifierOf } from "./signatures.ts";

/**
 * A capability token: the root or a sector grants it, and each holder may delegate part of it.
 *
 *     root ──────────────┐
 *     root ─▶ sector ────┴▶ link 0 ─▶ link 1 ─▶ … at most four
 *                            holder    next holder, with the same or fewer rights
 *
 * Each link has at most the capabilities, rows and lifetime of the previous link and is signed by the previous holder's
 * key. Only its own holder can use a link, so a token need not be kept secret.
 *
 *   byte 0       4         5              6       7      8
 *        ├ magic ┼ version ┼ certificates ┼ links ┼ zero ┼ certificates behind the root's, 168 each ┼ links ┤
 *          "M3KG"  u8        u8: 0, 1       u8      u8                                                length u16, bytes
 */
const HEAD_BYTES = 8;
const MAGIC = 0x4d334b47;
const VERSION = 1;
/** Longest token, bytes: four links that name 64 capabilities of 255 bytes each. */
export const MAX_TOKEN_BYTES: number = HEAD_BYTES + CERTIFICATE_BYTES + 4 * (2 + 136 + 64 + 16_384);

/** Why a token is rejected, in the order of the checks. */
export type TokenFault =
  | TokenFormFault
  | `issuer: ${ChainFault}`
  | "issuer-kind"
  | "mesh"
  | "depth"
  | "widened"
  | "lifetime"
  | "not-yet"
  | "expired"
  | "revoked"
  | "issuer"
  | "weak-key"
  | "signature";

/** What a token is verified against. */
export interface TokenPolicy extends ChainPolicy {
  /** The root's own certificate, which tokens do not carry. */
  readonly root: Uint8Array;
  /** True if a grant made to this row at `givenMs` is void, because the row is revoked or has been since then. */
  readonly isVoid: (row: number, givenMs: number) => boolean;
}

/** A verified token, with what its last link grants. */
export interface TrustedToken extends Omit<TokenGrant, "meshId" | "serial"> {
  /** Rows of all its holders, in delegation order. */
  readonly holders: readonly number[];
  /** The serial of each holder's link. */
  readonly serials: readonly number[];
  /** Whether a row's agent came after the grant, and so is not of the audience. Default: none did. */
  readonly isNewcomer?: (row: number) => boolean;
  /** Rows of the root or sector that granted it. */
  readonly issuer: { readonly kind: "root" | "sector"; readonly from: number; readonly to: number };
}

/** A message's sender, target and required capabilities. */
export interface TokenUse {
  /** Sender and target are row indices. */
  readonly sender: number;
  readonly target: number;
  /** Names of capabilities. */
  readonly needs: readonly string[];
  readonly nowMs: number;
}

/** Why a valid token does not authorize a message. */
export type TokenUseFault = "not-yet" | "expired" | "holder" | "audience" | "capability";

/** Checks that a verified token authorizes a message. Returns the fault, or undefined if it does. */
export function useFault(token: TrustedToken, use: TokenUse): TokenUseFault | undefined {
  if (use.nowMs < token.notBeforeMs) return "not-yet";
  if (use.nowMs >= token.notAfterMs) return "expired";
  if (use.sender !== token.holderRow) return "holder";
  if (use.target < token.from || use.target >= token.to) return "audience";
  if (token.isNewcomer?.(use.target)) return "audience";
  return use.needs.every((name) => token.capabilities.includes(name)) ? undefined : "capability";
}

/** The content of a new link. */
export type TokenGrant = Omit<TokenBody, "depth" | "parent">;

/** Issues a token as the root (no certificates) or a sector (its own). A RangeError names any invalid field. */
export function issueToken(
  grant: TokenGrant,
  issuer: Signer,
  certificates: readonly Uint8Array[] = [],
): Uint8Array {
  return packed(certificates, [writeTokenLink({ ...grant, depth: 0 }, issuer)]);
}

/**
 * Delegates part of a token by appending a link. `holder` must have the key that the token names, or the result is
 * invalid. Only form and depth are checked here: a token that exceeds its parent is rejected when it is used.
 */
export function attenuateToken(
  token: Uint8Array,
  grant: TokenGrant,
  holder: Signer,
): Uint8Array | TokenFormFault | "depth" {
  const parts = unpacked(token);
  if (typeof parts === "string") return parts;
  const { certificates, links } = parts;
  if (links.length >= MAX_TOKEN_LINKS) return "depth";
  const parent = tokenHash(links[links.length - 1]);
  const next = writeTokenLink({ ...grant, depth: links.length, parent }, holder);
  return packed(certificates, [...links, next]);
}

/** A token issuer: the root, without certificates, or a sector with its certificate. */
export interface TokenGranter {
  readonly signer: Signer;
  readonly certificates: readonly Uint8Array[];
}

/**
 * Re-signs a token with the current keys of its issuer and holders; the caller needs all those keys. Call it only on a
 * verified token, because the content is signed unchecked.
 */
export function renewToken(
  token: Uint8Array,
  { signer: granter, certificates }: TokenGranter,
  holderOf: (row: number) => Signer,
): Uint8Array | TokenFormFault {
  const parts = unpacked(token);
  if (typeof parts === "string") return parts;
  const issuer = certificates.length === 0 ? undefined : readCertificate(certificates[0]);
  if (typeof issuer === "string") return "form";
  // A link cannot be valid before its issuer's certificate is.
  const leastMs = issuer?.notBeforeMs ?? 0;
  const links: Uint8Array[] = [];
  let signer = granter;
  for (const bytes of parts.links) {
    const link = readTokenLink(bytes);
    if (typeof link === "string") return link;
    const holder = holderOf(link.holderRow);
    const parent = links.length === 0 ? link.parent : tokenHash(links[links.length - 1]);
    const notBeforeMs = Math.max(link.notBeforeMs, leastMs);
    links.push(
      writeTokenLink({ ...link, holderKey: holder.publicKey, parent, notBeforeMs }, signer),
    );
    signer = holder;
  }
  return packed(certificates, links);
}

/**
 * Verifies a token and returns what it grants, or the first fault. Never throws. Cheap checks run first, so no
 * signature is verified if one of them fails. The caller must check the sender and target (see {@link useFault}).
 */
export function checkToken(token: Uint8Array, policy: TokenPolicy): TrustedToken | TokenFault {
  const parts = unpacked(token);
  if (typeof parts === "string") return parts;
  const links: TokenLink[] = [];
  for (const bytes of parts.links) {
    const link = readTokenLink(bytes);
    if (typeof link === "string") return link;
    links.push(link);
  }
  const issuer = issuerOf(parts.certificates, policy);
  if (typeof issuer === "string") return issuer;
  for (const [place, link] of links.entries()) {
    const fault = relationFault(link, place === 0 ? issuer : links[place - 1], place, policy);
    if (fault !== undefined) return fault;
  }
  if (issuer.kind === "sector" && isVoidSector(issuer, links[0], policy)) return "issuer: revoked";
  const chain = checkChain([policy.root, ...parts.certificates], policy);
  if (typeof chain === "string") return `issuer: ${chain}`;
  return verified(links, chain.last);
}

/** A sector counts as revoked, with everything it issued, only if all its rows are void. */
function isVoidSector(
  { from, to }: Certificate,
  { notBeforeMs }: TokenLink,
  { isVoid }: TokenPolicy,
): boolean {
  for (let row = from; row < to; row++) if (!isVoid(row, notBeforeMs)) return false;
  return true;
}

/** Parses the issuer's certificate without verifying it, since cheap checks come before signatures. */
function issuerOf(
  certificates: readonly Uint8Array[],
  { root }: TokenPolicy,
): Certificate | TokenFault {
  const issuer = readCertificate(certificates[0] ?? root);
  if (typeof issuer === "string") return `issuer: ${issuer}`;
  return issuer.kind === (certificates.length === 0 ? "root" : "sector") ? issuer : "issuer-kind";
}

function relationFault(
  link: TokenLink,
  before: Certificate | TokenLink,
  place: number,
  { meshId, nowMs, isVoid }: TokenPolicy,
): TokenFault | undefined {
  const { notBeforeMs, notAfterMs } = link;
  if (Buffer.compare(link.meshId, meshId) !== 0) return "mesh";
  if (link.depth !== place) return "depth";
  if (link.from < before.from || link.to > before.to) return "widened";
  if (notBeforeMs < before.notBeforeMs || notAfterMs > before.notAfterMs) return "widened";
  const key = "holderKey" in before ? before.holderKey : before.publicKey;
  if ("holderKey" in before) {
    const held = new Set(before.capabilities);
    if (!link.capabilities.every((name) => held.has(name))) return "widened";
    if (Buffer.compare(link.parent, tokenHash(before.bytes)) !== 0) return "issuer";
  }
  if (notAfterMs - notBeforeMs > TOKEN_LIFETIME_MS) return "lifetime";
  if (nowMs < notBeforeMs) return "not-yet";
  if (nowMs >= notAfterMs) return "expired";
  if (isVoid(link.holderRow, notBeforeMs)) return "revoked";
  return Buffer.compare(link.issuerId, keyIdOf(key)) === 0 ? undefined : "issuer";
}

function verified(links: readonly TokenLink[], granter: Certificate): TrustedToken | TokenFault {
  let key = granter.publicKey;
  for (const { signedBytes, signature, holderKey } of links) {
    const verifier = verifierOf(key);
    if (verifier === undefined) return "weak-key";
    if (!verifier.verify(signedBytes, signature)) return "signature";
    key = holderKey;
  }
  const { capabilities, holderRow, holderKey, from, to, notBeforeMs, notAfterMs } =
    links[links.length - 1];
  const holders = links.map((link) => link.holderRow);
  const serials = links.map((link) => link.serial);
  const kind = granter.kind === "root" ? "root" : "sector";
  const issuer = { kind, from: granter.from, to: granter.to } as const;
  return {
    capabilities,
    holderRow,
    holderKey,
    from,
    to,
    notBeforeMs,
    notAfterMs,
    holders,
    serials,
    issuer,
  };
}

/** Parses a token's last link without verifying it; undefined if the token is malformed. */
export function lastLinkOf(token: Uint8Array): TokenLink | undefined {
  const parts = unpacked(token);
  if (typeof parts === "string") return undefined;
  const link = readTokenLink(parts.links[parts.links.length - 1]);
  return typeof link === "string" ? undefined : link;
}

function packed(certificates: readonly Uint8Array[], links: readonly Uint8Array[]): Uint8Array {
  const head = Buffer.alloc(HEAD_BYTES);
  head.writeUInt32BE(MAGIC, 0);
  head.set([VERSION, certificates.length, links.length], 4);
  const pieces: Uint8Array[] = [head, ...certificates];
  for (const link of links) pieces.push(Uint8Array.of(link.length >>> 8, link.length & 255), link);
  return new Uint8Array(Buffer.concat(pieces));
}

function unpacked(
  token: Uint8Array,
): { certificates: readonly Uint8Array[]; links: readonly Uint8Array[] } | TokenFormFault {
  if (token.length < HEAD_BYTES || token.length > MAX_TOKEN_BYTES) return "length";
  // Copy first: the caller may still change the bytes.
  const bytes = Buffer.from(token);
  if (bytes.readUInt32BE(0) !== MAGIC) return "magic";
  if (bytes[4] !== VERSION) return "version";
  const [, certified, linked, zero] = bytes.subarray(4);
  if (certified > 1 || linked === 0 || linked > MAX_TOKEN_LINKS || zero !== 0) return "form";
  let at = HEAD_BYTES + certified * CERTIFICATE_BYTES;
  const certificates = certified === 0 ? [] : [bytes.subarray(HEAD_BYTES, at)];
  const links: Uint8Array[] = [];
  for (let i = 0; i < linked; i++) {
    if (at + 2 > bytes.length) return "length";
    const end = at + 2 + bytes.readUInt16BE(at);
    if (end > bytes.length) return "length";
    links.push(bytes.subarray(at + 2, end));
    at = end;
  }
  return at === bytes.length ? { certificates, links } : "length";
}
