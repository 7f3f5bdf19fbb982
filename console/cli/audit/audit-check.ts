/** Reads and verifies an audit log. */
import { createReadStream, readFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import {
  ChainCheck,
  type ChainHead,
  EMPTY_CHAIN,
} from "../../../coordination/conflicts/log-chain.ts";
import { fingerprintOf } from "../../../platform/trust/crypto/identity.ts";
import { headSigner } from "../../../platform/trust/crypto/signed-head.ts";
import { logSignerKey } from "../../../platform/trust/keys/log-signer.ts";
import { readAnchor } from "../../../platform/trust/logs/chain-anchor.ts";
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
  const run = new AuditRun(paths, expected);
  const names = segmentsOf(paths.folder);
  for (const [place, name] of names.entries()) {
    if (run.fault !== undefined) break;
    await run.segment(name, place === names.length - 1 && expected.live === undefined);
  }
  return run.verdict(names.length);
}

class AuditRun {
  readonly #paths: AuditPaths;
  readonly #expected: AuditExpectation;
  /** Fingerprint of the required signing key. */
  readonly #signer: string | undefined;
  readonly #key: Uint8Array | undefined;
  readonly #anchor: ChainHead;
  #check: ChainCheck | undefined;
  #log = "";
  #entries = 0;
  #checkpoints = 0;
  #unsigned = 0;
  #begin = 0;
  readonly #validStarts = new Set<number>([0]);
  #seen = false;
  fault: string | undefined;

  constructor(paths: AuditPaths, expected: AuditExpectation) {
    this.#paths = paths;
    this.#expected = expected;
    const { live, signer: pinned } = expected;
    const anchor = readAnchor(paths.anchor, ANCHORED);
    this.#key = logSignerKey(paths.dataDir);
    this.#signer =
      pinned?.toLowerCase() ?? (this.#key && fingerprintOf(this.#key)) ?? anchor?.signer;
    this.#anchor =
      live === undefined || (anchor && anchor.count > live.count) ? (anchor ?? EMPTY_CHAIN) : live;
    if (anchor === undefined)
      this.fault = `${paths.anchor}: expected a signed head, got none (the next start writes one)`;
    else if (anchor.signer !== this.#signer)
      this.fault = `signer: expected ${this.#signer}, got ${anchor.signer}`;
  }

  async segment(name: string, mayBeTorn: boolean): Promise<void> {
    const path = join(this.#paths.folder, name);
    let isFirst = true;
    // The last line may be incomplete if the log is being written or the process was killed.
    const torn = mayBeTorn && !endsWithLine(path);
    let held: string | undefined;
    for await (const line of createInterface({ input: createReadStream(path, "utf8") })) {
      if (isFirst) this.fault = this.#opening(name, line);
      else if (held !== undefined) this.fault = this.#line(held);
      held = isFirst ? undefined : line;
      isFirst = false;
      if (this.fault !== undefined) return;
      const { live } = this.#expected;
      if (live !== undefined && this.#check !== undefined && this.#check.head.count >= live.count)
        return;
    }
    if (isFirst) this.fault = `${name}: empty`;
    else if (held !== undefined && !torn) this.fault = this.#line(held);
  }

  verdict(segments: number): AuditVerdict {
    const { head: noted } = this.#expected;
    this.fault ??= this.#check?.end();
    if (this.fault === undefined && segments === 0 && this.#anchor.count > 0)
      this.fault = `truncated: the anchor records ${this.#anchor.count} entries, but the log is missing`;
    if (this.fault === undefined && !this.#validStarts.has(this.#begin))
      this.fault = `entry ${this.#begin}: all entries up to this one are missing, and the log did not prune them`;
    if (this.fault === undefined && noted !== undefined && !this.#seen)
      this.fault =
        noted.count <= this.#begin
          ? `entry ${noted.count}: pruned since it was noted, so it cannot be checked: note a newer head`
          : `entry ${noted.count}: does not match the noted hash`;
    const head = this.#check?.head ?? EMPTY_CHAIN;
    return {
      ok: this.fault === undefined,
      fault: this.fault ?? null,
      entries: this.#entries,
      first: this.#check === undefined ? 0 : this.#begin + 1,
      last: head.count,
      head: head.hash,
      checkpoints: this.#checkpoints,
      unsigned: this.#unsigned,
      signer: this.#signer ?? null,
      segments,
    };
  }

  /** Returns the fault of a segment's first line, if it has one. */
  #opening(name: string, line: string): string | undefined {
    const head = readHead(line);
    if (head === undefined) return `${name}: the first line is not a segment header`;
    const { log, before } = head;
    if (this.#check === undefined) {
      this.#check = new ChainCheck(this.#anchor, before);
      this.#begin = before.count;
      const { head: noted } = this.#expected;
      this.#seen = noted?.count === before.count && noted.hash === before.hash;
      this.#log = log;
    }
    const { count, hash } = this.#check.head;
    if (log !== this.#log) return `${name}: belongs to another log`;
    if (Number(name.slice(0, 16)) !== before.count + 1)
      return `${name}: its name is not the number of its first entry, ${before.count + 1}`;
    const follows = before.count === count && before.hash === hash;
    return follows ? undefined : `${name}: does not follow from entry ${count}`;
  }

  /** Returns the line's fault, if it has one. */
  #line(line: string): string | undefined {
    const check = this.#check as ChainCheck;
    const before = check.head;
    const read = readLine(line);
    if (read === undefined) return `entry ${before.count + 1}: not a valid audit log line`;
    const { number, text, hash } = read;
    if (!check.add(number, text, hash)) return check.end();
    const entry = entryOf(text);
    if (entry === undefined) return `entry ${number}: not an entry`;
    this.#entries++;
    const { head: noted } = this.#expected;
    this.#seen ||= number === noted?.count;
    if (entry.kind !== "log") this.#unsigned++;
    const fault = entry.kind === "log" ? this.#own(entry, before, number) : undefined;
    const isOther = number === noted?.count && hash !== noted.hash;
    return fault ?? (isOther ? `entry ${number}: does not match the noted hash` : undefined);
  }

  /** Checks one of the log's own entries: a checkpoint, a rotation or a recovery note. */
  #own(entry: AuditEntry, before: ChainHead, number: number): string | undefined {
    const { what, more = {} } = entry;
    if (what === "rotated") this.#validStarts.add(Number(more.through));
    if (what === "recovered" && more.isFault === true)
      return `entry ${number}: the log was altered before this entry: ${String(more.found)}`;
    if (what !== "checkpoint") return undefined;
    let signer = headSigner(signedName(this.#log), before, entry.more?.signature);
    if (signer === undefined && this.#key && isEarlyCheckpoint(this.#log, before, entry, this.#key))
      signer = fingerprintOf(this.#key);
    if (signer === undefined || signer !== this.#signer)
      return `entry ${number}: its checkpoint is not signed by the log's signer`;
    this.#checkpoints++;
    this.#unsigned = 0;
    return undefined;
  }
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
