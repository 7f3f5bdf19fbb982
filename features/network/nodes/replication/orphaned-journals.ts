import { getOrCreate } from "../../../../base/coordination/primitives/bounded-map.ts";
import { PayloadCodec } from "../../../../mailbox/values/payload.ts";
import type { JournalReader } from "../../../../storage/journal/journal-files.ts";
import { segmentName } from "../../../../storage/journal/journal-segments.ts";
import type { JournalPart } from "../../../../storage/journal/journal-tail.ts";
import type { JournalPlace } from "../../../../storage/journal/journal-writer.ts";
import { OrphanedJournal } from "../../../../storage/journal/orphaned-journal.ts";
import type { NodeParts } from "../node-parts.ts";
import type { LogEntry, NodeBus } from "../transport/node-bus.ts";
import { behind, decodeRecord, encodeRecord, type LogRecord } from "./journal-replicator.ts";

/** How long a log that was read stays cached for other sectors of the same node, ms. */
const KEPT_MS = 10_000;

/**
 * How long a sealed log stays on the server, in case its node returns, ms. A seal is an end marker that stops the log's
 * node from appending.
 */
const LEFT_MS = 600_000;

/** The journal of a lost node, as read from its copy (its log) on the server. */
export interface OpenedOrphan {
  readonly orphan: OrphanedJournal;
  /** The writer's clock minus the clock of the node that sealed the log, ms. */
  readonly offsetMs: number;
  /** The journal's end position; undefined if it was always empty. */
  readonly at: JournalPlace | undefined;
  /** Only the seal remains on the server. The journal's owner has the only remaining copy. */
  readonly isGone: boolean;
}

/** A log that was prefetched before it was sealed. */
interface Foreseen {
  readonly entries: readonly LogEntry[];
  /** The journal parsed from `entries`. It can be reused if the lost node appended nothing after the prefetch. */
  readonly orphan?: OrphanedJournal;
}

interface OrphanedJournalsPorts extends NodeParts<"bus" | "clock" | "later"> {
  /** Whether the log has the only copy of a sector's states, or open messages that need a successor node. */
  readonly isNeeded: (log: string) => boolean;
}

/** Reads the replicated journals of lost nodes. */
export class OrphanedJournals {
  readonly #ports: OrphanedJournalsPorts;
  readonly #codec = PayloadCodec.raw();
  readonly #cancel = new Set<() => void>();
  #isClosed = false;
  readonly #opened = new Map<string, Promise<OpenedOrphan>>();
  /** Prefetched logs, by name. */
  readonly #prefetched = new Map<string, Promise<Foreseen>>();

  constructor(ports: OrphanedJournalsPorts) {
    this.#ports = ports;
  }

