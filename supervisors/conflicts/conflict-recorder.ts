import { MeshError } from "../../base/api/actor/errors.ts";
import type { Append, ConflictLog, HeldSums } from "../../base/api/services/conflict-log.ts";
import { whyUnwritable, writeValue } from "../../base/coordination/conflicts/written-value.ts";
import { backOffMs } from "../../base/platform/back-off.ts";
import { pauseOn } from "../../base/platform/promises.ts";
import type { Scheduler } from "../../base/platform/scheduler.ts";
import { recordableEntry } from "./recordable.ts";

/** Maximum entries waiting to be written. */
const MAX_WAITING = 20_000;
/** Maximum characters of their text while the log cannot be written. A log that works soon takes a burst. */
const MAX_WAITING_TEXT = 64 * 1024 * 1024;
/** Maximum bytes of quarantined data waiting with them. */
const MAX_WAITING_BYTES = 64 * 1024 * 1024;
/** Maximum entries per group commit. */
const A_COMMIT = 1000;
/** First and maximum retry delay while the log cannot be written, ms. Doubles each time. */
const BACK_OFF = { firstMs: 100, mostMs: 10_000 };

/** Notifications from a {@link ConflictRecorder}. */
export interface RecorderListener {
  /** The log cannot be written. Called once per outage; new entries are buffered meanwhile. */
  onTrouble(error: Error): void;
  /** The log is writable again. `lost` conflicts were dropped, and only their count is recorded. */
  onRecovery(lost: number): void;
  /** One entry can never be written. The others are unaffected. */
  onRefusal(error: Error): void;
}

interface Waiting {
  readonly append: Append;
  /** Size of its quarantined data. */
  readonly bytes: number;
  /** Length of the entry's text. */
  readonly length: number;
  readonly done: (error?: Error) => void;
}

interface Group {
  readonly members: readonly Waiting[];
  readonly appends: readonly Append[];
  readonly lost: number;
}

/**
 * Writes entries by group commit. The next group gathers while one is being written, so entries share the cost of a
 * sync, and callers need not wait.
 *
 * While the log cannot be written, entries are buffered and retried. Beyond the buffer limits, data is dropped first
 * and then whole entries, whose count is recorded in one gap entry. An entry that the log rejects for its content is
 * not retried: it is found by bisecting its group, reported, and counted in the gap.
 */
export class ConflictRecorder {
  readonly #log: ConflictLog;
  readonly #nowMs: () => number;
  readonly #later: Scheduler;
  readonly #listener: RecorderListener;
  #waiting: Waiting[] = [];
  #bytes = 0;
  #textLength = 0;
  /** The last known number of entries in the log. */
  #length = -1;
  /** The group whose write failed or has an unknown outcome. It is retried unchanged. */
  #failedGroup: Group | undefined;
  #flushing: Promise<void> | undefined;
  /** Cancels the scheduled retry. */
  #retry: (() => void) | undefined;
  #failures = 0;
  #lost = 0;
  #lostReason = "";
  /** Size limit of the next group. Below {@link A_COMMIT} while bisecting for a rejected entry. */
  #atMost = A_COMMIT;
  #recorded = 0;
  #closed = false;

  /** `later` schedules the retries. */
  constructor(log: ConflictLog, nowMs: () => number, later: Scheduler, listener: RecorderListener) {
    this.#log = log;
    this.#nowMs = nowMs;
    this.#later = later;
    this.#listener = listener;
  }

  /** Starts writing, now that the log is open with `length` entries. */
  begin(length: number): void {
    this.#length = length;
    this.#resumePending();
  }

