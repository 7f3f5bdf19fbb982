import { MeshError } from "../../../../base/api/actor/errors.ts";
import { pauseOn } from "../../../../base/platform/promises.ts";
import { PayloadCodec } from "../../../../mailbox/values/payload.ts";
import { type JournalReader, readNodeFile } from "../../../../storage/journal/journal-files.ts";
import type { JournalPart } from "../../../../storage/journal/journal-tail.ts";
import type { JournalPlace } from "../../../../storage/journal/journal-writer.ts";
import type { NodeParts } from "../node-parts.ts";
import type { LogEntry } from "../transport/node-bus.ts";
import { entryDigest } from "../transport/signed-bus.ts";
import type { JournalRegister } from "./journal-register.ts";

/** An entry in a journal's server-side log. `madeMs` is its creation time by the writer's clock. */
export type LogRecord =
  | {
      readonly kind: "part";
      readonly madeMs: number;
      readonly part: JournalPart;
      /** The `entryDigest` of the entry before it, if the writer knows that. */
      readonly previous?: Uint8Array;
    }
  /**
   * A seal: an end marker after which the journal's owner can append nothing. `at` is the journal position where the
   * log ended, and is set when the earlier entries are deleted.
   */
  | {
      readonly kind: "seal";
      readonly madeMs: number;
      readonly at?: JournalPlace | undefined;
    };

/**
 * File in the journal directory that records which log is current. It keeps a restart from rereading earlier logs,
 * whose open messages may have come back to this node since.
 */
export const NOTE = "log";

interface Noted {
  readonly generation: number;
  /** Whether the log was registered. No node takes over an unregistered log's messages, even after sealing that log. */
  readonly isEntered: boolean;
}

/** Retry delay, ms. */
const AGAIN_MS = 250;
/** Timeout and polling interval for finishing the copy on close, and for trimming it, ms. */
const TIMEOUT_MS = 10_000;
const POLL_MS = 10;

export interface JournalReplicatorPorts
  extends NodeParts<"bus" | "tail" | "clock" | "later" | "log"> {
  /** Called when the named log has been sealed. */
  readonly sealed: (log: string) => Promise<void>;
  /**
   * Called when the server has lost the log or its last entries, possibly including a seal. `at` is the journal
   * position that the log had reached since this node started, if any.
   */
  readonly vanished: (at: JournalPlace | undefined) => void;
  /**
   * Whether other nodes are known to have continued from the log, although the server has lost the seal that they
   * wrote.
   */
  readonly hasLostSeal: () => boolean;
  /** False while the journal may hold turns that have to be rolled back before it is copied further. */
  readonly mayCopy: () => boolean;
  /** Called when a new log starts after a seal. Resolves when this node's remaining sectors refer to the new log. */
  readonly renamed: () => Promise<void>;
  /** The registry in which other nodes find the log if this node is lost. */
  readonly register: Pick<JournalRegister, "has" | "enter">;
}

/**
 * Replicates this node's journal to the server as it grows, so that a node taking over its sectors finds their states
 * and messages there. While replication keeps up, no write is reported as durable before it is copied.
 *
 * Fencing: each append names the entry that it follows. A node that takes over appends a seal, after which this node
 * can append nothing. Its acknowledgements must then wait until it knows which sectors it still holds.
 */
export class JournalReplicator {
  readonly #ports: JournalReplicatorPorts;
  readonly #codec = PayloadCodec.raw();
  /** Incremented whenever a seal ends a log and a new one starts. */
  #generation: number;
  /** Whether the current log has ever been registered (see `journal-register.ts`). */
  wasEntered: boolean;
  /** The journal position copied so far; undefined while unknown. */
  #at: JournalPlace | undefined;
  /** Where copying last restarted because the journal had already deleted the next segment. */
  #restartPosition: JournalPlace | undefined;
  #last = 0;
  /** The digest of that entry, if this replicator has appended it. */
  #lastDigest: Uint8Array | undefined;
  /** The last position known to be in this log; undefined if the log has nothing. */
  #reached: JournalPlace | undefined;
  /** By journal segment: the number of the segment's first entry in the log. */
  readonly #firsts = new Map<number, number>();
  /** The log is sealed, and the next one has not started yet. */
  #isSealed = false;
  /** A new log has started, but the sector records do not name it yet. */
  #isNew = false;
  #needsRecheck = false;
  #hasLostData = false;
  #isUnverified = false;
  #isReplicating = false;
  /** The journal may have grown since the current step of the copy loop began. */
  #isWanted = false;
  #isClosed = false;
  /** How often a trim was asked for, and how many of those requests are done. */
  #trimsAsked = 0;
  #trimsDone = 0;

