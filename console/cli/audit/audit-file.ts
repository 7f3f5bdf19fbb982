/**
 * On-disk format of the audit log: line-based segment files in their own directory.
 *
 *   audit/0000000000000001.log        first line: mesh-30k-audit 1 LOG COUNT HASH (the chain head before it)
 *                                     then one entry per line: NUMBER HASH JSON
 *   audit/anchor                      the known minimum length of the chain
 *   audit/signer.sealed, signer.pub   the key that signs checkpoints and anchors, also for the conflict log
 *
 * A segment is named after the number of its first entry. Entries are hash-chained across segments
 * (base/coordination/conflicts/log-chain.ts). A checkpoint is an entry that signs the count and hash before it.
 */

import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import type { ChainHead } from "../../../base/coordination/conflicts/log-chain.ts";
import { isRecord, parseJson } from "../../../base/coordination/primitives/values.ts";
import { verifierOf } from "../../../base/trust/crypto/signatures.ts";
import type { AuditEntry } from "../../operator/audit-entry.ts";

/** The log name used in anchor signatures. It is fixed, because the anchor is read before the log's id is known. */
export const ANCHORED = "audit";

/** The log name used in checkpoint signatures. */
export function signedName(log: string): string {
  return `audit/${log}`;
}

/**
 * Whether `key` signed the checkpoint after `head` in the legacy format, which covers the timestamp and does not embed
 * the key.
 */
export function isEarlyCheckpoint(
  log: string,
  head: ChainHead,
  { atMs, more }: AuditEntry,
  key: Uint8Array,
): boolean {
  const statement = `mesh30k/audit/1\n${log}\n${head.count}\n${head.hash}\n${atMs}`;
  const signature = Buffer.from(String(more?.signature), "base64");
  const verifier = verifierOf(key);
  return verifier?.verify(new TextEncoder().encode(statement), signature) === true;
}

/** The paths of an audit log. */
export interface AuditPaths {
  readonly dataDir: string;
  readonly folder: string;
  readonly anchor: string;
}

/** The audit log paths of a data directory. */
export function auditPaths(dataDir: string): AuditPaths {
  const folder = join(dataDir, "audit");
  return { dataDir, folder, anchor: join(folder, "anchor") };
}

/** True if a data directory has an audit log. */
export function hasAudit(dataDir: string): boolean {
  return segmentsOf(auditPaths(dataDir).folder).length > 0;
}

/** The segment file names in a directory, oldest first. */
export function segmentsOf(folder: string): readonly string[] {
  if (!existsSync(folder)) return [];
  return readdirSync(folder)
    .filter((name) => /^\d{16}\.log$/.test(name))
    .sort();
}

/** File name of the segment that starts with this entry number. */
export function segmentName(firstNumber: number): string {
  return `${String(firstNumber).padStart(16, "0")}.log`;
}

/** The header line of a segment. */
export interface SegmentHead {
  /** The log's id: 32 random hex digits, chosen when the log was created. */
  readonly log: string;
  readonly before: ChainHead;
}

/** Formats a segment's header line. */
export function writeHead({ log, before }: SegmentHead): string {
  return `mesh-30k-audit 1 ${log} ${before.count} ${before.hash}\n`;
}

/** Parses a segment's header line; undefined if it is malformed. */
export function readHead(line: string): SegmentHead | undefined {
  const match = /^mesh-30k-audit 1 ([0-9a-f]{32}) (\d{1,15}) ([0-9a-f]{64})$/.exec(line);
  if (match === null) return undefined;
  return { log: match[1], before: { count: Number(match[2]), hash: match[3] } };
}

/** Formats an entry line. */
export function writeLine(number: number, hash: string, text: string): string {
  return `${number} ${hash} ${text}\n`;
}

/** Parses an entry line; undefined if it is malformed. */
export function readLine(line: string): { number: number; hash: string; text: string } | undefined {
  const match = /^(\d{1,15}) ([0-9a-f]{64}) (.+)$/.exec(line);
  return match === null ? undefined : { number: Number(match[1]), hash: match[2], text: match[3] };
}

/** Parses an entry's JSON; undefined if it is not an entry. */
export function entryOf(text: string): AuditEntry | undefined {
  const entry = parseJson(text);
  return isRecord(entry) && "what" in entry ? (entry as unknown as AuditEntry) : undefined;
}
