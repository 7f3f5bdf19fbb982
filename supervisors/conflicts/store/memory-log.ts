import {
  type Append,
  type Conflict,
  type ConflictFile,
  type ConflictFilter,
  type ConflictHistory,
  type ConflictMinute,
  DEFAULT_LIMIT,
  dataHash,
  entryText,
  type Held,
  type HeldSums,
  heldBy,
  historyOf,
  type InboxSelection,
  type InboxWriters,
  type LogExpectation,
  MINUTE_MS,
  type RecordedOperation,
  surplusOf,
  type Verification,
} from "../../../base/api/services/conflict-log.ts";
import type { StoredAudit } from "../../../base/api/services/store-api.ts";
import type {
  ConflictRecord,
  EntryKind,
  InboxNote,
  LogEntry,
  QuarantineNote,
  Resolution,
} from "../../../base/coordination/conflicts/conflict-entry.ts";
import {
  ChainCheck,
  type ChainHead,
  EMPTY_CHAIN,
  extendChain,
} from "../../../base/coordination/conflicts/log-chain.ts";
import { readValue } from "../../../base/coordination/conflicts/written-value.ts";
import { systemClock } from "../../../base/platform/clock.ts";

/** Maximum entries kept. The oldest are dropped, together with their conflicts and notes. */
const KEPT = 50_000;
/** Maximum bytes of entries kept. */
const KEPT_BYTES = 64 * 1024 * 1024;

const UNSIGNED = "this log is in memory: it is unsigned and has no head to compare";

/** The acts that end an inbox item. */
const ENDS: ReadonlySet<InboxNote["act"]> = new Set(["approved", "denied", "closed"]);

interface Known {
  readonly record: ConflictRecord;
  readonly resolutions: Resolution[];
  readonly quarantine: QuarantineNote[];
}

/** The in-memory conflict log of a mesh without a data directory. Bounded, and lost when the process ends. */
export class MemoryLog implements ConflictFile {
  #entries: (ChainHead & { text: string })[] = [];
  #bytes = 0;
  /** The start of the chain after older entries were dropped. */
  #from: ChainHead = EMPTY_CHAIN;
  #head: ChainHead = EMPTY_CHAIN;
  readonly #conflicts = new Map<string, Known>();
  readonly #notes: InboxNote[] = [];
  readonly #held = new Map<string, Held>();
  readonly #counts = new Map<EntryKind, number>();

  append(entries: readonly Append[]): ChainHead {
    // Serialize first, so that an invalid entry leaves no partial state.
    const texts = entries.map(entryText);
    entries.forEach(({ entry }, i) => {
      this.#head = extendChain(this.#head, texts[i]);
      this.#entries.push({ ...this.#head, text: texts[i] });
      this.#bytes += texts[i].length;
      this.#counts.set(entry.kind, (this.#counts.get(entry.kind) ?? 0) + 1);
      this.#note(readValue(texts[i]) as LogEntry);
    });
    for (const held of heldBy(entries)) this.#held.set(held.conflictId, held);
    this.#trim();
    return this.#head;
  }

