import { hashRange } from "../../../actors/thread/names.ts";
import type { TimerId, TimerTarget } from "../../../actors/thread/timer-wheel.ts";
import { thrownMessage } from "../../../base/api/actor/error-details.ts";
import { sectorsOfWorker } from "../../../base/coordination/topology/placement.ts";
import type { DueAgent, StoreAccess } from "../stores/store.ts";
import { type NamedThread, pause, retryDelayMs, thawed } from "../thread.ts";

/** Entries of the store's index per request, and so the most agents that are woken at once. */
const PAGE = 256;

/** The dependencies of {@link DueScan}. */
export interface DueScanParts {
  readonly thread: NamedThread;
  readonly store: StoreAccess;
  /**
   * Time after which the scan restarts from the beginning, ms, in case a wake message was lost. Infinity means never.
   */
  readonly repeatMs: number;
  /** Added to the monotonic clock to get the date with which the index is compared, ms. */
  offsetMs(): number;
  /** Whether too many agents are waiting to be loaded. While this is true, no further page is read. */
  isCrowded(): boolean;
  onDue(entry: DueAgent): void;
}

/** Walks the store's index of scheduled calls, and reports each of this thread's agents when its entry is due. */
export class DueScan implements TimerTarget {
  readonly #parts: DueScanParts;
  readonly #thread: NamedThread;
  /** The last index entry that the current pass has reported. The pass began at `#passMs`. */
  #cursor: DueAgent | undefined;
  #passMs = 0;
  /** The earliest date that was added to the index since the last request to the store, ms. */
  #addedDueMs = Number.POSITIVE_INFINITY;
  #timer: TimerId = 0;
  #timerMs = Number.POSITIVE_INFINITY;
  #isScanning = false;
  #isStopped = false;

  constructor(parts: DueScanParts) {
    this.#parts = parts;
    this.#thread = parts.thread;
  }

  /** Reads the index again from its start. */
  restart(): void {
    this.noteEntry(Number.NEGATIVE_INFINITY);
  }

  /** Ends the scan permanently. */
  stop(): void {
    this.#isStopped = true;
  }

  /** Tells the scan of a new entry with this date, ms since the epoch. */
  noteEntry(dueMs: number): void {
    this.#addedDueMs = Math.min(this.#addedDueMs, dueMs);
    if (!this.#isScanning) this.#scanAt(dueMs - this.#parts.offsetMs());
  }

  onTimer(): void {
    this.#timer = 0;
    this.#timerMs = Number.POSITIVE_INFINITY;
    if (!this.#isStopped) void this.#scan();
  }

  #scanAt(atMs: number): void {
    if (atMs >= this.#timerMs) return;
    const { wheel } = this.#thread;
    if (this.#timer !== 0) wheel.cancel(this.#timer);
    this.#timerMs = atMs;
    this.#timer = wheel.schedule(Math.max(0, atMs), this, 0);
    this.#thread.context.nudge();
  }

  async #scan(): Promise<void> {
    this.#isScanning = true;
    let nextMs: number | undefined;
    for (let failures = 0; nextMs === undefined && !this.#isStopped;) {
      try {
        nextMs = await this.#readPage();
        failures = 0;
        if (nextMs === undefined)
          do await pause(this.#thread, 1);
          while (this.#parts.isCrowded());
      } catch (error) {
        if (failures === 0)
          this.#thread.ports.log.error(
            { error: thrownMessage(error, 500) },
            "scheduled calls could not be read from the store",
          );
        await pause(this.#thread, retryDelayMs(failures++));
      }
    }
    const dueMs = Math.min(nextMs ?? Number.POSITIVE_INFINITY, this.#addedDueMs);
    // If the pass has reported no agent, no wake message can have been lost, so the pass need not be repeated.
    const repeatAtMs =
      this.#cursor === undefined ? Number.POSITIVE_INFINITY : this.#passMs + this.#parts.repeatMs;
    this.#isScanning = false;
    this.#scanAt(Math.min(dueMs - this.#parts.offsetMs(), repeatAtMs));
  }

  /**
   * Reports the due agents of the next page. Returns the due time of the next entry, ms since the epoch (Infinity if
   * there is none), or undefined if the next page must be read now.
   */
  async #readPage(): Promise<number | undefined> {
    const { plan, view, ports } = this.#thread;
    const { store, repeatMs, offsetMs, onDue } = this.#parts;
    const isBehindCursor = this.#addedDueMs <= (this.#cursor?.dueMs ?? Number.POSITIVE_INFINITY);
    if (isBehindCursor || ports.clock.nowMs() >= this.#passMs + repeatMs) {
      this.#cursor = undefined;
      this.#passMs = ports.clock.nowMs();
    }
    this.#addedDueMs = Number.POSITIVE_INFINITY;
    const { from, to } = sectorsOfWorker(view.topology.sectors, plan.threads - 1, view.thread);
    const [fromHash, toHash] = hashRange(from, view.topology.sectors, to - from);
    const page = await store.due({ fromHash, toHash, after: this.#cursor, limit: PAGE });
    await thawed(this.#thread);
    const dateMs = offsetMs() + ports.clock.nowMs();
    for (const entry of page) {
      if (entry.dueMs > dateMs) return entry.dueMs;
      this.#cursor = entry;
      onDue(entry);
    }
    return page.length < PAGE ? Number.POSITIVE_INFINITY : undefined;
  }
}
