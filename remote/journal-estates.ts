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
  /** Who has sealed it: what its mesh had promised is theirs to finish. */
  readonly heir: string;
  /** Its clock less that of whoever has sealed it, ms. */
  readonly offsetMs: number;
  /** Where it ended, when nothing of it is left but that; only whose journal it is can still read it. */
  readonly at?: JournalPlace | undefined;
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
  /** Names this node in this start. */
  readonly self: string;
}

/** Reads what lost nodes have left in the logs of their journals. */
export class JournalEstates {
  readonly #ports: EstatesPorts;
  readonly #codec = new PayloadCodec();
  readonly #callOff: (() => void)[] = [];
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
    estate.then(() => this.#callOff.push(this.#ports.later(KEPT_MS, forget)), forget);
    return estate;
  }

  /** Reads ahead what a node has written that may be lost: should it be, its sectors wait only for the rest. */
  foresee(log: string): void {
    if (this.#opened.has(log) || this.#foreseen.has(log)) return;
    this.#foreseen.set(
      log,
      this.#readAhead(log).catch(() => ({ entries: [] })),
    );
    this.#callOff.push(this.#ports.later(KEPT_MS, () => this.#foreseen.delete(log)));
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

  close(): void {
    for (const callOff of this.#callOff) callOff();
  }

  async #read(log: string): Promise<OpenedEstate> {
    const { bus, clock, self } = this.#ports;
    // Whether or not it has one: to find that out would take as long as to read it.
    const seal = { kind: "seal", madeMs: clock.nowMs(), by: self } as const;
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
        const forget = (): unknown => this.#forget(log, { ...word, at }).catch(() => {});
        this.#callOff.push(this.#ports.later(LEFT_MS, forget));
        const isForeseen = lastNumber === foreseen?.entries.at(-1)?.number;
        const estate = (isForeseen && foreseen?.estate) || new JournalEstate(filesOf(parts));
        if (last === undefined) return { estate, heir: word.by, offsetMs: 0, at };
        return { estate, heir: word.by, offsetMs: aheadMs - sinceMs };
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
    if (!isNext && (segment !== next.segment || offset !== next.offset)) segments.clear();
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
