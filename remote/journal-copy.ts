import type { Clock, Log } from "../actors/ports.ts";
import { PayloadCodec } from "../mailbox/payload.ts";
import type { JournalPart, JournalTail } from "../runtime/journal/journal-tail.ts";
import type { JournalPlace } from "../runtime/journal/journal-writer.ts";
import type { Later } from "../runtime/machine/later.ts";
import type { JournalRegister } from "./journal-register.ts";
import type { LogEntry, NodeBus } from "./node-bus.ts";

/** An entry of a log, with the time at which it was made, by the clock of its maker. */
export type LogWord =
  | { readonly kind: "part"; readonly madeMs: number; readonly part: JournalPart }
  /**
   * The end: whose journal it is can add nothing more. `at` is where in the journal that was, when what stood before
   * it is gone.
   */
  | {
      readonly kind: "seal";
      readonly madeMs: number;
      readonly at?: JournalPlace | undefined;
    };

/** In the journal's folder: which of its logs is the last. What those before had open may have come back since. */
const NOTE = "log";

interface Noted {
  readonly generation: number;
  /** In the register: otherwise it has no heir, whoever has sealed it. */
  readonly isEntered: boolean;
}

/** Between two tries, ms. */
const AGAIN_MS = 250;
/** What is left at the end gets so long, looked at so often, ms. */
const PATIENCE_MS = 10_000;
const LOOK_MS = 10;

export interface JournalCopyPorts {
  readonly bus: NodeBus;
  readonly tail: JournalTail;
  readonly clock: Clock;
  readonly later: Later;
  readonly log: Log;
  /** Somebody has sealed the log of this name. */
  readonly sealed: (log: string) => Promise<void>;
  /** The server has lost the log or its end: it had come so far in this start, and may have been sealed. */
  readonly vanished: (at: JournalPlace | undefined) => void;
  /** Whether others are known to have continued from the log, although the server has lost their seal. */
  readonly hasLostSeal: () => boolean;
  /** False while the journal may hold turns that have to be rolled back before it is copied further. */
  readonly mayCopy: () => boolean;
  /** After a seal the journal is in another log: resolves when the sectors that this node still has name that one. */
  readonly renamed: () => Promise<void>;
  /** Where others find the log should this node be lost. */
  readonly register: Pick<JournalRegister, "has" | "enter">;
}

/**
 * Copies the journal of this node to the server as it grows, so that whoever takes its sectors finds their states and
 * messages there. As long as that keeps up, nothing is said to be on disk before it is copied.
 *
 * **Fencing.** Each entry names the one that it follows. Who takes over puts a seal behind the last one: from then on
 * this node can add nothing, and whatever it promises must wait until it has found out what it still has.
 */
export class JournalCopy {
  readonly #ports: JournalCopyPorts;
  readonly #codec = new PayloadCodec();
  /** Each seal ends a log, and the next one begins. */
  #generation: number;
  #wasEntered: boolean;
  /** Up to where it is copied; undefined while that is not known. */
  #at: JournalPlace | undefined;
  /** Where it went on last when the journal had let go of what was next. */
  #beginning: JournalPlace | undefined;
  #last = 0;
  /** Up to where this log is known to have been copied; undefined when nothing of it is. */
  #reached: JournalPlace | undefined;
  /** Number of the first entry of each segment. */
  readonly #firsts = new Map<number, number>();
  /** The log has ended, and the next one is to begin. */
  #isSealed = false;
  /** It has begun, and is not named yet. */
  #isNew = false;
  #isDoubted = false;
  #hasLostData = false;
  #isUnverified = false;
  #isAtWork = false;
  /** There may be more than the step that is under way has seen. */
  #isWanted = false;
  #isClosed = false;

  constructor(ports: JournalCopyPorts) {
    this.#ports = ports;
    const { files } = ports.tail;
    const noted: Noted = files.list().includes(NOTE)
      ? JSON.parse(new TextDecoder().decode(files.read(NOTE)))
      : { generation: 0, isEntered: false };
    this.#generation = noted.generation;
    this.#wasEntered = noted.isEntered;
    ports.tail.grown = () => void this.go();
  }

  /** Name of the log. */
  get name(): string {
    const { name } = this.#ports.tail;
    return this.#generation === 0 ? name : `${name}-${this.#generation}`;
  }

  /** Whether the log has been in the register. */
  get wasEntered(): boolean {
    return this.#wasEntered;
  }

