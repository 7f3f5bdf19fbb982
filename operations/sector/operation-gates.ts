import type { ThreadContext } from "../../actors/thread/context.ts";
import { GateState, type OperationTimes } from "../../actors/thread/wave-gate.ts";
import { wallOffsetMs } from "../../base/platform/clock.ts";
import { OperationFlag } from "../../mailbox/operation-frame.ts";
import type { SectorOperation } from "./sector-operation.ts";

/** A smaller step of the wall clock may be noticed by only one thread, ms. */
const MIN_STEP_MS = 10;
/** T as a part computes it from the time of its acts may differ by this much, ms. */
const ROUNDING_MS = 0.001;

/** Tracks the gates of a thread's operation parts: when they open, and whether an operation was aborted or moved. */
export class OperationGates {
  readonly #thread: ThreadContext;
  /** Parts whose gate has not opened yet. One may have ended already, and its slot been reused. */
  #waiting: SectorOperation[] = [];
  /** The count of aborts and moves as of the last check. */
  #changes = 0;

  constructor(thread: ThreadContext) {
    this.#thread = thread;
  }

  /** Confirms that the sector has its part; true if the part must wait for other sectors. */
  confirm(part: SectorOperation): boolean {
    if (part.gate < 0 || !part.has(OperationFlag.WAVE)) return false;
    const { view, nowMs } = this.#thread;
    if (view.gates.confirm(part.gate, part.operation, part.sector, nowMs)) view.lanes.wakeAll();
    if (view.gates.of(part) !== GateState.WAITING) return false;
    this.#waiting.push(part);
    return true;
  }

  /** False if the operation was aborted or its gate never opened: no more of its messages go to agents. */
  isOpen(part: SectorOperation): boolean {
    return this.#thread.view.gates.of(part) === GateState.OPEN;
  }

  /** True if a gate has opened or failed, or an operation was aborted or moved, since the last check. */
  get hasUpdates(): boolean {
    const { gates } = this.#thread.view;
    if (gates.changes !== this.#changes) return true;
    for (const part of this.#waiting) if (gates.of(part) !== GateState.WAITING) return true;
    return false;
  }

  /** Removes and returns the parts whose gate is no longer waiting. */
  passed(): readonly SectorOperation[] {
    const { gates } = this.#thread.view;
    const passed = this.#waiting.filter((part) => gates.of(part) !== GateState.WAITING);
    this.#waiting = this.#waiting.filter((part) => !passed.includes(part));
    return passed;
  }

  /** Those of `parts` whose T has not come or that are withdrawn; empty if nothing was aborted or moved since the last check. */
  changeable(parts: Iterable<SectorOperation>): readonly SectorOperation[] {
    const { changes } = this.#thread.view.gates;
    if (changes === this.#changes) return [];
    this.#changes = changes;
    return [...parts].filter((part) => !part.arrived || this.isWithdrawn(part));
  }

  isCancelled(part: SectorOperation): boolean {
    return this.#thread.view.gates.of(part) === GateState.CANCELLED;
  }

  /** Whether the operation is cancelled, and main awaits the part's final report. */
  isWithdrawn(part: SectorOperation): boolean {
    return this.#thread.view.gates.of(part) === GateState.WITHDRAWN;
  }

  /** The part's new times, if its T has moved. Call it when the part begins, and after each change. */
  movedTimes(part: SectorOperation): OperationTimes | undefined {
    const { view, ports } = this.#thread;
    const times = view.gates.timesOf(part.gate, part.operation);
    if (times === undefined) return undefined;
    const hasMoved =
      Math.abs(times.arrivalMs - part.effectsMs) > ROUNDING_MS ||
      times.deadlineMs !== part.deadlineMs;
    if (hasMoved || part.wallOffsetMs === undefined) part.wallOffsetMs = wallOffsetMs(ports.clock);
    return hasMoved ? times : undefined;
  }

  /** True once for each step back of the wall clock that the part's T has yet to follow. After a step forward, T has passed anyway. */
  takeStepBack(part: SectorOperation): boolean {
    const offsetMs = wallOffsetMs(this.#thread.ports.clock);
    if (part.wallOffsetMs === undefined || part.wallOffsetMs - offsetMs <= MIN_STEP_MS)
      return false;
    part.wallOffsetMs = offsetMs;
    return true;
  }
}
