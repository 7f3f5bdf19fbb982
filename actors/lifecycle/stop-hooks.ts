import type { Behavior, CleanupReason } from "../../base/api/actor/behavior.ts";
import { describeError, summaryOf } from "../../base/api/actor/error-details.ts";
import { isThenable } from "../../base/platform/promises.ts";
import type { AgentCell } from "../cell/cell.ts";
import type { ThreadContext } from "../thread/context.ts";
import type { StoppedStates } from "./stopped-states.ts";

/** How long an asynchronous hook holds up what follows it, ms. */
const HOOK_MS = 5_000;

/** Calls the hooks of agents that end, `stopped` and `cleanup`. What they throw is logged, and is not a failure. */
export class StopHooks {
  readonly states: StoppedStates;
  /** The number of `stopped` hooks that wait for earlier hooks. */
  deferred = 0;
  readonly #thread: ThreadContext;
  /** Asynchronous hooks that are still running. */
  readonly #open = new Set<Promise<void>>();
  /** The latest unfinished hook of each incarnation, or the hooks of others that it waits for. */
  readonly #pending = new WeakMap<AgentCell, Promise<void>>();
  /** By parent: the hooks of its children that have stopped. */
  readonly #ofChildren = new WeakMap<AgentCell, Promise<void>>();

  constructor(thread: ThreadContext, states: StoppedStates) {
    this.states = states;
    this.#thread = thread;
  }

  /**
   * Makes an incarnation's further hooks wait for `after`, and for the children that it has stopped. Returns all that they
   * wait for; undefined if they can run at once.
   */
  waitFor(cell: AgentCell, after: Promise<void> | undefined): Promise<void> | undefined {
    if (after === undefined && this.#open.size === 0) return undefined;
    const all = both(both(after, this.#ofChildren.get(cell)), this.#pending.get(cell));
    this.#keep(cell, all);
    return all;
  }

  /** Has the parent's end wait for the hooks of a child that has stopped. */
  addChild(parent: AgentCell | undefined, child: AgentCell): void {
    const pending = this.pendingOf(child);
    if (parent === undefined || pending === undefined) return;
    this.#keep(parent, both(this.#ofChildren.get(parent), pending), this.#ofChildren);
  }

  /** Call before an incarnation's open turn is ended. The half-changed state of such a turn, or of a failure, must not be saved. */
  noteEnd(cell: AgentCell, isGraceful: boolean): void {
    if (cell.behavior.stopped === undefined) return;
    if (!isGraceful) cell.more.unsavedReason = "the agent had failed or was killed";
    else if (cell.slot !== 0) cell.more.unsavedReason = "the stop cut a turn short";
  }

  /** Calls `stopped`: at once, or when `after` resolves. Until it first awaits, the hook may send, which saves its changes. */
  callStopped(cell: AgentCell, after?: Promise<void>): void {
    const { behavior, state, context } = cell;
    if (behavior.stopped === undefined) return;
    const call = (): Promise<void> | undefined => {
      const saver = this.states.saverOf(cell);
      cell.more.isInStoppedHook = true;
      const ending = this.#call(cell, "stopped", () => {
        const returned = behavior.stopped?.(state, context);
        // The rest of an asynchronous hook may fail or hang, but what it has sent must not be sent again.
        saver?.onReturned();
        return saver && isThenable(returned) ? returned.then(saver.onResolved) : returned;
      });
      cell.more.isInStoppedHook = false;
      return ending;
    };
    const callDeferred = (): Promise<void> | undefined => {
      this.deferred--;
      return call();
    };
    if (after !== undefined) this.deferred++;
    this.#keep(cell, after === undefined ? call() : after.then(callDeferred));
  }

  /** Calls `cleanup` for a state that the agent no longer uses, after an earlier hook of the same incarnation. */
  cleanUp(cell: AgentCell, behavior: Behavior, state: unknown, why: CleanupReason): void {
    // A reload's asynchronous `restore` has not settled. Its state is cleaned up when it does.
    if (behavior.cleanup === undefined || state instanceof Promise) return;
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
    const { ports } = this.#thread;
    const complain = (error: unknown): void => {
      const exception = describeError(error);
      const fields = { actor: cell.label, error: summaryOf(exception), exception };
      ports.log.warn(fields, `${hook}() threw`);
    };
    let returned: unknown;
    try {
      returned = call();
    } catch (error) {
      complain(error);
    }
    if (!isThenable(returned)) return undefined;
    return this.limit(cell, hook, Promise.resolve(returned).catch(complain));
  }

  /** Resolves when a hook's promise does, which must not reject, or when it has held up the next hook long enough. */
  limit(cell: AgentCell, hook: string, ending: Promise<unknown>): Promise<void> {
    const { wheel, ports } = this.#thread;
    return new Promise((resolve) => {
      const onTimer = (): void => {
        ports.log.warn({ actor: cell.label }, `${hook}() has not finished after ${HOOK_MS} ms`);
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

  #keep(cell: AgentCell, ending: Promise<void> | undefined, latest = this.#pending): void {
    if (ending === undefined) return;
    this.#open.add(ending);
    latest.set(cell, ending);
    ending.then(() => {
      this.#open.delete(ending);
      if (latest.get(cell) === ending) latest.delete(cell);
    });
  }
}

function both(
  first: Promise<void> | undefined,
  second: Promise<void> | undefined,
): Promise<void> | undefined {
  return first === undefined || second === undefined ? (first ?? second) : first.then(() => second);
}