  #note(entry: LogEntry): void {
    if (entry.kind === "conflict") {
      const { record } = entry;
      this.#conflicts.set(record.conflictId, { record, resolutions: [], quarantine: [] });
    } else if (entry.kind === "resolution")
      this.#conflicts.get(entry.resolution.conflictId)?.resolutions.push(entry.resolution);
    else if (entry.kind === "quarantine")
      this.#conflicts.get(entry.note.conflictId)?.quarantine.push(entry.note);
    else if (entry.kind === "inbox") this.#notes.push(entry.note);
  }

  /** Trims in large steps, so that a flood does not copy the whole list for each entry. */
  #trim(): void {
    if (this.#entries.length <= KEPT * 1.25 && this.#bytes <= KEPT_BYTES * 1.25) return;
    let from = 0;
    while (this.#entries.length - from > KEPT || this.#bytes > KEPT_BYTES) {
      const { text, ...head } = this.#entries[from++];
      this.#from = head;
      this.#bytes -= text.length;
      const entry = readValue(text) as LogEntry;
      if (entry.kind === "conflict") {
        this.#conflicts.delete(entry.record.conflictId);
        this.#held.delete(entry.record.conflictId);
      }
      if (entry.kind === "inbox") this.#notes.shift();
    }
    this.#entries = this.#entries.slice(from);
  }

  head(): ChainHead {
    return this.#head;
  }

  list(filter: ConflictFilter): readonly Conflict[] {
    const { agent, type, priority, state, sinceMs, untilMs, limit = DEFAULT_LIMIT } = filter;
    const found: Conflict[] = [];
    for (const known of [...this.#conflicts.values()].reverse()) {
      if (found.length >= limit) break;
      const conflict = standing(known);
      const { record } = conflict;
      if (agent !== undefined && record.agent !== agent) continue;
      if (type !== undefined && record.type !== type) continue;
      if (priority !== undefined && record.priority !== priority) continue;
      if (state !== undefined && conflict.state !== state) continue;
      if (sinceMs !== undefined && record.atMs < sinceMs) continue;
      if (untilMs !== undefined && record.atMs >= untilMs) continue;
      found.push(conflict);
    }
    return found;
  }

  total(filter: ConflictFilter): number {
    return this.list({ ...filter, limit: Number.POSITIVE_INFINITY }).length;
  }

  minutes(sinceMs: number): readonly ConflictMinute[] {
    return this.list({ sinceMs, limit: Number.POSITIVE_INFINITY }).map(({ record }) => ({
      atMs: Math.round(record.atMs / MINUTE_MS) * MINUTE_MS,
      count: 1 + (record.alsoUnnamed ?? 0),
    }));
  }

  get(conflictId: string): ConflictHistory | undefined {
    const known = this.#conflicts.get(conflictId);
    return known && historyOf(known.record, [...known.resolutions], [...known.quarantine]);
  }

  inbox(openOnly: boolean, _?: InboxWriters, only: InboxSelection = {}): readonly InboxNote[] {
    const notes = this.#notes.filter(({ itemId }) => isSelected(itemId, only));
    const closed = new Set<string>();
    for (const { act, itemId } of notes) if (openOnly && ENDS.has(act)) closed.add(itemId);
    return notes.filter(({ itemId }) => !closed.has(itemId)).slice(0, only.limit);
  }

  held(limit: number): readonly Omit<Held, "data">[] {
    return [...this.#held.values()]
      .sort(newerFirst)
      .slice(0, limit)
      .map(({ conflictId, atMs, bytes }) => ({ conflictId, atMs, bytes }));
  }

  heldOf(conflictId: string): Held | undefined {
    return this.#held.get(conflictId);
  }

  drop(conflictIds: readonly string[]): void {
    for (const conflictId of conflictIds) this.#held.delete(conflictId);
  }

  heldSums(): HeldSums {
    let bytes = 0;
    for (const held of this.#held.values()) bytes += held.bytes;
    return { count: this.#held.size, bytes };
  }

  surplus(maxCount: number, maxBytes: number): readonly string[] {
    const mayGo = [...this.#held.values()].filter(
      ({ conflictId }) => this.#conflicts.get(conflictId)?.resolutions.at(-1)?.state === "resolved",
    );
    mayGo.sort((a, b) => newerFirst(b, a));
    return surplusOf(this.heldSums(), mayGo, maxCount, maxBytes);
  }

  operations(limit: number): readonly RecordedOperation[] {
    return this.#newest("operation", limit).map(({ operation }) => operation);
  }

  audits(limit: number): readonly StoredAudit[] {
    return this.#newest("audit", limit).map(({ entry }) => ({ entry }));
  }

  #newest<Kind extends EntryKind>(kind: Kind, limit: number): Extract<LogEntry, { kind: Kind }>[] {
    const found: Extract<LogEntry, { kind: Kind }>[] = [];
    for (let i = this.#entries.length - 1; i >= 0 && found.length < limit; i--) {
      const entry = readValue(this.#entries[i].text) as Extract<LogEntry, { kind: Kind }>;
      if (entry.kind === kind) found.push(entry);
    }
    return found;
  }

  count(kind: EntryKind): number {
    return this.#counts.get(kind) ?? 0;
  }

  /** Whether the log extends this earlier head, as far as the retained entries show. */
  hasGrownFrom({ count, hash }: ChainHead): boolean {
    if (count <= this.#from.count) return count < this.#from.count || hash === this.#from.hash;
    return this.#entries[count - this.#from.count - 1]?.hash === hash;
  }

  verify({ signers, head }: LogExpectation = {}): Verification {
    const startMs = systemClock.nowMs();
    const check = new ChainCheck(this.#head, this.#from);
    for (const { count, text, hash } of this.#entries) if (!check.add(count, text, hash)) break;
    const unmet = (signers ?? head) === undefined ? undefined : UNSIGNED;
    const fault = check.end() ?? this.#heldFault() ?? unmet;
    const elapsedMs = systemClock.nowMs() - startMs;
    const found = { entries: check.head.count, head: check.head, elapsedMs };
    return fault === undefined ? { ok: true, ...found } : { ok: false, fault, ...found };
  }

  #heldFault(): string | undefined {
    for (const { conflictId, data } of this.#held.values()) {
      if (this.#conflicts.get(conflictId)?.record.dataHash !== dataHash(data))
        return `quarantined data of ${conflictId}: not what was recorded`;
    }
    return undefined;
  }

  close(): void {}
}

function isSelected(id: string, { itemId, idPrefixes }: InboxSelection): boolean {
  if (itemId !== undefined) return id === itemId;
  return idPrefixes?.some((prefix) => id === prefix || id.startsWith(`${prefix}-`)) ?? true;
}

/** Breaks ties by id, as the other logs do. */
function newerFirst(a: Held, b: Held): number {
  return b.atMs - a.atMs || (a.conflictId < b.conflictId ? 1 : -1);
}

function standing({ record, resolutions }: Known): Conflict {
  const resolution = resolutions[resolutions.length - 1];
  return { record, state: resolution?.state ?? "open", ...(resolution && { resolution }) };
}
