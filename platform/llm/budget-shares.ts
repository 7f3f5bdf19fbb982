import { isDeepStrictEqual } from "node:util";
import type { MeshError } from "../../api/actor/errors.ts";
import type { Log } from "../../api/actor/ports.ts";
import type { Nodes } from "../../api/mesh/node-api.ts";
import {
  type BudgetLedger,
  NEW_LEDGER,
  othersShare,
  portionOf,
  type Share,
  type Shares,
  usedOf,
  withoutGone,
} from "./budget-ledger.ts";
import type { BudgetTree } from "./llm-budget.ts";

/** Interval between checks for calls that need more than this node has reserved, ms. */
const LOOK_MS = 50;
/** After this many checks, idle reservations are returned and spending is reported. */
const REST_LOOKS = 20;

/** Access to the ledger that all nodes share. */
export type LedgerNodes = Pick<Nodes, "keys" | "rewriteBudgets">;

/** Runs on main in a multi-node mesh. Reserves from the shared budgets what this node's calls need. */
export class BudgetShares {
  readonly #budget: BudgetTree;
  readonly #nodes: LedgerNodes;
  /** Key of these budgets among those of all agent modules. */
  readonly #name: string;
  readonly #log: Log;
  /** Spending still counts after all nodes have stopped. */
  readonly #isLasting: boolean;
  /** The purses that have a limit. */
  readonly #purses: readonly number[];
  /** By purse: total reserved from the ledger, minus what was returned. */
  readonly #taken: Float64Array;
  /** The part of `#taken` that other nodes wrote off when they considered this node lost. */
  #writtenOff: Float64Array;
  /** By purse: the free amount at the last idle check. */
  readonly #free: Float64Array;
  /** This node's shares as recorded in the ledger; undefined before its first write. */
  #reported: Shares | undefined;
  /** This node's key in the ledger. */
  #reportedAs = "";
  #checkCount = 0;
  #isWriting = false;
  /** The last ledger write failed. */
  #isLedgerFailing = false;
  readonly #timer: NodeJS.Timeout;

  constructor(budget: BudgetTree, nodes: LedgerNodes, name: string, log: Log, isLasting = false) {
    this.#isLasting = isLasting;
    this.#budget = budget;
    this.#nodes = nodes;
    this.#name = name;
    this.#log = log;
    this.#purses = limitedPurses(budget);
    this.#taken = new Float64Array(budget.purses);
    this.#writtenOff = new Float64Array(budget.purses);
    this.#free = new Float64Array(budget.purses);
    this.#timer = setInterval(() => void this.look(), LOOK_MS).unref();
  }

