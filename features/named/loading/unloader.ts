import type { TimerTarget } from "../../../actors/thread/timer-wheel.ts";
import { ACTIVE, DEGRADED, STOPPED } from "../../../base/coordination/registry/agent-state.ts";
import { namedRowsOf, sectorOf } from "../../../base/coordination/topology/topology.ts";
import { shrinkHeap, startMajorCollection } from "../../../base/platform/heap.ts";
import type { Activation } from "../activation.ts";
import { ReserveLoans } from "../admission/reserve-loans.ts";
import type { SectorRows } from "../admission/sector-rows.ts";
import type { Run } from "../runs/run.ts";
import { openRunOf } from "../runs/waiting/interrupts.ts";
import { HORIZON_MS, type Wakeups } from "../schedules/wakeups.ts";
import type { NamedThread } from "../thread.ts";
import type { WorkerParts } from "../worker-parts.ts";
import type { WriteBehind } from "../write-behind.ts";
import type { Loader } from "./loader.ts";
import type { MemoryBudget } from "./memory-budget.ts";
import { ReloadAdvice } from "./reload-advice.ts";

/**
 * Sweeps in each idle period. One timer sweeps all agents, because a timer for each agent would keep the thread awake.
 */
const SWEEPS_PER_IDLE = 4;
const MIN_SWEEP_MS = 5;
/** Delay between attempts to free rows for waiting calls, ms. */
const EVICT_MS = 1;
/**
 * Share of a full sector's rows that is freed in addition to those needed, so that not every new agent costs a scan and
 * a write.
 */
const SPARE_SHARE = 1 / 32;
/** A worker saves all its agents when one is unsaved among this share of a sector that is next to leave. */
const LOOKAHEAD_SHARE = 1 / 4;
/** An unloaded agent leaves at least 1 KiB in the old generation, which V8 lets grow to four times its live size. */
const MIN_UNLOADS_FOR_COLLECTION = 10_000;
/** Delay between attempts to free memory while the budget is exceeded, ms. */
const SHED_RETRY_MS = 250;
/**
 * Delay between sweeps while every active agent has an open run, ms. Frequent sweeps would make a long sleep slow in a
 * test's virtual time.
 */
const RARE_SWEEP_MS = 3_600_000;
/**
 * A worker that had this many agents loaded at once returns its memory to the system when a hundredth of this number is
 * left. That blocks the thread, so agents that only pass through, as in an import, do not count.
 */
const LOADED_FOR_SHRINK = 5000;
const Timer = { SWEEP: 0, EVICT: 1, SHED: 2, SHED_RETRY: 3, RARE_SWEEP: 4, DISMISS: 5 } as const;

/**
 * A sector's eviction state. It is kept between evictions, so that only an occasional eviction has to scan and sort the
 * rows.
 */
interface Evictions {
  /** Agents that give up their row once they are saved. */
  readonly leaving: Set<Activation>;
  /** The rows whose agents were idle at the last scan, least recently used last. */
  readonly candidates: number[];
  /**
   * The latest `usedMs` among the candidates at that scan. A candidate with a later `usedMs` has been used since, and
   * is skipped.
   */
  lastUsedMs: number;
}

/** The dependencies of {@link Unloader}. */
export interface UnloaderParts extends Pick<WorkerParts, "thread" | "catalog" | "directory"> {
  readonly writeBehind: WriteBehind;
  readonly wakeups: Wakeups;
  readonly loader: Loader;
  readonly memory: MemoryBudget;
  /** Whether a stream, an operation or a device needs the agent to stay in its row. */
  readonly isNeeded: (activation: Activation) => boolean;
}

/**
 * Treats the registry rows as a cache of the store. Unloads idle agents, and also the least recently used agents when a
 * sector has no free row or the worker's memory budget is used up.
 */
export class Unloader implements TimerTarget {
  readonly #parts: UnloaderParts;
  readonly #thread: NamedThread;
  readonly #loans: ReserveLoans;
  readonly #sweepMs: number;
  readonly #isScheduled = Object.values(Timer).map(() => false);
  /** The open runs that already have a listener which restarts the sweeps when the run ends. */
  readonly #awaitedRuns = new WeakSet<Run>();
  /** The eviction state of each sector, indexed by sector. */
  readonly #evictions: (Evictions | undefined)[] = [];
  /** The agents that were passed to {@link dismiss} since its timer last ran. */
  readonly #dismissed = new Set<Activation>();
  #hadManyLoaded = false;
  #isSavingAhead = false;
  #unloadsSinceSave = 0;
  #unloadsSinceCollection = 0;