  /** Entries recorded (in memory without a data directory), waiting, and dropped while the log was failing. */
  get counts(): { readonly recorded: number; readonly waiting: number; readonly lost: number } {
    return { recorded: this.#recorded, waiting: this.#waiting.length, lost: this.#lost };
  }

  /** Quarantined data that waits to be written. */
  get waitingData(): HeldSums {
    const count = this.#waiting.filter(({ append }) => append.data !== undefined).length;
    return { count, bytes: this.#bytes };
  }

  /** Whether quarantined data of an agent that `isWanted` accepts waits to be written. */
  isWaitingWith(isWanted: (agent: string) => boolean): boolean {
    return this.#waiting.some(
      ({ append: { entry, data } }) =>
        data !== undefined && entry.kind === "conflict" && isWanted(entry.record.agent),
    );
  }

  /**
   * Queues an entry. `done` is called when it is recorded, or with an error: MESH_CONFLICTS_FULL if the buffer is full,
   * MESH_UNRECORDABLE if its content is rejected, or MESH_STOPPED if the mesh stops first.
   */
  add(given: Append, done: (error?: Error) => void = () => {}): void {
    const append = { ...given, entry: recordableEntry(given.entry) };
    const bytes = append.data === undefined ? 0 : Buffer.byteLength(append.data);
    if (this.#closed) {
      done(new MeshError("MESH_STOPPED", "the mesh has stopped: nothing more is recorded"));
      return;
    }
    const why = whyUnwritable(append.entry);
    if (why !== undefined) {
      this.#refuse({ append, done }, why);
      return;
    }
    const { length } = writeValue(append.entry);
    const isTooLong = this.#failures > 0 && this.#textLength + length > MAX_WAITING_TEXT;
    if (this.#waiting.length >= MAX_WAITING || isTooLong) {
      this.#lost += append.entry.kind === "conflict" ? 1 : 0;
      const message = `the log cannot be written, and ${this.#waiting.length} entries are already queued`;
      done(new MeshError("MESH_CONFLICTS_FULL", message));
      return;
    }
    const fits = this.#bytes + bytes <= MAX_WAITING_BYTES;
    if (fits) this.#bytes += bytes;
    this.#textLength += length;
    const kept = fits ? { append, bytes } : { append: withoutData(append), bytes: 0 };
    this.#waiting.push({ ...kept, length, done });
    this.#resumePending();
  }

  /** Queues an entry, and resolves when it is recorded. */
  record(append: Append): Promise<void> {
    return new Promise((resolve, reject) => {
      this.add(append, (error) => (error === undefined ? resolve() : reject(error)));
    });
  }

  /** Resolves when no entries are waiting, or after `withinMs`. */
  async settle(withinMs: number): Promise<void> {
    const endMs = this.#nowMs() + withinMs;
    while (this.#waiting.length > 0 && this.#nowMs() < endMs) {
      await (this.#flushing ?? new Promise((resolve) => setTimeout(resolve, 10)));
    }
  }

  /** Flushes for up to `withinMs`, then accepts no more entries. Resolves to the number left unwritten. */
  async close(withinMs: number): Promise<number> {
    await this.settle(withinMs);
    this.#closed = true;
    this.#retry?.();
    const { waiting } = this.counts;
    for (const { done } of this.#waiting)
      done(new MeshError("MESH_STOPPED", "the mesh stopped before it was recorded"));
    this.#waiting = [];
    return waiting;
  }

  #resumePending(): void {
    const isFree = this.#flushing === undefined && this.#retry === undefined && !this.#closed;
    if (!isFree || this.#length < 0 || this.#waiting.length + this.#lost === 0) return;
    // Defer the flush, so that entries added in the same tick join this group.
    this.#flushing = pauseOn(this.#later, 0)
      .then(() => this.#flush())
      .finally(() => {
        this.#flushing = undefined;
        this.#resumePending();
      });
  }

  async #flush(): Promise<void> {
    const group = this.#failedGroup ?? this.#group();
    const { members, lost } = group;
    if (group.appends.length === 0) return;
    try {
      const again = this.#failedGroup === undefined ? undefined : this.#length;
      const { count } = await this.#log.append(group.appends, again);
      this.#length = count;
    } catch (error) {
      if ((error as MeshError).code === "MESH_UNRECORDABLE" && members.length > 0) {
        this.#lookFor(members, error as Error);
        return;
      }
      this.#failedGroup = group;
      this.#failed(error as Error);
      return;
    }
    this.#failedGroup = undefined;
    this.#dequeue(members.length);
    this.#lost -= lost;
    this.#recorded += members.length;
    if (this.#failures > 0) {
      this.#failures = 0;
      this.#listener.onRecovery(lost);
    }
    for (const { done } of members) done();
  }

  #dequeue(count: number): void {
    for (const { bytes, length } of this.#waiting.splice(0, count)) {
      this.#bytes -= bytes;
      this.#textLength -= length;
    }
  }

  /** The next group, preceded by a gap entry if any were lost. */
  #group(): Group {
    const members = this.#waiting.slice(0, this.#atMost);
    const appends = members.map(({ append }) => append);
    const lost = this.#lost;
    if (lost > 0) {
      const atMs = this.#nowMs();
      appends.unshift({ entry: { kind: "gap", atMs, lost, reason: this.#lostReason } });
    }
    return { members, appends, lost };
  }

  /** The log rejected a group because of one member's content. Bisects to find that member. */
  #lookFor(members: readonly Waiting[], error: Error): void {
    this.#failedGroup = undefined;
    this.#atMost = Math.ceil(members.length / 2);
    if (members.length > 1) return;
    this.#atMost = A_COMMIT;
    this.#dequeue(1);
    this.#refuse(members[0], error.message);
  }

  #refuse({ append: { entry }, done }: Pick<Waiting, "append" | "done">, why: string): void {
    const error = new MeshError(
      "MESH_UNRECORDABLE",
      `an entry (${entry.kind}) was left out: ${why}`,
    );
    if (entry.kind === "conflict") {
      this.#lost++;
      this.#lostReason = why;
    }
    this.#listener.onRefusal(error);
    done(error);
    this.#resumePending();
  }

  #failed(error: Error): void {
    this.#lostReason = error.message;
    if (this.#failures === 0) this.#listener.onTrouble(error);
    this.#retry = this.#later(backOffMs(BACK_OFF, ++this.#failures), () => {
      this.#retry = undefined;
      this.#resumePending();
    });
  }
}

function withoutData(append: Append): Append {
  const { entry } = append;
  if (entry.kind !== "conflict") return append;
  const missing =
    "its data was dropped because the queue was full while the log could not be written";
  return { entry: { ...entry, record: { ...entry.record, missing } } };
}
