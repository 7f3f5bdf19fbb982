import type { ThreadContext } from "../../thread/context.ts";
import type { AgentCell } from "../cell.ts";
import type { Hooks } from "../hooks.ts";
import type { WaitingSend } from "./send-backlog.ts";

/** Maximum number of wait edges to follow. Agents in a longer cycle wait for a deadline. */
const LONGEST = 256;

/**
 * Tracks turns that are blocked until their sends fit, and detects deadlocks among them: agents that fill each other's
 * mailboxes, so that none can take the turn that would free space. Letting one message exceed the limit unblocks them
 * all. The wait edges are in the registry, where other threads and `why` can read them.
 */
export class BackpressureDeadlocks {
  readonly #thread: ThreadContext;
  readonly #hooks: Pick<Hooks, "turns">;
  /** Agents whose sends have all gone out since the last {@link end}. */
  readonly #free: AgentCell[] = [];

  constructor(thread: ThreadContext, hooks: Pick<Hooks, "turns">) {
    this.#thread = thread;
    this.#hooks = hooks;
  }

  /**
   * Records whose mailbox an agent waits for, even behind another agent's message. One edge is enough if there are
   * several.
   */
  readonly note = ({ cell, header }: Pick<WaitingSend, "cell" | "header">): void => {
    const { waitsOn } = this.#thread.view.registry;
    if (cell !== undefined && waitsOn[cell.self] < 0) waitsOn[cell.self] = header.target;
  };

  /**
   * Whether `target` waits, directly or not, for `agent` or on another cycle, whose message may be queued behind that
   * of `agent`. Only letting a message through resolves either case.
   */
  isRing(agent: number, target: number): boolean {
    const { waitsOn } = this.#thread.view.registry;
    // Brent's cycle detection: the mark moves ahead at doubling intervals.
    let mark = target;
    let next = waitsOn[target];
    for (let steps = 1, until = 1; steps < LONGEST && next >= 0; steps++) {
      if (next === agent || next === mark) return true;
      if (steps === until) {
        mark = next;
        until *= 2;
      }
      next = waitsOn[next];
    }
    return false;
  }

  /** One of the agent's sends, to `target`, has stopped waiting. */
  release(cell: AgentCell, target: number): void {
    this.withdraw(cell, target);
    if (cell.sendsWaiting === 0) this.#free.push(cell);
  }

  /** Like {@link release}, for a turn that is ending anyway. */
  withdraw(cell: AgentCell, target: number): void {
    const { waitsOn } = this.#thread.view.registry;
    if (waitsOn[cell.self] === target) waitsOn[cell.self] = -1;
    cell.sendsWaiting--;
  }

  /** Completes the turns that are no longer blocked; they may send further messages. */
  end(): void {
    for (const cell of this.#free.splice(0)) this.#hooks.turns.onSendsDone(cell);
  }
}
