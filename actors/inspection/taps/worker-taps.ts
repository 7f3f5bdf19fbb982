/** The taps of one worker, which main opens, reads and closes with control requests. */
import { getOrCreate } from "../../../base/coordination/primitives/bounded-map.ts";
import type { AgentCell } from "../../cell/cell.ts";
import type { CellTable } from "../../cell/cell-table.ts";
import type { ThreadContext } from "../../thread/context.ts";
import type { TapReply, TapRequest } from "../../thread/control-requests.ts";
import { AgentTap } from "./agent-tap.ts";
import { TapReader } from "./tap-reader.ts";

/** Maximum taps on one worker. */
const MAX_TAPS = 16;
/** A tap that is not read for this long ends, ms. */
const LEASE_MS = 60_000;

/** Finds each agent's tap by its ref or its name, so that a tap follows restarts and activations, and never a row's next owner. */
export class WorkerTaps {
  readonly #thread: ThreadContext;
  readonly #cells: CellTable;
  readonly #taps = new Map<number | string | undefined, AgentTap>();

  constructor(thread: ThreadContext, cells: CellTable) {
    this.#thread = thread;
    this.#cells = cells;
  }

  /** Gives an incarnation its agent's tap, if there is one. */
  attach(cell: AgentCell): void {
    if (this.#taps.size === 0) return;
    const tap = this.#taps.get(this.#agentOf(cell));
    if (tap !== undefined) cell.more.tap = tap;
  }

  #agentOf({ isNamed, self, ownRef }: AgentCell): number | string | undefined {
    return isNamed ? this.#thread.view.names?.nameOf(self) : ownRef;
  }

  /** Opens a tap or reads it. `row` is that of a fixed agent or a child. Throws beyond the limit of taps. */
  read(row: number, { id, agent, childRow }: TapRequest): TapReply {
    const { view, plan, nowMs } = this.#thread;
    const open = this.#expire();
    const isNew = this.#taps.get(agent)?.readers.has(id) !== true;
    if (isNew && open >= MAX_TAPS)
      throw new Error(`its worker has ${MAX_TAPS} taps; end one of them`);
    const { readers } = getOrCreate(this.#taps, agent, () => new AgentTap(this.#thread));
    const reader = getOrCreate(readers, id, () => new TapReader(plan.maxPayloadBytes / 2));
    reader.expiresMs = nowMs + LEASE_MS;
    const ownRow = typeof agent === "string" ? (view.names?.rowOf(agent) ?? -1) : (childRow ?? row);
    const cell = ownRow < 0 ? undefined : this.#cells.cellOf(ownRow);
    if (cell !== undefined) this.attach(cell);
    return { isNew, entries: reader.read() };
  }

  /** The agent's cell lets go of its tap at its next turn. */
  close({ id, agent }: TapRequest): void {
    this.#taps.get(agent)?.readers.delete(id);
    this.#expire();
  }

  /** Returns the number of taps that remain. */
  #expire(): number {
    let open = 0;
    for (const [agent, tap] of this.#taps) {
      tap.expire();
      open += tap.readers.size;
      if (tap.readers.size === 0) this.#taps.delete(agent);
    }
    return open;
  }
}