  /** Seals a log and reads it. Rejects if it is currently unavailable. */
  open(log: string): Promise<OpenedOrphan> {
    const opened = this.#opened.get(log);
    if (opened !== undefined) return opened;
    const orphan = this.#read(log);
    this.#opened.set(log, orphan);
    const forget = (): unknown => this.#opened.delete(log);
    orphan.then(() => this.#later(KEPT_MS, forget), forget);
    return orphan;
  }

  /** Prefetches the log of a node that may be lost, so that a takeover only has to read the remainder. */
  prefetch(log: string): void {
    if (this.#opened.has(log) || this.#prefetched.has(log)) return;
    this.#prefetched.set(
      log,
      readUpToSeal(this.#ports.bus, log).catch(() => ({ entries: [] })),
    );
    this.#later(KEPT_MS, () => this.#prefetched.delete(log));
  }

  /**
   * Deletes the sealed logs whose successor node stopped before it was time to delete them. Rejects if the store is
   * unavailable.
   */
  async trimIdle(): Promise<void> {
    const { bus, isNeeded } = this.#ports;
    for (const log of (await bus.idleLogs?.(LEFT_MS)) ?? []) {
      if (this.#isClosed || isNeeded(log)) continue;
      const records = (await bus.entries(log)).map((entry) => decodeRecord(this.#codec, entry));
      const index = records.findIndex(({ kind }) => kind === "seal");
      const [last, seal] = [records[index - 1], records[index]];
      if (seal?.kind !== "seal") continue;
      await this.#forget(log, last?.kind === "part" ? { ...seal, at: behind(last.part) } : seal);
    }
  }

  /** Clears the caches after the server has lost its logs, because a log name may now mean different contents. */
  forgetAll(): void {
    this.#opened.clear();
    this.#prefetched.clear();
  }

  close(): void {
    this.#isClosed = true;
    for (const cancel of this.#cancel) cancel();
  }

  /** Schedules nothing after close, because a timer would keep the process alive. */
  #later(ms: number, act: () => void): void {
    if (this.#isClosed) return;
    const cancel = this.#ports.later(ms, () => {
      this.#cancel.delete(cancel);
      act();
    });
    this.#cancel.add(cancel);
  }

  #forgetLater(log: string, seal: LogRecord): void {
    this.#later(LEFT_MS, () => {
      if (this.#ports.isNeeded(log)) this.#forgetLater(log, seal);
      else this.#forget(log, seal).catch(() => {});
    });
  }

  async #read(log: string): Promise<OpenedOrphan> {
    const { bus, clock } = this.#ports;
    // Seal unconditionally: checking for an existing seal would take as long as reading the log.
    const seal = { kind: "seal", madeMs: clock.nowMs() } as const;
    const sealed = await bus.append(log, encodeRecord(this.#codec, seal), undefined);
    if (!sealed.ok)
      throw new Error(`could not close the journal copy ${log} to further writes: ${sealed.why}`);
    const parts: JournalPart[] = [];
    let aheadMs = 0;
    let lastNumber: number | undefined;
    const prefetched = await this.#prefetched.get(log);
    for (const entry of await this.#entries(log, prefetched?.entries ?? [])) {
      const record = decodeRecord(this.#codec, entry);
      const sinceMs = record.madeMs - entry.writtenMs;
      if (record.kind === "seal") {
        // If several nodes sealed the log, the first seal counts.
        const last = parts.at(-1);
        const at = last === undefined ? record.at : behind(last);
        this.#forgetLater(log, { ...record, at });
        const isPrefetched = lastNumber === prefetched?.entries.at(-1)?.number;
        const orphan = (isPrefetched && prefetched?.orphan) || new OrphanedJournal(filesOf(parts));
        if (last === undefined) return { orphan, offsetMs: 0, at, isGone: true };
        return { orphan, offsetMs: aheadMs - sinceMs, at, isGone: false };
      }
      aheadMs = sinceMs;
      lastNumber = entry.number;
      parts.push(record.part);
    }
    throw new Error(`log ${log} has lost its last entries`);
  }

  /** Deletes a log except for a seal, which tells its owner that the log has ended, and where. */
  async #forget(log: string, seal: LogRecord): Promise<void> {
    const { bus } = this.#ports;
    const kept = await bus.append(log, encodeRecord(this.#codec, seal), undefined);
    if (kept.ok) await bus.forget(log, kept.revision);
  }

  async #entries(log: string, known: readonly LogEntry[]): Promise<readonly LogEntry[]> {
    // Reread the last known entry too, because the next entry must name it as its predecessor.
    const rest = await this.#ports.bus.entries(log, known.at(-1)?.number);
    return [...known.slice(0, -1), ...rest];
  }
}

/** Reads a log without sealing it. Rejects if it is currently unavailable. */
export async function readLog(bus: NodeBus, log: string): Promise<OrphanedJournal> {
  return (await readUpToSeal(bus, log)).orphan;
}

async function readUpToSeal(bus: NodeBus, log: string): Promise<Required<Foreseen>> {
  const codec = new PayloadCodec();
  const entries = await bus.entries(log);
  const parts: JournalPart[] = [];
  for (const entry of entries) {
    const record = decodeRecord(codec, entry);
    if (record.kind === "seal") break;
    parts.push(record.part);
  }
  return { entries: entries.slice(0, parts.length), orphan: new OrphanedJournal(filesOf(parts)) };
}

/** Rebuilds a journal's segment files from the copied parts. */
function filesOf(parts: readonly JournalPart[]): JournalReader {
  const segments = new Map<string, Uint8Array[]>();
  let next = { segment: -1, offset: 0 };
  for (const part of parts) {
    const { segment, offset, bytes } = part;
    const isNext = segment === next.segment + 1 && offset === 0;
    // A gap means that the copy restarted from the journal's beginning at that time.
    const follows = isNext || (segment === next.segment && offset === next.offset);
    if (!follows || part.isBeginning === true) segments.clear();
    const name = segmentName(segment);
    getOrCreate(segments, name, () => []).push(bytes);
    next = behind(part);
  }
  return {
    list: () => [...segments.keys()],
    read: (name) => new Uint8Array(Buffer.concat(segments.get(name) ?? [])),
  };
}
