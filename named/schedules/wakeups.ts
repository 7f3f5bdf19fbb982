import { coordinatorOfName } from "../../actors/thread/addresses.ts";
import { sectorOfName } from "../../actors/thread/names.ts";
import type { TimerTarget } from "../../actors/thread/timer-wheel.ts";
import { kindOfName } from "../../api/named/name.ts";
import { wallNowMs, wallOffsetMs } from "../../platform/clock.ts";
import type { Activation } from "../activation.ts";
import type { DueAgent } from "../stores/store.ts";
import { type NamedThread, scheduleClock } from "../thread.ts";
import type { WorkerParts } from "../worker-parts.ts";
import { DueScan } from "./due-scan.ts";
import { hasOutdatedDelays, OFFSET_TOLERANCE_MS } from "./schedule-table.ts";

type Parts = Pick<WorkerParts, "thread" | "catalog" | "store" | "directory" | "callMain">;

/** An active agent gets a timer only this long before its call is due, ms. The unloader's sweep sets it. */
export const HORIZON_MS = 4000;
/** An unloaded agent is loaded this long before its call is due, ms. */
const PRELOAD_MS = 3000;
/** A wake can be lost, to an open breaker for one. It is repeated after this time, ms. */
const REPEAT_MS = 30_000;
/** With more calls than this waiting for rows, no more agents are woken. */
const MAX_WAITING = 1024;

/**
 * Wakes agents whose scheduled calls are due: active ones by a timer, unloaded ones by the store's index. A wake is
 * only a hint. The agent's record says what is due, so a repeated wake runs nothing twice.
 *
 * Records and the index hold dates. After a step of the wall clock, the dates of delays are wrong until a wake has
 * corrected them: at once for an active agent, and for an unloaded one no later than the delay's end.
 */
export class Wakeups implements TimerTarget {
  /** When this thread last took over agents, ms since the epoch. A call that was due by then may have run elsewhere. */
  takenOverMs = 0;
  readonly #parts: Parts;
  readonly #thread: NamedThread;
  readonly #scan: DueScan;
  /** After a step back: reads the index by the clock as it was before, which is when the stored delays end. */
  readonly #delayScan: DueScan;
  /** Reads the index {@link PRELOAD_MS} ahead. A wake that comes early loads its agent, and sets its timer. */
  readonly #preloadScan: DueScan;
  /** The wall clock's offset when it was last read, and the largest so far, ms. */
  #offsetMs = 0;
  #maxOffsetMs = 0;
  #hasStepped = false;
  #isStopped = false;

