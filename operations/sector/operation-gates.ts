import { OperationFlag } from "../../mailbox/operation-frame.ts";
import type { ThreadContext } from "../../thread/context.ts";
import { GateState } from "../../thread/wave-gate.ts";
import type { SectorOperation } from "./sector-operation.ts";

/** Tracks the gates of a thread's operation parts: when they open, and whether an operation was aborted. */
export class OperationGates {
  readonly #thread: ThreadContext;
  /** Parts whose gate has not opened yet. One may have ended already, and its slot been reused. */
  #waiting: SectorOperation[] = [];
  /** The count of aborted operations as of the last check. */
  #cancellations = 0;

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

  /** True if a gate has opened or failed, or an operation was aborted, since the last check. */
  get hasUpdates(): boolean {
    const { gates } = this.#thread.view;
    if (gates.cancellations !== this.#cancellations) return true;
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

  /** Those of `parts` that were aborted before their T; empty if nothing was aborted since the last check. */
  cancelled(parts: Iterable<SectorOperation>): readonly SectorOperation[] {
    const { gates } = this.#thread.view;
    const { cancellations } = gates;
    if (cancellations === this.#cancellations) return [];
    this.#cancellations = cancellations;
    return [...parts].filter((part) => !part.arrived && gates.of(part) === GateState.CANCELLED);
  }
}
