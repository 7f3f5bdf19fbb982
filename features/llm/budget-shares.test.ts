import { afterEach, assert, beforeEach, describe, test } from "vitest";
import { createTopology } from "../../base/coordination/topology/topology.ts";
import { createLog } from "../../base/platform/logging/log.ts";
import { type BudgetShares, shareBudgets } from "./budget-shares.ts";
import { BudgetTree, budgetBytes, type Refusal } from "./llm-budget.ts";

const TOPOLOGY = createTopology({ sectors: 2, clustersPerSector: 1, agentsPerCluster: 5 });
const LIMITS = { mesh: { tokens: 1000 }, sector: { tokens: 700 } };
const log = createLog({ level: "silent" } as never);

/** The ledger that all nodes write, and the live nodes. */
let ledger: string | undefined;
let living: string[];
const open: BudgetShares[] = [];

class Node {
  readonly budget = new BudgetTree(
    new SharedArrayBuffer(budgetBytes(TOPOLOGY, 1)),
    0,
    TOPOLOGY,
    LIMITS,
    0,
  );
  readonly shares: BudgetShares;
  key: string;
  isApart = false;
  spent = 0;

  constructor(key: string, isLasting = false) {
    this.key = key;
    living.push(key);
    const node = this;
    const nodes = {
      get keys() {
        return [node.key, ...living.filter((other) => other !== node.key)];
      },
      async rewriteBudgets(_: string, rewrite: (budgets: unknown) => unknown) {
        if (node.isApart) throw new Error("no server answers");
        const read = (): unknown => ledger && JSON.parse(ledger);
        // Called twice, as when another node wins the first write.
        rewrite(read());
        ledger = JSON.stringify(rewrite(read())) ?? ledger;
      },
    };
    this.shares = shareBudgets(this.budget, nodes, "0", log, isLasting);
    // Polls only when the test does.
    this.shares.close();
    open.push(this.shares);
  }

  /** Makes one call at its maximum cost, or returns why it was refused after the others had time to return budget. */
  async call(agent: number, tokens: number, actual = tokens): Promise<Refusal | undefined> {
    for (let look = 0; ; look++) {
      const reserved = this.budget.reserve(agent, { nanoUsd: 0, tokens });
      if ("call" in reserved) {
        this.budget.settle(reserved.call, { nanoUsd: 0, tokens: actual });
        this.spent += actual;
        return undefined;
      }
      if (reserved.refusal.final || look === 100) return reserved.refusal;
      for (const each of open) await each.look();
    }
  }
}

describe("budgets across nodes", () => {
  let a: Node;
  let b: Node;
  beforeEach(() => {
    [ledger, living, open.length] = [undefined, [], 0];
    [a, b] = [new Node("a"), new Node("b")];
  });
  afterEach(() => {
    assert.isAtMost(a.spent + b.spent, 1000);
  });

  test("are shared: what one node has spent the others cannot, and all of it can be spent", async () => {
    for (let i = 0; i < 10; i++) {
      assert.isUndefined(await a.call(0, 50));
      assert.isUndefined(await b.call(5, 50));
    }
    for (const node of [a, b])
      assert.deepInclude(await node.call(0, 50), { node: "mesh", final: true });
  });

  test("do not deadlock when every waiting node holds part of the remainder", async () => {
    for (let i = 0; i < 20; i++)
      assert.deepEqual(await Promise.all([a.call(0, 500, 10), b.call(5, 500, 10)]), [
        undefined,
        undefined,
      ]);
  });

  test("of a sector move with it to the node that takes it over", async () => {
    for (let i = 0; i < 6; i++) assert.isUndefined(await a.call(0, 100));
    assert.isUndefined(await b.call(0, 100));
    assert.deepInclude(await b.call(0, 100), { node: "sector-1", final: true });
    assert.isUndefined(await b.call(5, 100));
  });

  test("count a lost node's share as spent, because that node may still spend it", async () => {
    assert.isUndefined(await a.call(0, 100));
    assert.isUndefined(await b.call(5, 400));
    const free = b.budget.freeIn(1);
    b.budget.reserve(5, { nanoUsd: 0, tokens: free });
    living = ["a"];
    open.splice(1);
    while ((await a.call(0, 50)) === undefined);
    assert.isAtMost(a.spent, 600 - free);
    // It returns under a new identity, and still has its old share but no more.
    b.key = "b again";
    living.push(b.key);
    open.push(b.shares);
    b.spent += free;
    while ((await b.call(5, 10)) === undefined);
    assert.isAbove(a.spent + b.spent, 900);
  });

  test("cannot be drawn on while no server responds, and can once one does", async () => {
    b.isApart = true;
    assert.deepInclude(await b.call(5, 100), { node: "mesh", final: false });
    b.isApart = false;
    assert.isUndefined(await b.call(5, 100));
  });

  test("are used up as in a single process when answers exceed their limit", async () => {
    for (let i = 0; i < 11; i++)
      assert.isUndefined(await (i % 2 ? a : b).call(i % 2 ? 0 : 5, 68, 90));
    assert.deepInclude(await a.call(0, 68), { node: "mesh", final: true });
  });

  test("carry over when the only node was declared lost meanwhile", async () => {
    assert.isUndefined(await a.call(0, 600));
    // Until there is nothing more to report.
    for (let i = 0; i < 65; i++) await a.shares.look();
    a.key = "a again";
    living = [a.key];
    open.splice(1);
    for (let i = 0; i < 25; i++) await a.shares.look();
    const c = new Node("c");
    assert.deepInclude(await c.call(5, 500), { node: "mesh", final: true });
  });

  test("outlast all nodes if these have data directories", async () => {
    assert.isUndefined(await a.call(0, 700));
    living = [];
    open.length = 0;
    assert.deepInclude(await new Node("c", true).call(0, 100), { final: true });
  });

  test("reset with each run of the mesh, which ends when no node is alive", async () => {
    assert.isUndefined(await a.call(0, 700));
    living = ["b"];
    const c = new Node("c");
    assert.deepInclude(await c.call(0, 100), { final: true });
    living = [];
    open.length = 0;
    const d = new Node("d");
    assert.isUndefined(await d.call(0, 700));
  });
});
