// The last hour's conflicts are counted once, whichever nodes have recorded them in a shared store.
import { expect, onTestFinished } from "vitest";
import type { Mesh } from "../../index.ts";
import { startMesh, until } from "../support/mesh.ts";
import { temporaryDirectory } from "../support/named.ts";
import { OWNER_PASSWORD, PostgresServer } from "../support/postgres-server.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("postgresql");
const SECTORS = 4;

/** Returns what starts a node with a new disk, or a mesh without nodes if it has no name. */
async function newStore(): Promise<(name?: string) => Promise<Mesh>> {
  const postgres = await PostgresServer.start({ durable: false });
  onTestFinished(() => postgres.stop());
  return (name) =>
    startMesh("conflict-reporting", {
      topology: { sectors: SECTORS, clustersPerSector: 1, agentsPerCluster: 1 },
      workers: 1,
      dataDir: temporaryDirectory(),
      store: { url: postgres.url(), password: OWNER_PASSWORD },
      ...(name && { nodes: { name } }),
    });
}

/** Causes one conflict in each sector, and waits until the log has them. */
async function causeConflicts(mesh: Mesh): Promise<void> {
  const total = (await mesh.conflicts.total()) + SECTORS;
  const message = { do: "conflict", detail: { type: "DATA_CONTRADICTION" } };
  await Promise.all(mesh.select("all").map((ref) => mesh.ask(ref, message, { timeoutMs: 30_000 })));
  await until("the log has them", async () => (await mesh.conflicts.total()) === total);
}

/** Waits until each node's status has this count, and so has the sum of their metrics. */
async function expectCount(count: number, ...meshes: Mesh[]): Promise<void> {
  const counts = (): unknown[] => [
    ...meshes.map((mesh) => mesh.status().conflictsLastHour),
    meshes.reduce((sum, mesh) => sum + (mesh.status("node").conflictsLastHour ?? 0), 0),
  ];
  await expect.poll(counts).toEqual(Array(meshes.length + 1).fill(count));
}

test("the count outlasts deploys in which the old and the new node overlap", async () => {
  const start = await newStore();
  await using first = await start("first");
  await causeConflicts(first);
  await using second = await start("second");
  await expectCount(SECTORS, first, second);
  await until("the second has sectors", () =>
    Array.from({ length: SECTORS }, (_, nth) => `sector-${nth + 1}`).some(
      (sector) => second.nodes?.hostOf(sector) === "second",
    ),
  );
  await causeConflicts(second);
  await expectCount(2 * SECTORS, first, second);
  await first.stop();
  await expectCount(2 * SECTORS, second);
  await using third = await start("third");
  await expectCount(2 * SECTORS, second, third);
});

test("a mesh without nodes counts what its predecessor on another disk has recorded", async () => {
  const start = await newStore();
  {
    await using old = await start();
    await causeConflicts(old);
  }
  await using mesh = await start();
  expect(mesh.status().conflictsLastHour).toBe(SECTORS);
  await causeConflicts(mesh);
  await expectCount(2 * SECTORS, mesh);
});
