import { isDeepStrictEqual } from "node:util";
import type { MeshError } from "../../base/api/actor/errors.ts";
import type { Log } from "../../base/api/actor/ports.ts";
import type { Nodes } from "../../base/api/mesh/node-api.ts";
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

/** A node's part in the shared budgets. */
export interface BudgetShares {
  /** Runs one check. Resolves when its result is in the ledger. */
  look(): Promise<void>;
  close(): void;
}

/**
 * Runs on main in a multi-node mesh, and reserves from the shared budgets what this node's calls need. `name` is their
 * key among those of all agent modules. With `isLasting`, spending still counts after all nodes have stopped.
 */
export function shareBudgets(
  budget: BudgetTree,
  nodes: Pick<Nodes, "keys" | "rewriteBudgets">,
  name: string,
  log: Log,
  isLasting = false,
): BudgetShares {
  const purses = limitedPurses(budget);
  /** By purse: total reserved from the ledger, minus what was returned. */
  const reserved = new Float64Array(budget.purses);
  /** By purse: the free amount at the last idle check. */
  const lastFree = new Float64Array(budget.purses);
  /** The part of `reserved` that other nodes wrote off when they considered this node lost. */
  let lastWrittenOff: Float64Array = new Float64Array(budget.purses);
  /** This node's shares as recorded in the ledger; undefined before its first write. */
  let reported: Shares | undefined;
  /** This node's key in the ledger. */
  let reportedAs = "";
  let checkCount = 0;
  let isWriting = false;
  /** The last ledger write failed. */
  let isLedgerFailing = false;

  async function look(): Promise<void> {
    if (isWriting) return;
    isWriting = true;
    try {
      const isRest = checkCount++ % REST_LOOKS === 0;
      if (isRest) giveBack();
      const needs = takeNeeds();
      if (needs.size === 0 && !(isRest && hasUpdates())) return;
      await write(needs);
      isLedgerFailing = false;
    } catch (error) {
      // An unconfirmed reservation is not used, and returned amounts are reported with the next write.
      if (!isLedgerFailing && (error as MeshError).code !== "MESH_NOT_JOINED")
        log.warn({ error: String(error) }, "cannot reserve more from the shared budgets");
      isLedgerFailing = true;
    } finally {
      isWriting = false;
    }
  }

  /** By purse: the shortfall that calls have reported. */
  function takeNeeds(): Map<number, number> {
    const needs = new Map<number, number>();
    for (const purse of purses) {
      const wanted = budget.takeWanted(purse);
      const free = budget.freeIn(purse);
      if (wanted > 0 && wanted > free) needs.set(purse, wanted - free);
    }
    return needs;
  }

  /**
   * Returns idle reservations, including those too small for a waiting call. If every node kept such a remainder, they
   * would deadlock. The next node to ask finds the remainders pooled, and reserves a whole call's worth or nothing.
   */
  function giveBack(): void {
    for (const purse of purses) {
      const free = budget.freeIn(purse);
      const isIdle = free > 0 && free === lastFree[purse];
      if (isIdle && budget.takeBack(purse, free)) reserved[purse] -= free;
      lastFree[purse] = free;
    }
  }

  function hasUpdates(): boolean {
    // Also write after rejoining under a new key: the ledger entry tells other nodes that the run continues.
    if (reportedAs !== nodes.keys[0]) return true;
    return purses.some((purse) => {
      const [taken, spent] = shareOf(purse, lastWrittenOff);
      const [reportedTaken, reportedSpent] = reported?.[purse] ?? [0, 0];
      return taken !== reportedTaken || spent !== reportedSpent;
    });
  }

  function shareOf(purse: number, writtenOff: Float64Array): Share {
    const spent = budget.spentFrom(purse) - writtenOff[purse];
    return [Math.max(0, reserved[purse] - writtenOff[purse]), Math.max(0, spent)];
  }

  async function write(needs: ReadonlyMap<number, number>): Promise<void> {
    let ledger = NEW_LEDGER;
    let own = "";
    let writtenOff = lastWrittenOff;
    const drawn = new Map<number, number>();
    await nodes.rewriteBudgets(name, (before) => {
      const { keys } = nodes;
      own = keys[0];
      ledger = withoutLostNodes((before ?? NEW_LEDGER) as BudgetLedger, new Set(keys));
      writtenOff = ledger.nodes[own] === undefined ? allWrittenOff() : lastWrittenOff;
      const shares: Record<string, Share> = {};
      for (const purse of purses) {
        const share = shareOf(purse, writtenOff);
        const [others] = othersShare(ledger, own, purse);
        // Spending beyond the reservation is already included in the need.
        const left = (budget.limitOf(purse) ?? 0) - others - share[0];
        const portion = portionOf(left, needs.get(purse) ?? Number.POSITIVE_INFINITY);
        drawn.set(purse, portion);
        if (portion + usedOf(share) > 0) shares[purse] = [share[0] + portion, share[1]];
      }
      ledger = { ...ledger, nodes: { ...ledger.nodes, [own]: shares } };
      return isDeepStrictEqual(ledger, before) ? undefined : ledger;
    });
    lastWrittenOff = writtenOff;
    reported = ledger.nodes[own];
    reportedAs = own;
    for (const purse of purses) {
      const [, spent] = othersShare(ledger, own, purse);
      // The written-off amount is in the others' total, but is also counted as spent here.
      budget.setElsewhere(purse, Math.max(0, spent - writtenOff[purse]));
      const portion = drawn.get(purse) ?? 0;
      reserved[purse] += portion;
      budget.put(purse, portion);
    }
  }

  /** Drops lost nodes from the ledger. If a joining node finds no live node in it, a new run begins. */
  function withoutLostNodes(ledger: BudgetLedger, living: ReadonlySet<string>): BudgetLedger {
    const left = withoutGone(ledger, living);
    const isNew = reported === undefined && Object.keys(left.nodes).length === 0;
    return isNew && !isLasting ? NEW_LEDGER : left;
  }

  function allWrittenOff(): Float64Array {
    return lastWrittenOff.map((before, purse) => before + usedOf(reported?.[purse] ?? [0, 0]));
  }

  const timer = setInterval(() => void look(), LOOK_MS).unref();
  return { look, close: () => clearInterval(timer) };
}

/** The purses that have a limit. */
export function limitedPurses(budget: BudgetTree): readonly number[] {
  const purses = Array.from({ length: budget.purses }, (_, purse) => purse);
  return purses.filter((purse) => budget.limitOf(purse) !== undefined);
}
