import type { Behavior, CleanupReason } from "../api/actor/behavior.ts";
import { describeError, summaryOf } from "../api/actor/error-details.ts";
import type { AgentCell } from "./cell.ts";
import type { ThreadContext } from "./thread/context.ts";
import { isThenable } from "./turns/awaiting-turns.ts";

/** How long an asynchronous `stopped` or `cleanup` holds up what follows it, ms. */
const HOOK_MS = 5_000;

/** Calls the hooks of agents that end, `stopped` and `cleanup`. What they throw is logged, and is not a failure. */
export class StopHooks {
  readonly #thread: ThreadContext;
  /** Asynchronous hooks that are still running. */
  readonly #open = new Set<Promise<void>>();
  /** The latest unfinished hook of each incarnation. */
  readonly #pending = new WeakMap<AgentCell, Promise<void>>();

  constructor(thread: ThreadContext) {
    this.#thread = thread;
  }

  /** Calls `stopped` for a live agent. */
  bid(cell: AgentCell): void {
    const { behavior, state, context } = cell;
    if (behavior.stopped === undefined) return;
    const ending = this.#call(cell, "stopped", () => behavior.stopped?.(state, context));
    this.#keep(cell, ending);
  }

  /** Calls `cleanup` for a state that the agent no longer uses, after an earlier hook of the same incarnation. */
  cleanUp(cell: AgentCell, behavior: Behavior, state: unknown, why: CleanupReason): void {
    if (behavior.cleanup === undefined) return;
    const call = (): Promise<void> | undefined =>
      this.#call(cell, "cleanup", () => behavior.cleanup?.(state, why, cell.context));
    const before = this.#pending.get(cell);
    this.#keep(cell, before === undefined ? call() : before.then(call));
  }

  /** Resolves when an incarnation's hooks have finished or timed out; undefined if none is running. */
  pendingOf(cell: AgentCell | undefined): Promise<void> | undefined {
    return cell === undefined || this.#open.size === 0 ? undefined : this.#pending.get(cell);
  }

  /** Resolves when all hooks have finished or timed out. */
  async through(): Promise<void> {
    await Promise.all(this.#open);
  }

  #call(cell: AgentCell, hook: string, call: () => unknown): Promise<void> | undefined {
    const { wheel, ports } = this.#thread;
    const complain = (error: unknown): void => {
      const exception = describeError(error);
      const fields = { actor: cell.address, error: summaryOf(exception), exception };
      ports.log.warn(fields, `${hook}() threw`);
    };
    let returned: unknown;
    try {
      returned = call();
    } catch (error) {
      complain(error);
    }
    if (!isThenable(returned)) return undefined;
    const ending = Promise.resolve(returned).catch(complain);
    return new Promise((resolve) => {
      const onTimer = (): void => {
        ports.log.warn({ actor: cell.address }, `${hook}() has not finished after ${HOOK_MS} ms`);
        resolve();
      };
      const timer = wheel.schedule(ports.clock.nowMs() + HOOK_MS, { onTimer }, 0);
      this.#thread.nudge();
      ending.then(() => {
        wheel.cancel(timer);
        resolve();
      });
    });
  }

  #keep(cell: AgentCell, ending: Promise<void> | undefined): void {
    if (ending === undefined) return;
    this.#open.add(ending);
    this.#pending.set(cell, ending);
    ending.then(() => {
      this.#open.delete(ending);
      if (this.#pending.get(cell) === ending) this.#pending.delete(cell);
    });
  }
}
