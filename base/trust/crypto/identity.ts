/**
 * Key derivation and certificate issuance. All of a mesh's long-lived keys derive from two secrets, the root's seed and
 * the issuers' seed, and from the serial number of each certificate.
 *
 *     issuers' seed ─┬─ conductor · serial
 *                    └─ sector · serial ── agent · row · serial
 *
 * A store of 30,000 identities therefore holds 64 secret bytes, and a new serial gives a new key. A sector's seed
 * derives the keys of that sector's agents only.
 */
import { createHash, hkdfSync } from "node:crypto";
import type { IndexRange } from "../../coordination/topology/placement.ts";
import { type CertificateKind, issueCertificate, NO_THREAD } from "./certificate.ts";
import { LIFETIME_MS } from "./certificate-chain.ts";
import { SEED_BYTES, type Signer, seedSigner } from "./signatures.ts";

/** The widest range, which the root and the conductor act for. */
export const EVERY_ROW: IndexRange = { from: 0, to: 0xffffffff };
/** Hexadecimal digits of a fingerprint. */
const FINGERPRINT_DIGITS = 32;

/** Derives the seed of the conductor key issued under `serial`. */
export function conductorSeed(issuers: Uint8Array, meshId: Uint8Array, serial: number): Uint8Array {
  return derive(issuers, meshId, `mesh30k/conductor/1/${serial}`);
}

/** Derives the seed of the key issued to `sector` (from 0) under `serial`. */
export function sectorSeed(
  issuers: Uint8Array,
  meshId: Uint8Array,
  sector: number,
  serial: number,
): Uint8Array {
  return derive(issuers, meshId, `mesh30k/sector/1/${sector}/${serial}`);
}

/** Derives, from its sector's seed, the seed of the key issued to the agent at `row` under `serial`. */
export function agentSeed(
  sector: Uint8Array,
  meshId: Uint8Array,
  row: number,
  serial: number,
): Uint8Array {
  return derive(sector, meshId, `mesh30k/agent/1/${row}/${serial}`);
}

function derive(secret: Uint8Array, meshId: Uint8Array, purpose: string): Uint8Array {
  return new Uint8Array(hkdfSync("sha256", secret, meshId, purpose, SEED_BYTES));
}

/** A key's fingerprint, for people to compare: the first 32 hexadecimal digits of its SHA-256. */
export function fingerprintOf(publicKey: Uint8Array): string {
  return createHash("sha256").update(publicKey).digest("hex").slice(0, FINGERPRINT_DIGITS);
}

/** The mesh, serial and time of a certificate to be issued. */
export interface Issue {
  readonly meshId: Uint8Array;
  readonly serial: number;
  readonly nowMs: number;
}

/** Issues the root's self-signed certificate. */
export function issueRoot(root: Signer, issue: Issue): Uint8Array {
  return issueIdentity("root", root.publicKey, root, EVERY_ROW, issue);
}

/**
 * Certifies a key for the longest lifetime of its kind. A conductor issues the sessions of threads, a sector the
 * certificates of the agents in `rows`, and an agent has one row.
 */
export function issueIdentity(
  kind: Exclude<CertificateKind, "session">,
  publicKey: Uint8Array,
  issuer: Signer,
  { from, to }: IndexRange,
  { meshId, serial, nowMs }: Issue,
): Uint8Array {
  const notBeforeMs = Math.floor(nowMs);
  const times = { notBeforeMs, notAfterMs: notBeforeMs + LIFETIME_MS[kind] };
  const subject = { kind, meshId, serial, from, to, publicKey };
  return issueCertificate({ ...subject, ...times, thread: NO_THREAD, epoch: 0 }, issuer);
}

/** The scope of a session: a thread's incarnation, or a single agent on that thread. */
export interface SessionIssue extends Issue, IndexRange {
  readonly thread: number;
  readonly epoch: number;
  /** Default: the longest session lifetime from `nowMs`. */
  readonly notAfterMs?: number;
}

/** Delegates to a session's key, for at most an hour. */
export function issueSession(
  publicKey: Uint8Array,
  issuer: Signer,
  { meshId, serial, nowMs, from, to, thread, epoch, notAfterMs }: SessionIssue,
): Uint8Array {
  const notBeforeMs = Math.floor(nowMs);
  const body = { kind: "session", meshId, serial, from, to, thread, epoch, publicKey } as const;
  const end = notAfterMs ?? notBeforeMs + LIFETIME_MS.session;
  return issueCertificate({ ...body, notBeforeMs, notAfterMs: end }, issuer);
}

/** Creates the signer for a seed, then zeroes the seed. */
export function signerOf(seed: Uint8Array): Signer {
  const signer = seedSigner(seed);
  seed.fill(0);
  return signer;
}