  constructor(parts: Parts) {
    const { thread, store } = parts;
    this.#parts = parts;
    this.#thread = thread;
    const isCrowded = (): boolean => this.#isCrowded();
    const wake = (entry: DueAgent): void => this.#onDue(entry);
    const scanOf = (repeatMs: number, offsetMs: () => number, onDue = wake): DueScan =>
      new DueScan({ thread, store, isCrowded, onDue, repeatMs, offsetMs });
    this.#scan = scanOf(REPEAT_MS, () => wallOffsetMs(thread.ports.clock));
    this.#delayScan = scanOf(Number.POSITIVE_INFINITY, () => this.#maxOffsetMs);
    this.#preloadScan = scanOf(
      Number.POSITIVE_INFINITY,
      () => wallOffsetMs(thread.ports.clock) + PRELOAD_MS,
      (entry) => this.#preload(entry),
    );
  }

  /** Reads the store's index from its start: at the thread's start, and when a sector has arrived. */
  rescan(): void {
    this.takenOverMs = wallNowMs(this.#thread.ports.clock);
    this.checkClock();
    this.#scan.restart();
    this.#preloadScan.restart();
  }

  /** Wakes no more agents, so that a stopping mesh comes to rest. */
  stop(): void {
    this.#isStopped = true;
    this.#scan.stop();
    this.#delayScan.stop();
    this.#preloadScan.stop();
  }

  /** Sets all timers again if the wall clock has stepped. Nothing announces a step, so call it periodically. */
  checkClock(): void {
    const offsetMs = wallOffsetMs(this.#thread.ports.clock);
    if (offsetMs === this.#offsetMs) return;
    const isBack = offsetMs < this.#offsetMs;
    this.#offsetMs = offsetMs;
    this.#maxOffsetMs = Math.max(this.#maxOffsetMs, offsetMs);
    this.#hasStepped = true;
    for (const activation of this.#parts.directory.activations) this.#setTimer(activation);
    this.#scan.restart();
    this.#preloadScan.restart();
    if (isBack && this.#maxOffsetMs - offsetMs > OFFSET_TOLERANCE_MS) this.#delayScan.restart();
  }

  /** Sets an active agent's timer from its `dueMs`. */
  arm(activation: Activation): void {
    if (Number.isFinite(activation.dueMs)) this.checkClock();
    this.#setTimer(activation);
  }

  /** Like {@link arm}, for the periodic visit of every agent. */
  armIfUnset(activation: Activation): void {
    if (activation.timer === 0 && Number.isFinite(activation.dueMs)) this.#setTimer(activation);
  }

  #setTimer(activation: Activation): void {
    const { wheel, nowMs } = this.#thread.context;
    if (activation.timer !== 0) wheel.cancel(activation.timer);
    const { wokenMs, row } = activation;
    const atMs = Math.max(this.#wakeMs(activation), wokenMs === 0 ? 0 : wokenMs + REPEAT_MS);
    activation.timer = atMs < nowMs + HORIZON_MS ? wheel.schedule(atMs, this, row) : 0;
  }

  /** When the agent needs a turn, ms of the monotonic clock. */
  #wakeMs(activation: Activation): number {
    const { dueMs, record } = activation;
    const mayBeOutdated = this.#hasStepped && record !== undefined && Number.isFinite(dueMs);
    const clock = mayBeOutdated && scheduleClock(this.#thread, this.#offsetMs);
    return clock && hasOutdatedDelays(activation.schedule, clock) ? 0 : dueMs - this.#offsetMs;
  }

  /** The store's index now stands in for the agent's timer. */
  onUnloaded({ timer, dueMs, kind }: Activation): void {
    if (timer !== 0) this.#thread.wheel.cancel(timer);
    if (kind === undefined || !Number.isFinite(dueMs)) return;
    this.#scan.noteEntry(dueMs);
    // Otherwise an agent that has to give up its row would be loaded again at once.
    if (dueMs > wallNowMs(this.#thread.ports.clock) + PRELOAD_MS)
      this.#preloadScan.noteEntry(dueMs);
  }

  /** The call of an agent whose kind this node lacks stays in the store, for a node that has it. */
  #onDue({ name }: DueAgent): void {
    const { thread, catalog, directory, callMain } = this.#parts;
    const feature = kindOfName(name);
    if (catalog.find(feature) !== undefined) {
      // A loaded agent has its own timer, and its entry may be out of date.
      if (directory.find(name)?.isLoaded !== true) this.#wake(name);
    } else if (thread.plan.hasNodes) {
      const sector = sectorOfName(name, thread.view.topology.sectors);
      callMain({ type: "missing feature", sector, feature }).catch(() => {});
    }
  }

  #preload({ name, dueMs }: DueAgent): void {
    const { catalog, directory } = this.#parts;
    const aheadMs = dueMs - wallNowMs(this.#thread.ports.clock);
    const idleMs = catalog.find(kindOfName(name))?.idleMs ?? 0;
    if (aheadMs > 0 && aheadMs < idleMs && directory.find(name) === undefined) this.#wake(name);
  }

  onTimer(row: number, nowMs: number): void {
    const activation = this.#parts.directory.at(row);
    if (this.#isStopped || activation?.kind === undefined) return;
    this.checkClock();
    if (this.#wakeMs(activation) > nowMs) {
      this.#setTimer(activation);
      return;
    }
    this.#thread.wheel.cancel(activation.timer);
    activation.timer = 0;
    // The call stays due until it commits, which sets the timer again.
    if (activation.scheduledRun?.isOver === false) return;
    activation.wokenMs = nowMs;
    this.#wake(activation.name);
  }

  #isCrowded(): boolean {
    let waiting = 0;
    for (const rows of this.#parts.directory.sectors) waiting += rows.waiting.size;
    return waiting > MAX_WAITING;
  }

  #wake(name: string): void {
    const { outbox, view } = this.#thread;
    const { topology, placement, thread } = view;
    const coordinator = coordinatorOfName(topology, name);
    if (this.#isStopped || placement[coordinator] !== thread) return;
    outbox.tell(coordinator, coordinator, [name], undefined, undefined);
    this.#thread.context.nudge();
  }
}
