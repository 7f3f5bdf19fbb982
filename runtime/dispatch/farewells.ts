import type { AgentCell } from "./cell.ts";
import type { Dispatcher } from "./dispatcher.ts";

/** The `stopped` of agents that end: called, and waited for only where the mesh stops. */
export class Farewells {
  readonly #dispatcher: Dispatcher;
  /** What those that are asynchronous still do. */
  readonly #open = new Set<Promise<void>>();

  constructor(dispatcher: Dispatcher) {
    this.#dispatcher = dispatcher;
  }

  /** Calls `stopped` of an agent that lives; what it throws is nobody's failure. */
  bid(cell: AgentCell): void {
    if (cell.behavior.stopped === undefined) return;
    const complain = (error: unknown): void =>
      this.#dispatcher.ports.log.warn(
        { actor: cell.address, error: String(error) },
        "stopped() threw",
      );
    try {
      const ending = cell.behavior.stopped(cell.state, cell.context);
      if (ending instanceof Promise) this.#keep(ending.catch(complain));
    } catch (error) {
      complain(error);
    }
  }

  /** Resolves when all are through. */
  async through(): Promise<void> {
    await Promise.all(this.#open);
  }

  #keep(ending: Promise<void>): void {
    this.#open.add(ending);
    ending.then(() => this.#open.delete(ending));
  }
}
