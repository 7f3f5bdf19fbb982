import type { CellTable } from "../../actors/cell/cell-table.ts";
import type { Hooks } from "../../actors/hooks.ts";
import { abortTurn } from "../../actors/messaging/aborts.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import { isNamedRow } from "../../base/coordination/topology/topology.ts";
import type { SectorOperation } from "./sector-operation.ts";

/** Gives the abort of an `all` without a T the effect that the abort of a single call has at its named agent. */
export class AbortedCalls {
  readonly #thread: ThreadContext;
  readonly #cells: Pick<CellTable, "cellOf">;
  readonly #hooks: Pick<Hooks, "named">;
  readonly #seen = new WeakSet<SectorOperation>();

  constructor(
    thread: ThreadContext,
    cells: Pick<CellTable, "cellOf">,
    hooks: Pick<Hooks, "named">,
  ) {
    this.#thread = thread;
    this.#cells = cells;
    this.#hooks = hooks;
  }

  /** Aborts the open turns of those parts that are such calls, once for each part. */
  abortOpenTurns(parts: Iterable<SectorOperation>): void {
    for (const part of parts) if (this.#isAborted(part) && !this.#seen.has(part)) this.#abort(part);
  }

  #abort(part: SectorOperation): void {
    this.#seen.add(part);
    for (let bit = part.nextBit(0); bit < part.agents; bit = part.nextBit(bit + 1)) {
      const agent = part.firstAgent + bit;
      if (!isNamedRow(this.#thread.view.topology, agent)) continue;
      const cell = this.#cells.cellOf(agent);
      if (cell?.slot === part.slot) abortTurn(cell);
    }
  }

  /** Whether the agent's turn must not begin. A call that has already interrupted a run keeps its turn. */
  drops(part: SectorOperation, agent: number): boolean {
    return (
      this.#isAborted(part) &&
      isNamedRow(this.#thread.view.topology, agent) &&
      this.#hooks.named?.hasActed(agent, part.slot) !== true
    );
  }

  #isAborted(part: SectorOperation): boolean {
    return this.#thread.view.gates.wasAborted(part) && part.arrivalMs === 0;
  }
}