  /** Whether a log is one of this journal's. */
  owns(log: string): boolean {
    const { name } = this.#ports.tail;
    return log === name || log.startsWith(`${name}-`);
  }

  /** Everything on disk is copied, and nobody hears of more before that is. */
  get isInStep(): boolean {
    return this.#ports.tail.isAwaited;
  }

  /** Resolves when it is known whether others have gone on from the journal, or that cannot be known now. */
  async open(): Promise<void> {
    void this.go();
    while (this.#isAtWork && this.#at === undefined) await this.#wait(LOOK_MS);
  }

  /** Finds the log after one that is sealed. */
  async #beginAnew(): Promise<void> {
    // Should it fail on the way, it is begun again.
    this.#at = undefined;
    this.#reached = undefined;
    do {
      await this.#ports.sealed(this.name);
      this.#generation++;
      this.#wasEntered = false;
    } while (!(await this.#resume()));
    this.#isSealed = false;
    this.#isNew = true;
  }

  /** Where the log ends; false when it is sealed. */
  async #resume(): Promise<boolean> {
    const { bus, tail } = this.#ports;
    const entry = await bus.last(this.name);
    const word = entry && wordOf(this.#codec, entry);
    if (word?.kind === "seal" || (word !== undefined && this.#ports.hasLostSeal())) return false;
    const reached = this.#reached;
    this.#reached = word && behind(word.part);
    const isShorter = !this.#reached || (reached !== undefined && isBefore(this.#reached, reached));
    if (isShorter || this.#hasLostData) this.#ports.vanished(reached);
    this.#hasLostData = false;
    this.#last = entry?.number ?? 0;
    // The server gives the numbers of lost entries to new ones.
    for (const [segment, first] of this.#firsts)
      if (first > this.#last) this.#firsts.delete(segment);
    this.#at = word === undefined ? tail.begin : behind(word.part);
    return true;
  }

  /** The server has lost writes, maybe of this log or its seal: an idle journal is checked and copied again, too. */
  doubt(): void {
    this.#isDoubted = true;
    this.#hasLostData = true;
    void this.go();
  }

  /** The server is back, and each of its streams may have lost its end: an idle journal finds out by an empty entry. */
  verify(): void {
    this.#isUnverified = true;
    void this.go();
  }

  /** Copies what there is to copy; at once only one does. */
  async go(): Promise<void> {
    this.#isWanted = true;
    if (this.#isAtWork || this.#isClosed) return;
    this.#isAtWork = true;
    try {
      do this.#isWanted = false;
      while ((await this.#step()) || this.#isWanted);
    } catch (error) {
      this.#fail(String(error));
    }
    this.#isAtWork = false;
  }

  /** False when there is nothing to do, or it cannot be done now. */
  async #step(): Promise<boolean> {
    const { bus, tail, register } = this.#ports;
    if (this.#isClosed) return false;
    if (!bus.connected) {
      tail.copied(false);
      return false;
    }
    if (this.#isDoubted) this.#at = undefined;
    this.#isDoubted = false;
    if (this.#isSealed || (this.#at === undefined && !(await this.#resume())))
      await this.#beginAnew();
    if (this.#isClosed || !this.#ports.mayCopy()) return false;
    const at = this.#at as JournalPlace;
    const part = tail.read(at, bus.maxBytes / 4);
    if (part !== undefined) {
      // A journal that grows all the time would always be a batch ahead.
      if (!tail.isAwaited && part.segment === tail.end.segment) tail.holdBack();
      return this.#append(at === this.#beginning ? { ...part, isBeginning: true } : part);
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
      if (!this.#wasEntered) this.#note(true);
      if (!tail.isAwaited) this.#ports.log.info({}, "the journal is copied to the server");
      tail.copied(true);
      return false;
    }
    // What was to come next is not needed any more: the journal begins later by now.
    this.#beginning = tail.begin;
    this.#at = this.#beginning;
    // It may have been written, and cleaned, further than has been told here: that comes.
    return this.#at.segment <= tail.end.segment;
  }

  #note(isEntered: boolean): void {
    const noted: Noted = { generation: this.#generation, isEntered };
    this.#ports.tail.files.replace(NOTE, new TextEncoder().encode(JSON.stringify(noted)));
    this.#wasEntered = isEntered;
  }

  async #append(part: JournalPart): Promise<boolean> {
    const { bus, tail, clock } = this.#ports;
    const word = encodeWord(this.#codec, { kind: "part", madeMs: clock.nowMs(), part });
    this.#isUnverified = false;
    const written = await bus.append(this.name, word, this.#last);
    if (!written.ok) {
      // Of what became of it the log itself tells.
      this.#at = undefined;
      if (written.why === "unknown") this.#fail("no answer");
      return written.why === "conflict";
    }
    this.#last = written.revision;
    this.#at = behind(part);
    this.#reached = this.#at;
    if (part.offset === 0) {
      this.#firsts.set(part.segment, this.#last);
      // Of a journal that is ahead, what counts of the segments that are gone may not be here yet.
      if (tail.isAwaited) await this.#trim(tail.begin.segment);
    }
    return true;
  }

  /** Lets go of the segments that the journal has let go of. */
  async #trim(oldest: number): Promise<void> {
    const first = this.#firsts.get(oldest);
    if (first !== undefined) await this.#ports.bus.forget(this.name, first);
    for (const segment of this.#firsts.keys()) if (segment < oldest) this.#firsts.delete(segment);
  }

  /** Ends this log, so that what this node does from now on is not in it, and begins the next. */
  async seal(): Promise<void> {
    const { bus, clock } = this.#ports;
    const { name } = this;
    const word = encodeWord(this.#codec, { kind: "seal", madeMs: clock.nowMs() });
    // It is the next one that counts, whether or not the seal is there.
    await bus.append(name, word, undefined);
    this.#isSealed = true;
    while (this.name === name && !this.#isClosed) {
      await this.go();
      const ms = this.#isAtWork ? LOOK_MS : AGAIN_MS;
      if (this.name === name) await this.#wait(ms);
    }
  }

  /** Gives up where the server does not answer. */
  async #finish(): Promise<void> {
    const { bus, clock, mayCopy } = this.#ports;
    const endMs = clock.nowMs() + PATIENCE_MS;
    while (!this.#isAtEnd && mayCopy() && bus.connected && clock.nowMs() < endMs) {
      await this.go();
      await this.#wait(LOOK_MS);
    }
  }

  #fail(why: string): void {
    const { tail, later, log } = this.#ports;
    if (this.#isClosed) return;
    if (tail.isAwaited) log.warn({ why }, "the journal is not copied: only this node has it");
    tail.copied(false);
    later(AGAIN_MS, () => void this.go());
  }

  #wait(ms: number): Promise<void> {
    return new Promise((resolve) => this.#ports.later(ms, () => resolve()));
  }

  get #isAtEnd(): boolean {
    const { end } = this.#ports.tail;
    return this.#at?.segment === end.segment && this.#at.offset === end.offset;
  }

  /** The journal has ended: what is left of it is copied. `forget`: nothing of it is needed any more. */
  async close(forget: boolean): Promise<void> {
    if (!forget) await this.#finish();
    this.#isClosed = true;
    const { bus, tail } = this.#ports;
    tail.copied(false);
    if (forget && bus.connected) await this.#forget().catch(() => {});
  }

  /** All or nothing: the next start would go on behind an entry that was still on its way. */
  async #forget(): Promise<void> {
    const { bus, clock } = this.#ports;
    const endMs = clock.nowMs() + PATIENCE_MS;
    while (this.#isAtWork && clock.nowMs() < endMs) await this.#wait(LOOK_MS);
    if (this.#isAtWork || this.#at === undefined || this.#isSealed) return;
    const last = (await bus.entries(this.name, this.#last || undefined)).at(-1);
    // Otherwise a seal stands behind it, and somebody reads it.
    if (last?.number === this.#last) await bus.forget(this.name, this.#last + 1);
  }
}

/** Whether one place of a journal comes before another. */
export function isBefore(one: JournalPlace, other: JournalPlace): boolean {
  return (one.segment - other.segment || one.offset - other.offset) < 0;
}

/** Where the next part begins. */
export function behind({ segment, offset, bytes }: JournalPart): JournalPlace {
  return { segment, offset: offset + bytes.length };
}

export function encodeWord(codec: PayloadCodec, word: LogWord): Uint8Array {
  const length = codec.encode(word);
  return codec.bytes.slice(0, length);
}

export function wordOf(codec: PayloadCodec, { bytes }: LogEntry): LogWord {
  return codec.decodeBytes(bytes) as LogWord;
}
