// Random changes of a tree, with kills before and during the move, against a ledger by name.
import { expect, test } from "vitest";
import { ChangingTree, runTreeProcess } from "../support/changing-tree.ts";
import { printedSeed, randomOf } from "../support/mesh.ts";
import { temporaryDirectory } from "../support/named.ts";
import { sizeOf } from "../support/release-check.ts";

const ROUNDS = sizeOf({ usual: 8, release: 40 });
/** About as many writes as the main thread makes for a move. */
const WRITES = 34;

test("states, refs and waiting messages follow their names, and each payment is made once", async () => {
  const random = randomOf(printedSeed());
  const model = new ChangingTree(random);
  const dataDir = temporaryDirectory();
  /** By agent: what it must report. */
  const ledger = new Map();
  const usedRefs = new Set();
  const tenants = ["ada", "bo", "cy"];
  let tenantTotal = 0;
  let kills = 0;
  for (let round = 0; round < ROUNDS; round++) {
    const treeChanges = round === 0 ? {} : model.change();
    const { agents, tree } = model;
    const hasKinds = round >= ROUNDS / 2;
    const options = {
      ...{ dataDir, tree, treeChanges, agentOptions: { round }, log: "silent" },
      workers: model.pick([1, 2]),
      ...(hasKinds && { hasKinds, maxActive: model.pick([20, 300]) }),
    };
    const killAt = Math.floor(random() * WRITES);
    if (round > 0 && (await runTreeProcess({ options, killAt })).killedIn) kills++;

    const [via, holder, payee] = [...agents.keys()].sort(() => random() - 0.5);
    // Kinds cannot be added after a kill in the middle of a payment.
    const stops = payee === undefined || round === ROUNDS / 2 - 1 || random() < 0.2;
    const amount = round + 1;
    const work = stops
      ? []
      : [{ via: agents.get(via), holder: agents.get(holder), payee: agents.get(payee), amount }];
    const plan = {
      options,
      agents: [...agents.values()],
      tenants: hasKinds ? tenants : [],
      work,
      stops,
    };
    const { found, totals, origins } = await runTreeProcess(plan);

    for (const id of ledger.keys()) if (!agents.has(id)) ledger.delete(id);
    for (const [index, [id, name]] of [...agents].entries()) {
      const { ref } = found[index];
      if (!ledger.has(id)) {
        expect(usedRefs).not.toContain(ref);
        usedRefs.add(ref);
        ledger.set(id, { total: 0, ref, self: ref, origins: [] });
      }
      expect(found[index], `round ${round}`).toMatchObject({ ...ledger.get(id), name });
    }
    if (hasKinds) tenantTotal++;
    expect(totals).toEqual(plan.tenants.map(() => tenantTotal));
    if (stops) continue;
    for (const id of [holder, payee]) ledger.get(id).total += amount;
    ledger.get(holder).origins.push(origins[agents.get(holder)]);
  }
  expect(kills).toBeGreaterThan(0);
}, 600_000);
