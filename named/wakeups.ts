import { thrownMessage } from "../api/actor/error-details.ts";
import { sectorsOfShard } from "../coordination/placement.ts";
import { coordinatorOf } from "../coordination/topology.ts";
import { hashOf, hashRange, kindOfName, sectorOfHash } from "../thread/names.ts";
import type { TimerId, TimerTarget } from "../thread/timer-wheel.ts";
import type { Activation } from "./activation.ts";
import type { Catalog } from "./catalog.ts";
import type { Directory } from "./directory.ts";
import type { DueAgent, StoreAccess } from "./store.ts";
import { type NamedThread, pause, retryDelayMs, thawed } from "./thread.ts";

/** An active agent gets a timer only this long before its call is due, ms. The unloader's sweep sets it. */
export const HORIZON_MS = 4000;
/** A wake can be lost, to an open breaker for one. It is repeated after this time, ms. */
const REPEAT_MS = 30_000;
/** Entries of the store's index per request, and so the most agents that are woken at once. */
const PAGE = 256;
/** With more calls than this waiting for rows, no more agents are woken. */
const MAX_WAITING = 1024;
/** The timer's datum for a scan of the store; any other is a row. */
const SCAN = -1;

/** The dependencies of {@link Wakeups}. */
export interface WakeupParts {
  readonly thread: NamedThread;
  readonly store: StoreAccess;
  readonly catalog: Catalog;
  readonly directory: Directory;
}

/**
 * Wakes agents whose scheduled calls are due: active ones by a timer, unloaded ones by the store's index. A wake is
 * only a hint. The agent's record says what is due, so a repeated wake runs nothing twice.
 */
export class Wakeups implements TimerTarget {
  readonly #parts: WakeupParts;
  readonly #thread: NamedThread;
  /** The index has been handled up to this entry, in a pass that began at `#passMs`. */
  #cursor: DueAgent | undefined;
  #passMs = 0;
  /** The earliest due time of the agents that were unloaded since the last request to the store, ms. */
  #unloadedDueMs = Number.POSITIVE_INFINITY;
  #scanTimer: TimerId = 0;
  #scanMs = Number.POSITIVE_INFINITY;
  #isScanning = false;
  #isStopped = false;

  constructor(parts: WakeupParts) {
    this.#parts = parts;
    this.#thread = parts.thread;
  }

  /** Reads the store's index from its start: at the thread's start, and when a sector has arrived. */
  rescan(): void {
    this.#noteDue(0);
  }

  /** Wakes no more agents, so that a stopping mesh comes to rest. */
  stop(): void {
    this.#isStopped = true;
  }

  /** Sets an active agent's timer from its `dueMs`. */
  arm(activation: Activation): void {
    const { wheel, nowMs } = this.#thread.context;
    if (activation.timer !== 0) wheel.cancel(activation.timer);
    const { dueMs, wokenMs, row } = activation;
    const atMs = wokenMs === 0 ? dueMs : Math.max(dueMs, wokenMs + REPEAT_MS);
    activation.timer = atMs < nowMs + HORIZON_MS ? wheel.schedule(atMs, this, row) : 0;
  }

  /** The store's index now stands in for the agent's timer. */
  onUnloaded({ timer, dueMs, kind }: Activation): void {
    if (timer !== 0) this.#thread.wheel.cancel(timer);
    if (kind !== undefined && Number.isFinite(dueMs)) this.#noteDue(dueMs);
  }

  onTimer(row: number, nowMs: number): void {
    if (this.#isStopped) return;
    if (row === SCAN) {
      this.#scanTimer = 0;
      this.#scanMs = Number.POSITIVE_INFINITY;
      void this.#scan();
      return;
    }
    const activation = this.#parts.directory.at(row);
    if (activation?.kind === undefined) return;
    activation.timer = 0;
    if (activation.dueMs > nowMs) {
      this.arm(activation);
      return;
    }
    activation.wokenMs = nowMs;
    this.#wake(activation.name);
  }

  #noteDue(dueMs: number): void {
    this.#unloadedDueMs = Math.min(this.#unloadedDueMs, dueMs);
    if (!this.#isScanning) this.#scanAt(dueMs);
  }

  #scanAt(atMs: number): void {
    if (atMs >= this.#scanMs) return;
    const { wheel } = this.#thread;
    if (this.#scanTimer !== 0) wheel.cancel(this.#scanTimer);
    this.#scanMs = atMs;
    this.#scanTimer = wheel.schedule(atMs, this, SCAN);
    this.#thread.context.nudge();
  }

  async #scan(): Promise<void> {
    this.#isScanning = true;
    let nextMs: number | undefined;
    for (let failures = 0; nextMs === undefined && !this.#isStopped; ) {
      try {
        nextMs = await this.#wakePage();
        failures = 0;
        if (nextMs === undefined)
          do await pause(this.#thread, 1);
          while (this.#isCrowded());
      } catch (error) {
        if (failures === 0)
          this.#thread.ports.log.error(
            { error: thrownMessage(error, 500) },
            "scheduled calls could not be read from the store",
          );
        await pause(this.#thread, retryDelayMs(failures++));
      }
    }
    this.#isScanning = false;
    // Another pass finds the agents whose wake was lost. A thread that has woken none needs no timer for that.
    const repeatMs =
      this.#cursor === undefined ? Number.POSITIVE_INFINITY : this.#passMs + REPEAT_MS;
    this.#scanAt(Math.min(nextMs ?? repeatMs, repeatMs, this.#unloadedDueMs));
  }

  /** Wakes the due agents of the next page. Returns when the next one is due, ms; undefined if it may be due now. */
  async #wakePage(): Promise<number | undefined> {
    const { plan, view, ports } = this.#thread;
    const { store, directory, catalog } = this.#parts;
    const isBehindCursor = this.#unloadedDueMs <= (this.#cursor?.dueMs ?? Number.POSITIVE_INFINITY);
    if (isBehindCursor || ports.clock.nowMs() >= this.#passMs + REPEAT_MS) {
      this.#cursor = undefined;
      this.#passMs = ports.clock.nowMs();
    }
    this.#unloadedDueMs = Number.POSITIVE_INFINITY;
    const { from, to } = sectorsOfShard(view.topology.sectors, plan.threads - 1, view.thread);
    const [fromHash, toHash] = hashRange(from, view.topology.sectors, to - from);
    const page = await store.due({ fromHash, toHash, after: this.#cursor, limit: PAGE });
    await thawed(this.#thread);
    const nowMs = ports.clock.nowMs();
    for (const entry of page) {
      const { name, dueMs } = entry;
      if (dueMs > nowMs) return dueMs;
      this.#cursor = entry;
      // A loaded agent has its own timer, and its entry may be out of date.
      if (directory.find(name)?.isLoaded !== true && catalog.find(kindOfName(name)) !== undefined)
        this.#wake(name);
    }
    return page.length < PAGE ? Number.POSITIVE_INFINITY : undefined;
  }

  #isCrowded(): boolean {
    let waiting = this.#thread.outbox.waiting;
    for (const rows of this.#parts.directory.sectors) waiting += rows.waiting.size;
    return waiting > MAX_WAITING;
  }

  #wake(name: string): void {
    const { outbox, view } = this.#thread;
    const { topology, placement, thread } = view;
    const coordinator = coordinatorOf(topology, sectorOfHash(hashOf(name), topology.sectors));
    if (this.#isStopped || placement[coordinator] !== thread) return;
    outbox.tell(coordinator, coordinator, [name], undefined, undefined);
    this.#thread.context.nudge();
  }
}
