// Large cascades whose acts pay each other, on real threads and with a journal.
import { expect, test } from "vitest";
import { call, pause, settled, startMesh } from "../support/mesh.ts";
import { temporaryDirectory } from "../support/named.ts";

const AGENTS = 2000;
const topology = {
  sectors: 2,
  clustersPerSector: 2,
  agentsPerCluster: AGENTS / 4,
  spawnCapacity: 128,
  classes: { CLASS_A_EDGE: 1 },
};

const accountsOf = (mesh) =>
  Promise.all(mesh.select("all").map((ref) => call(mesh, ref, { do: "read" }, 60_000)));

const pay = (mesh, distance, operation) =>
  mesh.cascade(
    { payload: { distance, agents: AGENTS }, ...operation },
    { strategy: "parallel", windowMs: 60_000 },
  );

async function expectRounds(mesh, rounds) {
  await settled(mesh, 60_000);
  const accounts = await accountsOf(mesh);
  expect(accounts).toHaveLength(AGENTS);
  expect(accounts.filter(({ paid, got }) => paid !== rounds || got !== rounds)).toEqual([]);
  expect(mesh.deadLetters.list()).toEqual([]);
  return accounts;
}

test.each([
  ["off", {}],
  ["all", {}],
  ["all", { aheadMs: 500 }],
])("with trust %s and %o, rehearsals reach no listener, lane or journal", async (trust, ahead) => {
  const options = { topology, trust, dataDir: temporaryDirectory() };
  let rounds = 0;
  {
    await using mesh = await startMesh("paying", options);
    const events = [];
    mesh.on("emit", ({ name }) => events.push(name));
    let hasRehearsed = false;
    // On a busy machine, the rehearsals for one T may not get as far as an event.
    while (!hasRehearsed && rounds < 12) {
      const result = await pay(mesh, 1500, { at: "in 3s", ...ahead });
      expect(result).toMatchObject({ ready: AGENTS });
      const accounts = await expectRounds(mesh, ++rounds);
      hasRehearsed = accounts.some(({ rehearsals }) => rehearsals > 0);
    }
    expect(hasRehearsed).toBe(true);
    await expect.poll(() => events).toEqual(Array((rounds * AGENTS) / 100).fill("paid"));
    expect(mesh.logs().filter(({ level }) => level === "error")).toEqual([]);
  }
  await using restarted = await startMesh("paying", options);
  await expectRounds(restarted, rounds);
});

test("the ledger adds up although workers are killed before T and during the acts", async () => {
  const supervision = { intensity: { maxRestarts: 100 } };
  const options = { topology, supervision, dataDir: temporaryDirectory() };
  const killsMs = [-300, 0, 10, 30];
  {
    await using mesh = await startMesh("paying", options);
    for (const [round, killMs] of killsMs.entries()) {
      const result = pay(mesh, round % 2 === 0 ? 1500 : 1, { at: "in 1s" });
      await pause(1000 + killMs);
      await mesh.kill(`worker-${1 + (round % 2)}`);
      expect(await result).toMatchObject({ ready: AGENTS });
      await expectRounds(mesh, round + 1);
    }
  }
  await using restarted = await startMesh("paying", options);
  await expectRounds(restarted, killsMs.length);
});