  /** Runs one check. Resolves when its result is in the ledger. */
  async look(): Promise<void> {
    if (this.#isWriting) return;
    this.#isWriting = true;
    try {
      const isRest = this.#checkCount++ % REST_LOOKS === 0;
      if (isRest) this.#giveBack();
      const needs = this.#needs();
      if (needs.size === 0 && !(isRest && this.#hasUpdates())) return;
      await this.#write(needs);
      this.#isLedgerFailing = false;
    } catch (error) {
      // An unconfirmed reservation is not used, and returned amounts are reported with the next write.
      if (!this.#isLedgerFailing && (error as MeshError).code !== "MESH_NOT_JOINED")
        this.#log.warn({ error: String(error) }, "cannot reserve more from the shared budgets");
      this.#isLedgerFailing = true;
    } finally {
      this.#isWriting = false;
    }
  }

  close(): void {
    clearInterval(this.#timer);
  }

  /** By purse: the shortfall that calls have reported. */
  #needs(): Map<number, number> {
    const needs = new Map<number, number>();
    for (const purse of this.#purses) {
      const wanted = this.#budget.takeWanted(purse);
      const free = this.#budget.freeIn(purse);
      if (wanted > 0 && wanted > free) needs.set(purse, wanted - free);
    }
    return needs;
  }

  /**
   * Returns idle reservations, including those too small for a waiting call. If every node kept such a remainder, they
   * would deadlock. The next node to ask finds the remainders pooled, and reserves a whole call's worth or nothing.
   */
  #giveBack(): void {
    for (const purse of this.#purses) {
      const free = this.#budget.freeIn(purse);
      const isIdle = free > 0 && free === this.#free[purse];
      if (isIdle && this.#budget.takeBack(purse, free)) this.#taken[purse] -= free;
      this.#free[purse] = free;
    }
  }

  #hasUpdates(): boolean {
    // Also write after rejoining under a new key: the ledger entry tells other nodes that the run continues.
    if (this.#reportedAs !== this.#nodes.keys[0]) return true;
    return this.#purses.some((purse) => {
      const [taken, spent] = this.#shareOf(purse, this.#writtenOff);
      const [reportedTaken, reportedSpent] = this.#reported?.[purse] ?? [0, 0];
      return taken !== reportedTaken || spent !== reportedSpent;
    });
  }

  #shareOf(purse: number, writtenOff: Float64Array): Share {
    const spent = this.#budget.spentFrom(purse) - writtenOff[purse];
    return [Math.max(0, this.#taken[purse] - writtenOff[purse]), Math.max(0, spent)];
  }

  async #write(needs: ReadonlyMap<number, number>): Promise<void> {
    let ledger = NEW_LEDGER;
    let own = "";
    let writtenOff = this.#writtenOff;
    const drawn = new Map<number, number>();
    await this.#nodes.rewriteBudgets(this.#name, (before) => {
      const { keys } = this.#nodes;
      own = keys[0];
      ledger = this.#withoutLostNodes((before ?? NEW_LEDGER) as BudgetLedger, new Set(keys));
      writtenOff = ledger.nodes[own] === undefined ? this.#allWrittenOff() : this.#writtenOff;
      const shares: Record<string, Share> = {};
      for (const purse of this.#purses) {
        const share = this.#shareOf(purse, writtenOff);
        const [others] = othersShare(ledger, own, purse);
        // Spending beyond the reservation is already included in the need.
        const left = (this.#budget.limitOf(purse) ?? 0) - others - share[0];
        const portion = portionOf(left, needs.get(purse) ?? Number.POSITIVE_INFINITY);
        drawn.set(purse, portion);
        if (portion + usedOf(share) > 0) shares[purse] = [share[0] + portion, share[1]];
      }
      ledger = { ...ledger, nodes: { ...ledger.nodes, [own]: shares } };
      return isDeepStrictEqual(ledger, before) ? undefined : ledger;
    });
    this.#writtenOff = writtenOff;
    this.#reported = ledger.nodes[own];
    this.#reportedAs = own;
    for (const purse of this.#purses) {
      const [, spent] = othersShare(ledger, own, purse);
      // The written-off amount is in the others' total, but is also counted as spent here.
      this.#budget.setElsewhere(purse, Math.max(0, spent - writtenOff[purse]));
      const portion = drawn.get(purse) ?? 0;
      this.#taken[purse] += portion;
      this.#budget.put(purse, portion);
    }
  }

  /** Drops lost nodes from the ledger. If a joining node finds no live node in it, a new run begins. */
  #withoutLostNodes(ledger: BudgetLedger, living: ReadonlySet<string>): BudgetLedger {
    const left = withoutGone(ledger, living);
    const isNew = this.#reported === undefined && Object.keys(left.nodes).length === 0;
    return isNew && !this.#isLasting ? NEW_LEDGER : left;
  }

  #allWrittenOff(): Float64Array {
    return this.#writtenOff.map((before, purse) => {
      return before + usedOf(this.#reported?.[purse] ?? [0, 0]);
    });
  }
}

/** The purses that have a limit. */
export function limitedPurses(budget: BudgetTree): readonly number[] {
  const purses = Array.from({ length: budget.purses }, (_, purse) => purse);
  return purses.filter((purse) => budget.limitOf(purse) !== undefined);
}