  constructor(parts: UnloaderParts) {
    this.#parts = parts;
    this.#thread = parts.thread;
    this.#loans = new ReserveLoans(parts.thread);
    const { loader, memory, directory } = parts;
    const advice = new ReloadAdvice(parts.thread, () =>
      memory.hasRoomForTwice(directory.activations),
    );
    loader.onReload = () => advice.noteReload();
    const idleMs = Math.min(...parts.catalog.entries.map((kind) => kind.idleMs));
    this.#sweepMs = Math.min(HORIZON_MS / 2, Math.max(MIN_SWEEP_MS, idleMs / SWEEPS_PER_IDLE));
  }

  /**
   * Schedules the next sweep for idle agents. If `isWaiting` (calls are waiting for a row), also schedules an
   * attempt to free rows and admit them.
   */
  watch(isWaiting: boolean): void {
    this.#schedule(Timer.SWEEP, this.#sweepMs);
    if (isWaiting) this.#schedule(Timer.EVICT, EVICT_MS);
  }

  /** Unloads agents soon, if they exceed the memory budget. */
  shed(): void {
    this.#schedule(Timer.SHED, 0);
  }

  /** Unloads an agent after its current turn if it is idle then, without waiting for a sweep. */
  dismiss(activation: Activation): void {
    this.#dismissed.add(activation);
    this.#schedule(Timer.DISMISS, 0);
  }

  #unloadDismissed(): void {
    for (const activation of this.#dismissed)
      if (this.#parts.directory.at(activation.row) === activation && this.#mayLeave(activation))
        this.#release(activation);
    this.#dismissed.clear();
  }

  #schedule(timer: number, delayMs: number): void {
    if (this.#isScheduled[timer]) return;
    this.#isScheduled[timer] = true;
    this.#thread.wheel.schedule(this.#thread.context.nowMs + delayMs, this, timer);
  }

  onTimer(timer: number): void {
    const { directory } = this.#parts;
    this.#isScheduled[timer] = false;
    if (timer === Timer.SWEEP || timer === Timer.RARE_SWEEP) this.#sweep();
    else if (timer === Timer.DISMISS) this.#unloadDismissed();
    else if (timer !== Timer.EVICT) this.#shedNow();
    for (const rows of directory.sectors)
      if (rows.isShort || rows.reserve.lent > 0) this.#evict(rows, rows.waiting.size);
    directory.admission.admit();
    const isWaiting = [...directory.sectors].some(({ waiting }) => waiting.size > 0);
    if (directory.size === 0 && !isWaiting) return;
    if (isWaiting || timer === Timer.EVICT || !this.#awaitRuns()) this.watch(isWaiting);
  }

  /**
   * If every active agent has an open run, pauses the sweeps until a run ends or an agent is loaded, and returns true.
   * Otherwise does nothing and returns false.
   */
  #awaitRuns(): boolean {
    const runs: Run[] = [];
    for (const activation of this.#parts.directory.activations) {
      const run = openRunOf(activation);
      if (run === undefined) return false;
      runs.push(run);
    }
    for (const run of runs.filter((each) => !this.#awaitedRuns.has(each))) {
      this.#awaitedRuns.add(run);
      run.onEnd(() => this.watch(false));
    }
    this.#schedule(Timer.RARE_SWEEP, RARE_SWEEP_MS);
    return true;
  }

  /** Unloads the agents that were only waiting to be saved. */
  onSaved(saved: readonly Activation[]): void {
    const { directory, writeBehind, memory } = this.#parts;
    for (const activation of saved) {
      this.#evictionsOf(sectorOf(this.#thread.view.topology, activation.row)).leaving.delete(
        activation,
      );
      if (!activation.isLeaving || directory.at(activation.row) !== activation) continue;
      activation.isLeaving = false;
      if (this.#isIdle(activation) && !writeBehind.isBehind(activation)) this.#unload(activation);
    }
    if (memory.backlog !== undefined) this.shed();
    directory.admission.admit();
    this.#thread.context.nudge();
  }

  #sweep(): void {
    const { directory, wakeups } = this.#parts;
    for (const activation of directory.activations) {
      if (this.#hasIdledOut(activation) && !activation.isLeaving && this.#isIdle(activation))
        this.#release(activation);
      else wakeups.armIfUnset(activation);
    }
  }

  #hasIdledOut({ kind, usedMs }: Activation): boolean {
    return this.#thread.context.nowMs - usedMs >= (kind?.idleMs ?? 0);
  }

  #shedNow(): void {
    const { directory, memory } = this.#parts;
    const surplus = memory.surplusOf(directory.activations, (activation) =>
      this.#isIdle(activation),
    );
    for (const activation of surplus) this.#release(activation);
    if (memory.isExceeded) this.#schedule(Timer.SHED_RETRY, SHED_RETRY_MS);
  }

  /**
   * Frees a row for an agent that no waiting call has asked for. If the row's present agent must be saved first, the
   * row becomes free only later.
   */
  makeRoom(rows: SectorRows): void {
    this.#evict(rows, rows.waiting.size + 1);
  }

