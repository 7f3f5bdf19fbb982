// Durable sends of turns that are rolled back, on real threads.
import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, test } from "vitest";
import type { Mesh, MeshOptions } from "../../index.ts";
import { call, settled, startMesh, until } from "../support/mesh.ts";

const PAYER = "sector-1/cluster-1/agent-1";
const NEAR = "sector-1/cluster-1/agent-2";
const FAR = "sector-2/cluster-1/agent-1";
const STYLES = ["sync", "async", "after-await"];

function newDirectory(): string {
  return mkdtempSync(join(tmpdir(), "sends-"));
}

function start(options: Partial<MeshOptions> = {}): Promise<Mesh> {
  return startMesh("transfer", {
    topology: { sectors: 2, clustersPerSector: 1, agentsPerCluster: 2 },
    supervision: { backoff: { firstMs: 1, maxMs: 1 }, intensity: { maxRestarts: 1000 } },
    agentOptions: {},
    dataDir: options.dataDir ?? newDirectory(),
    ...options,
  });
}

async function balances(mesh: Mesh): Promise<unknown[]> {
  await settled(mesh);
  return Promise.all([PAYER, NEAR, FAR].map((address) => call(mesh, address, {})));
}

test("a rolled-back turn creates no money, also after a restart", async () => {
  const dataDir = newDirectory();
  {
    await using mesh = await start({ dataDir });
    for (const to of [NEAR, FAR]) {
      for (const style of STYLES) {
        for (const next of ["throw", "throw-refusal", "outgrow", "large-answer", "bad-answer"]) {
          await expect(call(mesh, PAYER, { to, amount: 50, style, next })).rejects.toThrow();
          expect(await call(mesh, PAYER, { receipts: true }), `${style} ${next}`).toEqual([
            "dropped",
          ]);
        }
        await mesh.tell(PAYER, { to, amount: 50, style, next: "throw" }, { durable: true });
        await call(mesh, PAYER, { to, amount: 1, style });
        const refused = call(mesh, PAYER, { to, amount: 1, style, next: "return-refusal" });
        await expect(refused).rejects.toMatchObject({ code: "NO_FUNDS" });
      }
      await mesh.broadcast({ to, amount: 50, next: "throw" }, { select: PAYER });
    }
    expect(await balances(mesh)).toEqual([-12, 6, 6]);
    expect(mesh.status().lost).toBe(0);
    const letters = mesh.deadLetters.list().map(({ reason, target }) => [reason, target]);
    expect(letters).toEqual(Array(2 * STYLES.length).fill(["failed", PAYER]));
  }
  await using mesh = await start({ dataDir });
  expect(await balances(mesh)).toEqual([-12, 6, 6]);
}, 60_000);

test("a plain tell is dropped too, and does not overtake a durable one", async () => {
  await using mesh = await start();
  for (const to of [NEAR, FAR]) {
    await call(mesh, PAYER, { to, amount: 1, note: "kept" });
    const failing = { to, amount: 50, note: "failed", next: "throw" };
    await expect(call(mesh, PAYER, failing)).rejects.toThrow();
    await settled(mesh);
    expect(await call(mesh, to, { notes: true })).toEqual([["kept", 1]]);
  }
});

test("a send leaves when its handler waits", async () => {
  await using mesh = await start();
  expect(await call(mesh, PAYER, { to: NEAR, amount: 1, next: "ask" })).toBe(1);
  const failing = { to: FAR, amount: 50, next: "await-receipt" };
  await expect(call(mesh, PAYER, failing)).rejects.toThrow("too late");
  expect(await call(mesh, PAYER, { receipts: true })).toEqual(["accepted"]);
  expect(await balances(mesh)).toEqual([-1, 1, 50]);
});

test('with onFailure "init" the send is dropped with the state', async () => {
  await using mesh = await start({ agentOptions: { onFailure: "init" } });
  await expect(call(mesh, PAYER, { to: FAR, amount: 5, next: "throw" })).rejects.toThrow();
  expect(await balances(mesh)).toEqual([0, 0, 0]);
});

test("sends that found no capacity are dropped too, and those of a successful turn wait", async () => {
  await using mesh = await start({ mailbox: { maxMessages: 2 } });
  await mesh.freeze(NEAR);
  const transfer = { to: NEAR, amount: 1, times: 5 };
  for (const style of STYLES)
    for (const next of ["throw-refusal", "outgrow"])
      await expect(call(mesh, PAYER, { ...transfer, style, next })).rejects.toThrow();
  await call(mesh, PAYER, transfer);
  await mesh.thaw(NEAR);
  await until("the credits", async () => (await call(mesh, NEAR, {})) === 5);
  expect(await balances(mesh)).toEqual([-5, 5, 0]);
});

test.each([
  { policy: "reject", status: "rejected", letters: 0 },
  { policy: "drop-newest", status: "dropped", letters: 1 },
] as const)(
  "the policy $policy still shows in the receipt at once",
  async ({ policy, status, letters }) => {
    const overflow = [policy, policy, policy, policy] as const;
    await using mesh = await start({ mailbox: { maxMessages: 2, overflow } });
    const transfer = { to: NEAR, amount: 1, times: 3 };
    await expect(call(mesh, PAYER, { ...transfer, next: "throw" })).rejects.toThrow();
    await call(mesh, PAYER, transfer);
    expect(await balances(mesh)).toEqual([-2, 2, 0]);
    expect(await call(mesh, PAYER, { receipts: true })).toContain(status);
    // A dead letter of the failed turn could be replayed.
    await until("the dead letters", () => mesh.deadLetters.list().length >= letters);
    expect(mesh.deadLetters.list()).toHaveLength(letters);
  },
);
