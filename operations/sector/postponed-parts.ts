import type { ThreadContext } from "../../actors/thread/context.ts";
import { NO_TIMER } from "../../actors/thread/timer-wheel.ts";
import { OperationFlag } from "../../mailbox/operation-frame.ts";
import type { SectorOperation } from "./sector-operation.ts";

/** The first and the longest wait before an agent that an overdue operation keeps is checked again, ms. */
const MIN_RETRY_MS = 2;
const MAX_RETRY_MS = 100;

/**
 * The parts whose agents are not all scheduled yet. A part with a distant T has only one timer until it is planned, and an agent
 * waits until it has finished the overdue operations before this one. A postponed part stays open.
 */
export class PostponedParts {
  readonly #thread: ThreadContext;
  readonly #resume: (part: SectorOperation) => void;
  /** The unclosed parts of overdue operations. Main numbers those in the order of their T. */
  readonly #overdue = new Set<SectorOperation>();

  /** `resume` is called with a part whose postponement has ended. */
  constructor(thread: ThreadContext, resume: (part: SectorOperation) => void) {
    this.#thread = thread;
    this.#resume = resume;
  }

  /** Call it when a part arrives. */
  begin(part: SectorOperation): void {
    if (part.has(OperationFlag.OVERDUE)) this.#overdue.add(part);
  }

  /** Call it when a part closes: its postponed agents are not sent to. */
  close(part: SectorOperation): void {
    this.#overdue.delete(part);
    this.lift(part);
  }

  /** The overdue parts that an agent must finish before it gets this part. */
  earlierThan(part: SectorOperation): readonly SectorOperation[] {
    if (this.#overdue.size === 0 || !(part.holds || part.has(OperationFlag.OVERDUE))) return [];
    return [...this.#overdue].filter(
      ({ sector, operation }) => sector === part.sector && operation < part.operation,
    );
  }

  /** Postpones the part's `heldBack` agents. The wait grows with the time that they have waited. */
  retry(part: SectorOperation): void {
    const { nowMs } = this.#thread;
    const waitMs = Math.min(MAX_RETRY_MS, MIN_RETRY_MS + (nowMs - part.plannedMs) / 8);
    this.postpone(part, nowMs + waitMs);
  }

  /** Postpones a part until `atMs` of the mesh clock. */
  postpone(part: SectorOperation, atMs: number): void {
    const onTimer = (): void => {
      if (this.lift(part)) this.#resume(part);
    };
    part.open++;
    // A thaw delays the timers of the other wheel, but it does not move T.
    part.postponeTimer = this.#thread.releases.schedule(atMs, { onTimer }, 0);
  }

  /** Ends a postponement without resuming the part; false if there was none. */
  lift(part: SectorOperation): boolean {
    if (part.postponeTimer === NO_TIMER) return false;
    this.#thread.releases.cancel(part.postponeTimer);
    part.postponeTimer = NO_TIMER;
    part.open--;
    return true;
  }
}