  #evict(rows: SectorRows, needed: number): void {
    const { sector, free, reserve } = rows;
    const { directory, writeBehind } = this.#parts;
    const { from, to } = namedRowsOf(this.#thread.view.topology, sector);
    const evictions = this.#evictionsOf(sector);
    const { leaving, candidates } = evictions;
    for (const activation of leaving)
      if (!activation.isLeaving || directory.at(activation.row) !== activation)
        leaving.delete(activation);
    const needsReserve = this.#loans.areRecalled(rows);
    if (!needsReserve) this.#loans.borrow(rows, needed - leaving.size);
    let wanted = needed + (needsReserve ? reserve.lent : 0) - free.length - leaving.size;
    if (wanted <= 0) return;
    wanted += Math.floor((to - from) * SPARE_SHARE);
    for (let isFresh = false; wanted > 0;) {
      if (candidates.length === 0) {
        if (isFresh) {
          // The idle agents have to stay, as online devices do.
          if (leaving.size === 0) this.#loans.borrow(rows, needed);
          return;
        }
        this.#findCandidates(evictions, from, to);
        isFresh = true;
      }
      const activation = directory.at(candidates.pop() ?? -1);
      if (this.#mayLeave(activation) && activation.usedMs <= evictions.lastUsedMs) {
        this.#release(activation);
        wanted--;
      }
    }
    const soon = directory.at(candidates.at(-Math.ceil((to - from) * LOOKAHEAD_SHARE)) ?? -1);
    const isCandidate = soon !== undefined && soon.usedMs <= evictions.lastUsedMs;
    if (leaving.size > 0 || (isCandidate && writeBehind.isBehind(soon))) this.#saveAhead();
  }

  /**
   * Saves all agents, so that they can later leave at once. In one large, sorted batch they share the store's pages, of
   * which each would otherwise rewrite several by itself.
   */
  #saveAhead(): void {
    const { directory, writeBehind } = this.#parts;
    // The second condition spreads the cost of sorting over many unloads.
    if (this.#isSavingAhead || this.#unloadsSinceSave < directory.size * SPARE_SHARE) return;
    this.#isSavingAhead = true;
    this.#unloadsSinceSave = 0;
    const done = (): void => {
      this.#isSavingAhead = false;
    };
    // The write-behind logs a failure, and retries.
    writeBehind.flush().then(done, done);
  }

  #evictionsOf(sector: number): Evictions {
    this.#evictions[sector] ??= { leaving: new Set(), candidates: [], lastUsedMs: 0 };
    return this.#evictions[sector];
  }

  #findCandidates(evictions: Evictions, from: number, to: number): void {
    const idle: Activation[] = [];
    for (let row = to - 1; row >= from; row--) {
      const activation = this.#parts.directory.at(row);
      if (this.#mayLeave(activation)) idle.push(activation);
    }
    idle.sort((a, b) => b.usedMs - a.usedMs);
    for (const { row } of idle) evictions.candidates.push(row);
    evictions.lastUsedMs = idle[0]?.usedMs ?? 0;
  }

  #mayLeave(activation: Activation | undefined): activation is Activation {
    return activation !== undefined && !activation.isLeaving && this.#isIdle(activation);
  }

  /** Whether an agent may be unloaded now. A quarantined agent may not, because unloading would end its quarantine. */
  #isIdle(activation: Activation): boolean {
    const { row } = activation;
    const { view, mailboxes, turnRunner } = this.#thread;
    const state = view.registry.state[row];
    if (mailboxes.depth[row] > 0 || this.#parts.isNeeded(activation)) return false;
    return (
      state === STOPPED || ((state === ACTIVE || state === DEGRADED) && !turnRunner.isBusy(row))
    );
  }

  #release(activation: Activation): void {
    if (!this.#parts.writeBehind.isBehind(activation)) {
      this.#unload(activation);
      return;
    }
    activation.isLeaving = true;
    this.#evictionsOf(sectorOf(this.#thread.view.topology, activation.row)).leaving.add(activation);
    this.#parts.writeBehind.save(activation);
  }

  #unload(activation: Activation): void {
    const { directory, wakeups, loader } = this.#parts;
    this.#hadManyLoaded ||= directory.size >= LOADED_FOR_SHRINK;
    if (!this.#hasIdledOut(activation)) loader.cache(activation);
    directory.unload(activation);
    this.#unloadsSinceSave++;
    wakeups.onUnloaded(activation);
    if (++this.#unloadsSinceCollection > Math.max(MIN_UNLOADS_FOR_COLLECTION, directory.size)) {
      this.#unloadsSinceCollection = 0;
      startMajorCollection();
    }
    if (!this.#hadManyLoaded || directory.size > LOADED_FOR_SHRINK / 100) return;
    this.#hadManyLoaded = false;
    loader.clearCache();
    void shrinkHeap();
  }
}
