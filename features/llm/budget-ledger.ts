/**
 * The shared record that divides LLM budgets among nodes. Nodes update it one at a time, each recording how much it has
 * reserved from every purse (see `llm-budget.ts`). Total reservations never exceed the limit, so neither does spending.
 * The actual spending of a lost node is unknown, so its whole reservation counts as spent.
 */

/** What a node has reserved from a purse, and how much of that it has spent. */
export type Share = readonly [taken: number, spent: number];

/** By purse index. */
export type Shares = Readonly<Record<string, Share>>;

export interface BudgetLedger {
  /** By node key. Includes nodes that have reserved nothing. */
  readonly nodes: Readonly<Record<string, Shares>>;
  /** Amounts held by lost nodes, by purse. */
  readonly gone: Readonly<Record<string, number>>;
}

/** The empty ledger of a new run. */
export const NEW_LEDGER: BudgetLedger = { nodes: {}, gone: {} };

/** A node reserves at least this share of the remainder, so that most calls need no ledger update. */
const PORTION = 1 / 16;

/** The amount that counts as used. Spending can exceed the reservation if an answer overran its token limit. */
export function usedOf([taken, spent]: Share): number {
  return Math.max(taken, spent);
}

/** The ledger with the shares of all nodes outside `living` moved to `gone`. */
export function withoutGone(ledger: BudgetLedger, living: ReadonlySet<string>): BudgetLedger {
  const nodes: Record<string, Shares> = {};
  const gone: Record<string, number> = { ...ledger.gone };
  for (const [node, shares] of Object.entries(ledger.nodes)) {
    if (living.has(node)) nodes[node] = shares;
    else
      for (const [purse, share] of Object.entries(shares))
        gone[purse] = (gone[purse] ?? 0) + usedOf(share);
  }
  return { nodes, gone };
}

/** The total that nodes other than `own` have reserved and spent from a purse. */
export function othersShare({ nodes, gone }: BudgetLedger, own: string, purse: number): Share {
  let taken = gone[purse] ?? 0;
  let spent = taken;
  for (const [node, shares] of Object.entries(nodes)) {
    const share = shares[purse];
    if (node === own || share === undefined) continue;
    taken += usedOf(share);
    spent += share[1];
  }
  return [taken, spent];
}

/** How much a node reserves when it needs `need` and `left` remains; 0 if `left` is not enough. */
export function portionOf(left: number, need: number): number {
  return left < need ? 0 : Math.max(need, Math.floor(left * PORTION));
}
