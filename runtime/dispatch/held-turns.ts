import type { AgentCell } from "./cell.ts";
import type { Dispatcher } from "./dispatcher.ts";
import type { WaitingSend } from "./send-backlog.ts";

/** So many agents are looked at, from one to whom it waits for; those of a longer ring wait for a deadline. */
const LONGEST = 256;

/**
 * Turns that are not over before all that they sent has found room, and where they hold one another: agents that fill
 * each other's mailboxes, none of which takes the turn that would make room. One message beyond the bound lets them all
 * go on. Who waits for whom stands in the registry, where the agents of other threads see it, and `why`.
 */
export class HeldTurns {
  readonly #dispatcher: Dispatcher;
  /** All that they sent has found room since {@link end}. */
  readonly #free: AgentCell[] = [];

  constructor(dispatcher: Dispatcher) {
    this.#dispatcher = dispatcher;
  }

  /**
   * Notes whose room an agent waits for, also behind another one's message. Of several that are in its way one is
   * enough.
   */
  readonly note = ({ cell, header }: Pick<WaitingSend, "cell" | "header">): void => {
    const { waitsOn } = this.#dispatcher.view.registry;
    if (cell !== undefined && waitsOn[cell.self] < 0) waitsOn[cell.self] = header.target;
  };

  /**
   * Whether `target` waits, over others or not, for `agent`, or for somebody else in a ring, whose message may stand
   * behind that of `agent`. Nobody but who lets one pass ends that.
   */
  isRing(agent: number, target: number): boolean {
    const { waitsOn } = this.#dispatcher.view.registry;
    // Brent's way to find a cycle: it is compared with one further on each time.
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

  /** One of its sends, to `target`, waits no more. */
  release(cell: AgentCell, target: number): void {
    this.withdraw(cell, target);
    if (cell.sendsWaiting === 0) this.#free.push(cell);
  }

  /** The same for a turn that is ending anyway. */
  withdraw(cell: AgentCell, target: number): void {
    const { waitsOn } = this.#dispatcher.view.registry;
    if (waitsOn[cell.self] === target) waitsOn[cell.self] = -1;
    cell.sendsWaiting--;
  }

  /** Ends the turns that nothing holds any more; these may send too. */
  end(): void {
    for (const cell of this.#free.splice(0)) this.#dispatcher.turns.onSendsDone(cell);
  }
}
