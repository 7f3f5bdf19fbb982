import type { Clock } from "../actors/ports.ts";
import { PayloadCodec } from "../mailbox/payload.ts";
import { JournalEstate } from "../runtime/journal/journal-estate.ts";
import type { JournalReader } from "../runtime/journal/journal-files.ts";
import { segmentName } from "../runtime/journal/journal-segments.ts";
import type { JournalPart } from "../runtime/journal/journal-tail.ts";
import type { JournalPlace } from "../runtime/journal/journal-writer.ts";
import type { Later } from "../runtime/machine/later.ts";
import { behind, encodeWord, type LogWord, wordOf } from "./journal-copy.ts";
import type { LogEntry, NodeBus } from "./node-bus.ts";

/** What was read is kept for so long for the next sector of the same node, ms. */
const KEPT_MS = 10_000;

/** And on the server, for a node that was not lost for good, ms. */
const LEFT_MS = 600_000;

/** A journal that nobody writes any more. */
export interface OpenedEstate {
  readonly estate: JournalEstate;
  /** Its clock less that of whoever has sealed it, ms. */
  readonly offsetMs: number;
  /** Where it ended; undefined when it never had anything. */
  readonly at: JournalPlace | undefined;
  /** Nothing of it is left but that: only whose journal it is can still read it. */
  readonly isGone: boolean;
}

/** A log as it was read before anybody sealed it. */
interface Foreseen {
  readonly entries: readonly LogEntry[];
  /** What it comes to if nothing follows, as nothing does of a node that is dead. */
  readonly estate?: JournalEstate;
}

interface EstatesPorts {
  readonly bus: NodeBus;
  readonly clock: Clock;
  readonly later: Later;
  /** Whether what a log has open is still to find an heir. */
  readonly isOwed: (log: string) => boolean;
}

/** Reads what lost nodes have left in the logs of their journals. */
export class JournalEstates {
  readonly #ports: EstatesPorts;
  readonly #codec = new PayloadCodec();
  readonly #callOff = new Set<() => void>();
  #isClosed = false;
  readonly #opened = new Map<string, Promise<OpenedEstate>>();
  /** What was read of logs before they were opened. */
  readonly #foreseen = new Map<string, Promise<Foreseen>>();

  constructor(ports: EstatesPorts) {
    this.#ports = ports;
  }

  /** Seals a log and reads it. Rejects when it cannot be had now. */
  open(log: string): Promise<OpenedEstate> {
    const opened = this.#opened.get(log);
    if (opened !== undefined) return opened;
    const estate = this.#read(log);
    this.#opened.set(log, estate);
    const forget = (): unknown => this.#opened.delete(log);
    estate.then(() => this.#later(KEPT_MS, forget), forget);
    return estate;
  }

  /** Reads ahead what a node has written that may be lost: should it be, its sectors wait only for the rest. */
  foresee(log: string): void {
    if (this.#opened.has(log) || this.#foreseen.has(log)) return;
    this.#foreseen.set(
      log,
      this.#readAhead(log).catch(() => ({ entries: [] })),
    );
    this.#later(KEPT_MS, () => this.#foreseen.delete(log));
  }

  async #readAhead(log: string): Promise<Foreseen> {
    const entries = await this.#ports.bus.entries(log);
    const parts: JournalPart[] = [];
    for (const entry of entries) {
      const word = this.#wordOf(entry);
      if (word.kind === "seal") break;
      parts.push(word.part);
    }
    const estate = new JournalEstate(filesOf(parts));
    return { entries: entries.slice(0, parts.length), estate };
  }

  /** The server has lost its logs: one of the same name is another. */
  forgetAll(): void {
    this.#opened.clear();
    this.#foreseen.clear();
  }

  close(): void {
    this.#isClosed = true;
    for (const callOff of this.#callOff) callOff();
  }

  /** Not after the end: it would keep the process alive. */
  #later(ms: number, act: () => void): void {
    if (this.#isClosed) return;
    const callOff = this.#ports.later(ms, () => {
      this.#callOff.delete(callOff);
      act();
    });
    this.#callOff.add(callOff);
  }

  #forgetLater(log: string, seal: LogWord): void {
    this.#later(LEFT_MS, () => {
      if (this.#ports.isOwed(log)) this.#forgetLater(log, seal);
      else this.#forget(log, seal).catch(() => {});
    });
  }

  async #read(log: string): Promise<OpenedEstate> {
    const { bus, clock } = this.#ports;
    // Whether or not it has one: to find that out would take as long as to read it.
    const seal = { kind: "seal", madeMs: clock.nowMs() } as const;
    const sealed = await bus.append(log, encodeWord(this.#codec, seal), undefined);
    if (!sealed.ok) throw new Error(`log ${log} is not sealed: ${sealed.why}`);
    const parts: JournalPart[] = [];
    let aheadMs = 0;
    let lastNumber: number | undefined;
    const foreseen = await this.#foreseen.get(log);
    for (const entry of await this.#entries(log, foreseen?.entries ?? [])) {
      const word = this.#wordOf(entry);
      const sinceMs = word.madeMs - entry.writtenMs;
      if (word.kind === "seal") {
        // Of several who seal it the first one has.
        const last = parts.at(-1);
        const at = last === undefined ? word.at : behind(last);
        this.#forgetLater(log, { ...word, at });
        const isForeseen = lastNumber === foreseen?.entries.at(-1)?.number;
        const estate = (isForeseen && foreseen?.estate) || new JournalEstate(filesOf(parts));
        if (last === undefined) return { estate, offsetMs: 0, at, isGone: true };
        return { estate, offsetMs: aheadMs - sinceMs, at, isGone: false };
      }
      aheadMs = sinceMs;
      lastNumber = entry.number;
      parts.push(word.part);
    }
    throw new Error(`log ${log} has lost its end`);
  }

  /** But for a seal: it tells the node whose log it is that this has ended, and where. */
  async #forget(log: string, seal: LogWord): Promise<void> {
    const { bus } = this.#ports;
    const kept = await bus.append(log, encodeWord(this.#codec, seal), undefined);
    if (kept.ok) await bus.forget(log, kept.revision);
  }

  async #entries(log: string, known: readonly LogEntry[]): Promise<readonly LogEntry[]> {
    // With the last one that is known: it is what the next one has to name.
    const rest = await this.#ports.bus.entries(log, known.at(-1)?.number);
    return [...known.slice(0, -1), ...rest];
  }

  #wordOf(entry: LogEntry): LogWord {
    return wordOf(this.#codec, entry);
  }
}

/** The files of a journal, as far as they were copied. */
function filesOf(parts: readonly JournalPart[]): JournalReader {
  const segments = new Map<string, Uint8Array[]>();
  let next = { segment: -1, offset: 0 };
  for (const part of parts) {
    const { segment, offset, bytes } = part;
    const isNext = segment === next.segment + 1 && offset === 0;
    // Otherwise the copy was begun anew, from what was the beginning by then.
    const follows = isNext || (segment === next.segment && offset === next.offset);
    if (!follows || part.isBeginning === true) segments.clear();
    const name = segmentName(segment);
    const before = segments.get(name);
    if (before === undefined) segments.set(name, [bytes]);
    else before.push(bytes);
    next = behind(part);
  }
  return {
    list: () => [...segments.keys()],
    read: (name) => new Uint8Array(Buffer.concat(segments.get(name) ?? [])),
  };
}