  constructor(ports: JournalReplicatorPorts) {
    this.#ports = ports;
    const noted = readNoted(ports.tail.files);
    this.#generation = noted.generation;
    this.wasEntered = noted.isEntered;
    ports.tail.grown = () => void this.replicate();
    ports.tail.trimCopy = () => this.#trimNow();
  }

  /** Name of the log. */
  get name(): string {
    const { name } = this.#ports.tail;
    return this.#generation === 0 ? name : `${name}-${this.#generation}`;
  }

  /** Whether a log belongs to this journal. */
  owns(log: string): boolean {
    const { name } = this.#ports.tail;
    return log === name || log.startsWith(`${name}-`);
  }

  /** Whether replication has caught up, so that further writes are acknowledged only after they are copied. */
  get isCaughtUp(): boolean {
    return this.#ports.tail.isAwaited;
  }

  /** Resolves once it is known whether other nodes continued from this journal, or that cannot be checked now. */
  async open(): Promise<void> {
    void this.replicate();
    while (this.#isReplicating && this.#at === undefined) await pauseOn(this.#ports.later, POLL_MS);
  }

  /** Moves on from a sealed log to the next unsealed one. */
  async #openNextLog(): Promise<void> {
    // Reset first, so that the next step starts over if this fails midway.
    this.#at = undefined;
    this.#reached = undefined;
    do {
      await this.#ports.sealed(this.name);
      this.#generation++;
      this.wasEntered = false;
    } while (!(await this.#resume()));
    this.#isSealed = false;
    this.#isNew = true;
  }

  /**
   * Finds the end of the log, and sets the position from which to continue copying. Returns false if the log is sealed.
   */
  async #resume(): Promise<boolean> {
    const { bus, tail } = this.#ports;
    const entry = await bus.last(this.name);
    const record = entry && decodeRecord(this.#codec, entry);
    if (record?.kind === "seal" || (record !== undefined && this.#ports.hasLostSeal()))
      return false;
    const reached = this.#reached;
    this.#reached = record && behind(record.part);
    const isShorter = !this.#reached || (reached !== undefined && isBefore(this.#reached, reached));
    if (isShorter || this.#hasLostData) this.#ports.vanished(reached);
    this.#hasLostData = false;
    this.#last = entry?.number ?? 0;
    this.#lastDigest = undefined;
    // The server reuses the sequence numbers of lost entries.
    for (const [segment, first] of this.#firsts)
      if (first > this.#last) this.#firsts.delete(segment);
    this.#at = record === undefined ? tail.begin : behind(record.part);
    return true;
  }

  /** The server has lost writes, possibly of this log or its seal. Rechecks and recopies even an idle journal. */
  recheck(): void {
    this.#needsRecheck = true;
    this.#hasLostData = true;
    void this.replicate();
  }

  /** After a reconnect any stream may have lost its tail. An idle journal checks by appending an empty entry. */
  verify(): void {
    this.#isUnverified = true;
    void this.replicate();
  }

  /** Copies all pending data. Only one copy loop runs at a time. */
  async replicate(): Promise<void> {
    this.#isWanted = true;
    if (this.#isReplicating || this.#isClosed) return;
    this.#isReplicating = true;
    try {
      do this.#isWanted = false;
      while ((await this.#step()) || this.#isWanted);
    } catch (error) {
      this.#fail(String(error));
    }
    this.#isReplicating = false;
  }

  /** One step of the copy loop. Returns false if there is nothing to copy, or if copying is impossible for now. */
  async #step(): Promise<boolean> {
    const { bus, tail, register } = this.#ports;
    if (this.#isClosed) return false;
    if (!bus.isStoreUp) {
      tail.copied(false);
      return false;
    }
    if (this.#needsRecheck) this.#at = undefined;
    this.#needsRecheck = false;
    if (this.#isSealed || (this.#at === undefined && !(await this.#resume())))
      await this.#openNextLog();
    if (this.#isClosed || !this.#ports.mayCopy()) return false;
    const at = this.#at as JournalPlace;
    const part = tail.read(at, bus.maxBytes / 4);
    if (part !== undefined) {
      // Make the journal's writer wait for the copy, or under constant writes it would always stay one batch ahead.
      if (!tail.isAwaited && part.segment === tail.end.segment) tail.holdBack();
      return this.#append(at === this.#restartPosition ? { ...part, isBeginning: true } : part);
    }
    if (this.#isAtEnd) {
      if (this.#isUnverified && this.#last > 0)
        return this.#append({ segment: at.segment, offset: at.offset, bytes: new Uint8Array() });
      if (this.#isNew) {
        await this.#ports.renamed();
        this.#note(false);
        this.#isNew = false;
        return true;
      }
      if (!register.has(this.name)) {
        await register.enter(this.name);
        return true;
      }
      if (!this.wasEntered) this.#note(true);
      if (!tail.isAwaited) this.#ports.log.info({}, "the journal is replicated to the server");
      tail.copied(true);
      const asked = this.#trimsAsked;
      if (asked === this.#trimsDone || !tail.isConfirmed) return false;
      await this.#trim(tail.begin.segment);
      this.#trimsDone = asked;
      return true;
    }
    // The journal has deleted the next segment, so restart from its current beginning.
    this.#restartPosition = tail.begin;
    this.#at = this.#restartPosition;
    // The journal may have been written and compacted beyond what this thread knows. If so, stop for now: the writer's
    // next notification restarts the copy.
    return this.#at.segment <= tail.end.segment;
  }

  #note(isEntered: boolean): void {
    const noted: Noted = { generation: this.#generation, isEntered };
    this.#ports.tail.files.replace(NOTE, new TextEncoder().encode(JSON.stringify(noted)));
    this.wasEntered = isEntered;
  }

  async #append(part: JournalPart): Promise<boolean> {
    const { bus, tail, clock } = this.#ports;
    const record = encodeRecord(this.#codec, {
      kind: "part",
      madeMs: clock.nowMs(),
      part,
      ...(this.#lastDigest && { previous: this.#lastDigest }),
    });
    this.#isUnverified = false;
    const written = await bus.append(this.name, record, this.#last);
    if (!written.ok) {
      // Reread the log to learn whether the append succeeded.
      this.#at = undefined;
      if (written.why === "unknown") this.#fail("no answer");
      return written.why === "conflict";
    }
    this.#lastDigest = entryDigest({ number: this.#last, bytes: record });
    this.#last = written.revision;
    this.#at = behind(part);
    this.#reached = this.#at;
    if (part.offset === 0) {
      this.#firsts.set(part.segment, this.#last);
      // Trim only when caught up: otherwise the live entries of deleted segments may not have been copied yet.
      if (tail.isAwaited) await this.#trim(tail.begin.segment);
    }
    return true;
  }

  /** Trims the log as soon as it has caught up, instead of when the next segment begins. Rejects with MESH_STORE. */
  async #trimNow(): Promise<void> {
    const { clock, later } = this.#ports;
    const asked = ++this.#trimsAsked;
    const endMs = clock.nowMs() + TIMEOUT_MS;
    while (this.#trimsDone < asked) {
      if (this.#isClosed || clock.nowMs() >= endMs)
        throw new MeshError(
          "MESH_STORE",
          "the journal was compacted, but not its copy on the server; run compact again when the server answers",
        );
      void this.replicate();
      await pauseOn(later, POLL_MS);
    }
  }

  /** Deletes from the log the segments that the journal has deleted. */
  async #trim(oldest: number): Promise<void> {
    const first = this.#firsts.get(oldest);
    if (first !== undefined) await this.#ports.bus.forget(this.name, first);
    for (const segment of this.#firsts.keys()) if (segment < oldest) this.#firsts.delete(segment);
  }

  /** Seals this log and starts the next, so that this node's later writes are not in the old one. */
  async seal(): Promise<void> {
    const { bus, clock } = this.#ports;
    const { name } = this;
    const record = encodeRecord(this.#codec, { kind: "seal", madeMs: clock.nowMs() });
    // Ignore the result: this node moves on to the next log whether or not the seal was written.
    await bus.append(name, record, undefined);
    this.#isSealed = true;
    while (this.name === name && !this.#isClosed) {
      // Set the flag again, because a copy step that was still opening this log may have cleared it.
      this.#isSealed = true;
      await this.replicate();
      const ms = this.#isReplicating ? POLL_MS : AGAIN_MS;
      if (this.name === name) await pauseOn(this.#ports.later, ms);
    }
  }

  /** Copies the rest of the journal. Gives up if the server does not answer. */
  async #finish(): Promise<void> {
    const { bus, clock, mayCopy } = this.#ports;
    const endMs = clock.nowMs() + TIMEOUT_MS;
    while (!this.#isAtEnd && mayCopy() && bus.isStoreUp && clock.nowMs() < endMs) {
      await this.replicate();
      await pauseOn(this.#ports.later, POLL_MS);
    }
  }

  #fail(why: string): void {
    const { tail, later, log } = this.#ports;
    if (this.#isClosed) return;
    if (tail.isAwaited) log.warn({ why }, "the journal is not replicated: only this node has it");
    tail.copied(false);
    later(AGAIN_MS, () => void this.replicate());
  }

  get #isAtEnd(): boolean {
    const { end } = this.#ports.tail;
    return this.#at?.segment === end.segment && this.#at.offset === end.offset;
  }

  /**
   * Call after the journal has closed. Copies the remainder, or with `forget` deletes the log as no longer needed.
   * Resolves with false if the remainder could not be copied.
   */
  async close(forget: boolean): Promise<boolean> {
    if (!forget) await this.#finish();
    this.#isClosed = true;
    const { bus, tail } = this.#ports;
    tail.copied(false);
    if (forget && bus.isStoreUp) await this.#forget().catch(() => {});
    return forget || this.#isAtEnd;
  }

  /**
   * Deletes the whole log, unless an append may still be in flight. That append would leave a log without its
   * beginning, and the next start would continue from it.
   */
  async #forget(): Promise<void> {
    const { bus, clock } = this.#ports;
    const endMs = clock.nowMs() + TIMEOUT_MS;
    while (this.#isReplicating && clock.nowMs() < endMs) await pauseOn(this.#ports.later, POLL_MS);
    if (this.#isReplicating || this.#at === undefined || this.#isSealed) return;
    const last = (await bus.entries(this.name, this.#last || undefined)).at(-1);
    // A later entry would be a seal, meaning that another node is reading the log.
    if (last?.number === this.#last) await bus.forget(this.name, this.#last + 1);
  }
}

/** Which log is current. Throws MESH_JOURNAL_CORRUPT. */
export function readNoted(files: JournalReader): Noted {
  const noted = readNodeFile(files, NOTE, (bytes) => JSON.parse(new TextDecoder().decode(bytes)));
  return noted ?? { generation: 0, isEntered: false };
}

/** Whether one journal position precedes another. */
export function isBefore(one: JournalPlace, other: JournalPlace): boolean {
  return (one.segment - other.segment || one.offset - other.offset) < 0;
}

/** The journal position just after a part. */
export function behind({ segment, offset, bytes }: JournalPart): JournalPlace {
  return { segment, offset: offset + bytes.length };
}

export function encodeRecord(codec: PayloadCodec, record: LogRecord): Uint8Array {
  return codec.encodeBytes(record);
}

/** See `SignedBusPorts.previousDigestIn`. */
export function previousDigestIn(codec: PayloadCodec, entry: LogEntry): Uint8Array | undefined {
  const record = decodeRecord(codec, entry);
  return record.kind === "part" ? record.previous : undefined;
}

export function decodeRecord(codec: PayloadCodec, { bytes }: LogEntry): LogRecord {
  return codec.decodeBytes(bytes) as LogRecord;
}
