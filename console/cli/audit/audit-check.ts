/** Reads and verifies an audit log. */
import { createReadStream, readFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import {
  ChainCheck,
  type ChainHead,
  EMPTY_CHAIN,
} from "../../../base/coordination/conflicts/log-chain.ts";
import { fingerprintOf } from "../../../base/trust/crypto/identity.ts";
import { headSigner } from "../../../base/trust/crypto/signed-head.ts";
import { logSignerKey } from "../../../base/trust/keys/log-signer.ts";
import { readAnchor } from "../../../base/trust/logs/chain-anchor.ts";
import type { AuditEntry, NumberedEntry } from "../../operator/audit-entry.ts";
import { type AuditQuery, fits } from "../../operator/audit-sink.ts";
import {
  ANCHORED,
  type AuditPaths,
  entryOf,
  isEarlyCheckpoint,
  readHead,
  readLine,
  segmentsOf,
  signedName,
} from "./audit-file.ts";

/** What `audit verify` finds. */
export interface AuditVerdict {
  readonly ok: boolean;
  /** The first integrity fault; null if the log is intact. */
  readonly fault: string | null;
  readonly entries: number;
  /** Numbers of the first and last retained entries. */
  readonly first: number;
  readonly last: number;
  /** Hash of the last entry. Stored elsewhere, it can later prove that the log still contains that entry. */
  readonly head: string;
  readonly checkpoints: number;
  /** Entries after the last checkpoint, which are chained but not yet signed. */
  readonly unsigned: number;
  /** Fingerprint of the key that signed the checkpoints; null if there is none. */
  readonly signer: string | null;
  readonly segments: number;
}

/** External facts to verify a log against, in addition to its anchor. */
export interface AuditExpectation {
  /** Fingerprint of the required signing key. Default: the public key stored with the log. */
  readonly signer?: string | undefined;
  /** A head that was noted earlier. */
  readonly head?: ChainHead | undefined;
  /** The head according to the running mesh. */
  readonly live?: ChainHead | undefined;
}

/** Verifies a log from its oldest segment to its end. */
export async function checkAudit(
  paths: AuditPaths,
  expected: AuditExpectation = {},
): Promise<AuditVerdict> {
  let chain: ChainCheck | undefined;
  let logId = "";
  let entries = 0;
  let checkpoints = 0;
  let unsigned = 0;
  let begin = 0;
  const validStarts = new Set<number>([0]);
  let seen = false;
  let fault: string | undefined;
  const { live, signer: pinned, head: noted } = expected;
  const anchor = readAnchor(paths.anchor, ANCHORED);
  const key = logSignerKey(paths.dataDir);
  /** Fingerprint of the required signing key. */
  const required = pinned?.toLowerCase() ?? (key && fingerprintOf(key)) ?? anchor?.signer;
  const reached =
    live === undefined || (anchor && anchor.count > live.count) ? (anchor ?? EMPTY_CHAIN) : live;
  if (anchor === undefined)
    fault = `${paths.anchor}: expected a signed head, got none (the next start writes one)`;
  else if (anchor.signer !== required) fault = `signer: expected ${required}, got ${anchor.signer}`;

  /** Returns the fault of a segment's first line, if it has one. */
  function openingFault(name: string, line: string): string | undefined {
    const head = readHead(line);
    if (head === undefined) return `${name}: the first line is not a segment header`;
    const { log, before } = head;
    if (chain === undefined) {
      chain = new ChainCheck(reached, before);
      begin = before.count;
      seen = noted?.count === before.count && noted.hash === before.hash;
      logId = log;
    }
    const { count, hash } = chain.head;
    if (log !== logId) return `${name}: belongs to another log`;
    if (Number(name.slice(0, 16)) !== before.count + 1)
      return `${name}: its name is not the number of its first entry, ${before.count + 1}`;
    const follows = before.count === count && before.hash === hash;
    return follows ? undefined : `${name}: does not follow from entry ${count}`;
  }

  /** Returns the line's fault, if it has one. */
  function lineFault(line: string): string | undefined {
    const check = chain as ChainCheck;
    const before = check.head;
    const read = readLine(line);
    if (read === undefined) return `entry ${before.count + 1}: not a valid audit log line`;
    const { number, text, hash } = read;
    if (!check.add(number, text, hash)) return check.end();
    const entry = entryOf(text);
    if (entry === undefined) return `entry ${number}: not an entry`;
    entries++;
    seen ||= number === noted?.count;
    if (entry.kind !== "log") unsigned++;
    const found = entry.kind === "log" ? ownFault(entry, before, number) : undefined;
    const isOther = number === noted?.count && hash !== noted.hash;
    return found ?? (isOther ? `entry ${number}: does not match the noted hash` : undefined);
  }

  /** Checks one of the log's own entries: a checkpoint, a rotation or a recovery note. */
  function ownFault(entry: AuditEntry, before: ChainHead, number: number): string | undefined {
    const { what, more = {} } = entry;
    if (what === "rotated") validStarts.add(Number(more.through));
    if (what === "recovered" && more.isFault === true)
      return `entry ${number}: the log was altered before this entry: ${String(more.found)}`;
    if (what !== "checkpoint") return undefined;
    let signer = headSigner(signedName(logId), before, entry.more?.signature);
    if (signer === undefined && key && isEarlyCheckpoint(logId, before, entry, key))
      signer = fingerprintOf(key);
    if (signer === undefined || signer !== required)
      return `entry ${number}: its checkpoint is not signed by the log's signer`;
    checkpoints++;
    unsigned = 0;
    return undefined;
  }

  async function checkSegment(name: string, mayBeTorn: boolean): Promise<void> {
    const path = join(paths.folder, name);
    let isFirst = true;
    // The last line may be incomplete if the log is being written or the process was killed.
    const torn = mayBeTorn && !endsWithLine(path);
    let held: string | undefined;
    for await (const line of createInterface({ input: createReadStream(path, "utf8") })) {
      if (isFirst) fault = openingFault(name, line);
      else if (held !== undefined) fault = lineFault(held);
      held = isFirst ? undefined : line;
      isFirst = false;
      if (fault !== undefined) return;
      if (live !== undefined && chain !== undefined && chain.head.count >= live.count) return;
    }
    if (isFirst) fault = `${name}: empty`;
    else if (held !== undefined && !torn) fault = lineFault(held);
  }

  const names = segmentsOf(paths.folder);
  for (const [place, name] of names.entries()) {
    if (fault !== undefined) break;
    await checkSegment(name, place === names.length - 1 && live === undefined);
  }
  fault ??= chain?.end();
  if (fault === undefined && names.length === 0 && reached.count > 0)
    fault = `truncated: the anchor records ${reached.count} entries, but the log is missing`;
  if (fault === undefined && !validStarts.has(begin))
    fault = `entry ${begin}: all entries up to this one are missing, and the log did not prune them`;
  if (fault === undefined && noted !== undefined && !seen)
    fault =
      noted.count <= begin
        ? `entry ${noted.count}: pruned since it was noted, so it cannot be checked: note a newer head`
        : `entry ${noted.count}: does not match the noted hash`;
  const head = chain?.head ?? EMPTY_CHAIN;
  return {
    ok: fault === undefined,
    fault: fault ?? null,
    entries: entries,
    first: chain === undefined ? 0 : begin + 1,
    last: head.count,
    head: head.hash,
    checkpoints: checkpoints,
    unsigned: unsigned,
    signer: required ?? null,
    segments: names.length,
  };
}

function endsWithLine(path: string): boolean {
  const text = readFileSync(path, "latin1");
  return text === "" || text.endsWith("\n");
}

/** The newest matching entries, oldest first. Checkpoints are omitted unless requested. */
export async function readAudit(paths: AuditPaths, query: AuditQuery): Promise<NumberedEntry[]> {
  const found: NumberedEntry[] = [];
  for (const name of [...segmentsOf(paths.folder)].reverse()) {
    const inSegment: NumberedEntry[] = [];
    const input = createReadStream(join(paths.folder, name), "utf8");
    for await (const line of createInterface({ input })) {
      const read = readLine(line);
      const entry = read && entryOf(read.text);
      if (read === undefined || entry === undefined || !fits(read.number, entry, query)) continue;
      inSegment.push({ number: read.number, ...entry });
      if (inSegment.length > query.limit) inSegment.shift();
    }
    found.unshift(...inSegment);
    const isBefore = Number(name.slice(0, 16)) <= (query.after ?? 0);
    if (found.length >= query.limit || isBefore) break;
  }
  return found.slice(-query.limit);
}
