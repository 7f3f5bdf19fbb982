import { coordinatorOfName } from "../../../actors/thread/addresses.ts";
import { sectorOfName } from "../../../actors/thread/names.ts";
import type { TimerTarget } from "../../../actors/thread/timer-wheel.ts";
import { kindOfName } from "../../../base/api/named/name.ts";
import { wallNowMs, wallOffsetMs } from "../../../base/platform/clock.ts";
import type { Activation } from "../activation.ts";
import type { DueAgent } from "../stores/store.ts";
import { type NamedThread, scheduleClock } from "../thread.ts";
import type { WorkerParts } from "../worker-parts.ts";
import { DueScan } from "./due-scan.ts";
import { hasOutdatedDelays, OFFSET_TOLERANCE_MS } from "./schedule-table.ts";

type Parts = Pick<WorkerParts, "thread" | "catalog" | "store" | "directory" | "callMain">;

/**
 * An active agent gets a timer only once its call is due within this time, ms. The unloader's periodic sweep sets that
 * timer.
 */
export const HORIZON_MS = 4000;
/** An unloaded agent is loaded this long before its call is due, ms. */
const PRELOAD_MS = 3000;
/** A wake message can be lost, for example to an isolation, so it is repeated after this time, ms. */
const REPEAT_MS = 30_000;
/** No more agents are woken while more than this many calls wait for a free registry row. */
const MAX_WAITING = 1024;

/**
 * Wakes agents whose scheduled calls are due: active agents by a timer, unloaded agents by the store's index of due
 * times. A wake is only a hint. The agent's record says what is due, so a repeated wake runs nothing twice.
 *
 * Records and the index store dates. After the wall clock is set, the dates of delayed calls are wrong until a wake
 * corrects them. An active agent is woken for that at once, and an unloaded agent no later than the end of its delay.
 */
export class Wakeups implements TimerTarget {
  /** When this thread last took over agents, ms since the epoch. A call that was due by then may have run elsewhere. */
  takenOverMs = 0;
  readonly #parts: Parts;
  readonly #thread: NamedThread;
  readonly #scan: DueScan;
  /**
   * Used after the wall clock was set back: scans the index by the earlier clock, by which the stored delays really
   * end.
   */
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

  /** Reads the store's index from its beginning. Called when the thread starts, and when it takes over a sector. */
  rescan(): void {
    this.takenOverMs = wallNowMs(this.#thread.ports.clock);
    this.checkClock();
    this.#scan.restart();
    this.#preloadScan.restart();
  }

  /** Stops waking agents, so that a stopping mesh gets no new work. */
  stop(): void {
    this.#isStopped = true;
    this.#scan.stop();
    this.#delayScan.stop();
    this.#preloadScan.stop();
  }

  /**
   * Resets all timers if the wall clock has been set forward or back. No event announces that, so call this
   * periodically.
   */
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

  /** Like {@link arm}, but keeps an existing timer. The periodic sweep calls this for every active agent. */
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

  /** Cancels the timer of an agent that was unloaded. From now on the scan of the store's index wakes the agent. */
  onUnloaded({ timer, dueMs, kind }: Activation): void {
    if (timer !== 0) this.#thread.wheel.cancel(timer);
    if (kind === undefined || !Number.isFinite(dueMs)) return;
    this.#scan.noteEntry(dueMs);
    // Do not preload an agent that is due very soon: one that was unloaded to free its row would be loaded again at
    // once.
    if (dueMs > wallNowMs(this.#thread.ports.clock) + PRELOAD_MS)
      this.#preloadScan.noteEntry(dueMs);
  }

  /**
   * Wakes the agent of a due index entry. If this node lacks the agent's kind, the call stays in the store for a node
   * that has it.
   */
  #onDue({ name }: DueAgent): void {
    const { thread, catalog, directory, callMain } = this.#parts;
    const feature = kindOfName(name);
    if (catalog.find(feature) !== undefined) {
      // Skip a loaded agent: it has its own timer, and its entry in the index may be out of date.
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
    // The scheduled call is still running. It stays due until it commits, and that commit sets the timer again.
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
