/**
 * The audit log writer: append-only, hash-chained, signed at checkpoints, and bounded by deleting its oldest segments.
 * Every entry reaches the OS before `write` returns, so it survives a process kill. Changes are synced and anchored
 * within {@link SYNC_MS}, or immediately unless commands arrive in quick succession.
 *
 *   write ──▶ line ──▶ (now, or within 1 s) signed checkpoint ──▶ fdatasync ──▶ anchor
 */

import { randomBytes } from "node:crypto";
import {
  closeSync,
  existsSync,
  fdatasyncSync,
  fstatSync,
  ftruncateSync,
  mkdirSync,
  openSync,
  readFileSync,
  renameSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import {
  type ChainHead,
  EMPTY_CHAIN,
  extendChain,
} from "../../../base/coordination/conflicts/log-chain.ts";
import { syncDirectory } from "../../../base/platform/files/atomic-write.ts";
import { isDiskFull } from "../../../base/platform/files/disk-full.ts";
import { type FolderLock, lockFolder } from "../../../base/platform/locks/directory-lock.ts";
import { fingerprintOf } from "../../../base/trust/crypto/identity.ts";
import type { Signer } from "../../../base/trust/crypto/signatures.ts";
import { signHead } from "../../../base/trust/crypto/signed-head.ts";
import type { KeyEnvironment } from "../../../base/trust/keys/key-files.ts";
import { logSigner } from "../../../base/trust/keys/log-signer.ts";
import {
  ChainAnchor,
  readAnchor,
  readUnsignedAnchor,
} from "../../../base/trust/logs/chain-anchor.ts";
import type { AuditEntry, NumberedEntry } from "../../operator/audit-entry.ts";
import type { AuditQuery, AuditSink } from "../../operator/audit-sink.ts";
import { ConsoleError, errorMessageOf } from "../../terminal/exit.ts";
import { readAudit } from "./audit-check.ts";
import {
  ANCHORED,
  type AuditPaths,
  auditPaths,
  entryOf,
  isEarlyCheckpoint,
  readHead,
  readLine,
  segmentName,
  segmentsOf,
  signedName,
  writeHead,
  writeLine,
} from "./audit-file.ts";

/** Maximum delay until an entry is synced and covered by a checkpoint, ms. */
export const SYNC_MS = 1_000;
/** Minimum interval between immediate syncs, ms. Entries that come faster wait for the timer. */
const APART_MS = 50;

/** Location, retention and clock of an audit log. */
export interface AuditLogOptions {
  readonly dataDir: string;
  readonly env: KeyEnvironment;
  readonly nowMs: () => number;
  /** Segment size at which a new segment starts. Default 8 MiB. */
  readonly segmentBytes?: number;
  /** Number of segments kept; older ones are deleted. Default 32. */
  readonly segments?: number;
}

/** The audit log on disk. Only one process can have it open. */
export class AuditLog implements AuditSink {
  readonly paths: AuditPaths;
  readonly #nowMs: () => number;
  readonly #signer: Signer;
  readonly #segmentBytes: number;
  readonly #segments: number;
  readonly #anchor: ChainAnchor;
  readonly log: string;
  readonly #lock: FolderLock;
  #file = -1;
  #bytes = 0;
  head: ChainHead;
  /** Entry count after the last checkpoint. */
  #checked = 0;
  #syncedMs = Number.NEGATIVE_INFINITY;
  #timer: NodeJS.Timeout | undefined;
  /** The open segment does not have its first entry yet, which must be a checkpoint. */
  #lacksCheckpoint = false;
  /** Set after a permanent disk error. A full disk is not permanent: each new entry retries. */
  #broken: string | undefined;
  #closed = false;

  private constructor(options: AuditLogOptions, paths: AuditPaths, lock: FolderLock) {
    this.#lock = lock;
    this.#nowMs = options.nowMs;
    this.#segmentBytes = options.segmentBytes ?? 8 * 1_048_576;
    this.#segments = Math.max(2, options.segments ?? 32);
    this.paths = paths;
    this.#signer = logSigner(options.dataDir, options.env);
    const { log, path, head, note } = lastSegment(paths, this.#signer.publicKey);
    this.log = log ?? randomBytes(16).toString("hex");
    this.head = head;
    this.#anchor = new ChainAnchor(paths.anchor, ANCHORED, this.#signer);
    if (path === undefined) this.#begin();
    else {
      this.#file = openSync(path, "a", 0o600);
      this.#bytes = fstatSync(this.#file).size;
    }
    if (note !== undefined) this.#note("recovered", { found: note, isFault: path === undefined });
  }

  /**
   * Opens the log of a data directory for appending. A torn last line written after the last anchor is dropped. A
   * damaged log is left untouched for `audit verify`, and a new segment that records the damage is started.
   */
  static open(options: AuditLogOptions): AuditLog {
    const paths = auditPaths(options.dataDir);
    mkdirSync(paths.folder, { recursive: true, mode: 0o700 });
    const lock = lockFolder(join(paths.folder, "lock"));
    try {
      return new AuditLog(options, paths, lock);
    } catch (error) {
      lock.release();
      throw error;
    }
  }

  write(entry: AuditEntry, isUrgent: boolean): number {
    if (this.#closed || this.#broken !== undefined) this.#refuse();
    if (this.#lacksCheckpoint) this.#checkpoint();
    if (this.#bytes >= this.#segmentBytes) this.#rotate();
    this.#append(entry);
    const { count } = this.head;
    const nowMs = this.#nowMs();
    if (isUrgent && nowMs - this.#syncedMs >= APART_MS) this.#trySync();
    else this.#syncLater();
    if (this.#broken !== undefined) this.#refuse();
    return count;
  }

  read(query: AuditQuery): Promise<NumberedEntry[]> {
    return readAudit(this.paths, query);
  }

  /** Writes a checkpoint and syncs the log to disk. */
  sync(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    if (this.#closed || this.head.count === this.#checked) return;
    this.#guarded(() => {
      this.#checkpoint();
      fdatasyncSync(this.#file);
      this.#anchor.write(this.head);
    });
    this.#syncedMs = this.#nowMs();
  }

  close(): void {
    if (this.#closed) return;
    try {
      this.sync();
    } finally {
      this.#closed = true;
      clearTimeout(this.#timer);
      closeSync(this.#file);
      this.#anchor.close();
      this.#lock.release();
    }
  }

  #refuse(why: string = this.#broken ?? "it is closed"): never {
    throw new ConsoleError("CONSOLE_AUDIT", `audit: the log cannot be written: ${why}`);
  }

  #syncLater(): void {
    this.#timer ??= setTimeout(() => this.#trySync(), SYNC_MS).unref();
  }

  /** Syncs without throwing. The entries are already in the file, even if there is no space for the checkpoint. */
  #trySync(): void {
    try {
      this.sync();
    } catch {
      if (this.#broken === undefined) this.#syncLater();
    }
  }

  #append(entry: AuditEntry): void {
    const text = JSON.stringify(entry);
    const head = extendChain(this.head, text);
    const line = Buffer.from(writeLine(head.count, head.hash, text));
    this.#guarded(() => {
      try {
        writeFileSync(this.#file, line);
      } catch (error) {
        // Remove a partial line, which would corrupt the next entry.
        ftruncateSync(this.#file, this.#bytes);
        throw error;
      }
    });
    this.#bytes += line.length;
    this.head = head;
  }

  #checkpoint(): void {
    const { count, hash } = this.head;
    const signature = signHead(this.#signer, signedName(this.log), this.head);
    this.#note("checkpoint", { count, hash, signature });
    this.#checked = this.head.count;
    this.#lacksCheckpoint = false;
  }

  #note(what: string, more: Record<string, unknown>): void {
    const atMs = Math.floor(this.#nowMs());
    this.#append({ atMs, kind: "log", what, who: "mesh", outcome: "done", more });
  }

  /** Starts a new segment, whose first entry is a checkpoint of everything before it. */
  #begin(): void {
    const path = join(this.paths.folder, segmentName(this.head.count + 1));
    const head = Buffer.from(writeHead({ log: this.log, before: this.head }));
    this.#guarded(() => {
      // An existing file with this name can only be a damaged segment.
      if (existsSync(path)) renameSync(path, `${path}.broken`);
      const file = openSync(path, "ax", 0o600);
      try {
        writeFileSync(file, head);
        if (this.#file >= 0) fdatasyncSync(this.#file);
      } catch (error) {
        closeSync(file);
        rmSync(path);
        throw error;
      }
      if (this.#file >= 0) closeSync(this.#file);
      this.#file = file;
      this.#bytes = head.length;
      this.#lacksCheckpoint = true;
      syncDirectory(this.paths.folder);
    });
    this.#checkpoint();
  }

  #rotate(): void {
    this.#begin();
    const names = segmentsOf(this.paths.folder);
    const gone = names.slice(0, -this.#segments);
    if (gone.length === 0) return;
    // Record the rotation first, so that verification detects any further deletion.
    const [oldest] = names.slice(-this.#segments);
    this.#note("rotated", { through: Number(oldest.slice(0, 16)) - 1, segments: gone });
    for (const name of gone) rmSync(join(this.paths.folder, name));
  }

  #guarded(act: () => void): void {
    try {
      act();
    } catch (error) {
      if (!isDiskFull(error)) this.#broken = errorMessageOf(error);
      this.#refuse(errorMessageOf(error));
    }
  }
}

interface LastSegment {
  /** The log's id; undefined if a new one must be chosen. */
  readonly log?: string | undefined;
  /** Absent if the segment is damaged or missing, so that a new one must be started. */
  readonly path?: string;
  readonly head: ChainHead;
  /** Anything unusual that was found. */
  readonly note?: string;
}

/** Inspects the newest segment, and repairs a torn last line. */
function lastSegment(paths: AuditPaths, key: Uint8Array): LastSegment {
  const signed = readAnchor(paths.anchor, ANCHORED);
  const unsigned = signed === undefined ? readUnsignedAnchor(paths.anchor) : undefined;
  const anchor = signed ?? unsigned ?? EMPTY_CHAIN;
  const name = segmentsOf(paths.folder).at(-1);
  if (name === undefined) {
    if (anchor.count === 0) return { head: EMPTY_CHAIN };
    const note = `the anchor records ${anchor.count} entries, but the log is missing`;
    return { head: anchor, note };
  }
  const path = join(paths.folder, name);
  const text = readFileSync(path, "utf8");
  const end = text.lastIndexOf("\n") + 1;
  const [first = "", ...lines] = text.slice(0, end).split("\n").slice(0, -1);
  const head = readHead(first);
  let at: ChainHead | undefined = head?.before;
  let checkpoint: { readonly entry: AuditEntry; readonly before: ChainHead } | undefined;
  for (const line of lines) {
    const read = at && readLine(line);
    const entry = unsigned && read && entryOf(read.text);
    if (at !== undefined && entry?.what === "checkpoint") checkpoint = { entry, before: at };
    const next = at && read && extendChain(at, read.text);
    at = next?.hash === read?.hash && next?.count === read?.number ? next : undefined;
    if (at === undefined) break;
  }
  // Legacy logs have unsigned anchors, so verify their last checkpoint instead.
  const isOurs =
    head && checkpoint
      ? isEarlyCheckpoint(head.log, checkpoint.before, checkpoint.entry, key)
      : signed?.signer === fingerprintOf(key);
  if (head === undefined || at === undefined || at.count < anchor.count || !isOurs) {
    const behind = at !== undefined && at.count >= anchor.count ? at : anchor;
    return { log: head?.log, head: behind, note: `${name} was altered` };
  }
  const last = { log: head.log, path, head: at };
  if (end === text.length) {
    const note = `its anchor, of ${anchor.count} entries, was written before anchors were signed`;
    return unsigned === undefined ? last : { ...last, note };
  }
  // The process died during a write, before the logged action ran.
  truncateSync(path, Buffer.byteLength(text.slice(0, end)));
  return { ...last, note: `the last line was cut short after ${text.length - end} characters` };
}
