// Nodes of one mesh that keep their conflicts in one store.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { assert } from "vitest";
import type { Mesh } from "../../index.ts";
import { startMesh, until } from "../support/mesh.ts";
import { NatsServer } from "../support/nats-server.ts";
import { OWNER_PASSWORD, PostgresServer } from "../support/postgres-server.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("nats-server", "postgresql");

test("a conflict is resolved on the node that recorded it, whichever node gets the request", async () => {
  const postgres = await PostgresServer.start({ durable: false });
  const server = await NatsServer.start();
  const root = mkdtempSync(join(tmpdir(), "mesh-nodes-store-"));
  const start = (node: string): Promise<Mesh> =>
    startMesh("conflict-reporting", {
      topology: { sectors: 2, clustersPerSector: 1, agentsPerCluster: 3 },
      workers: 1,
      dataDir: join(root, node),
      store: { url: postgres.url(), password: OWNER_PASSWORD, node: `store-${node}` },
      nodes: { join: server.url, name: node, expected: 2, secret: "the same for both, ".repeat(2) },
    });
  const [a, b] = await Promise.all([start("a"), start("b")]);
  try {
    const sector = a.nodes?.hostOf("sector-1") === "a" ? "sector-1" : "sector-2";
    const recorded = new Promise<string>((resolve) => {
      a.conflicts.on("recorded", ({ conflictId }) => resolve(conflictId));
    });
    const detail = { type: "DATA_CONTRADICTION", expected: 1, received: 2 };
    a.tell(`${sector}/cluster-1/agent-1`, { do: "conflict", detail });
    const conflictId = await recorded;
    await until("a asks people", async () => (await a.inbox.list()).length === 1);
    assert.equal((await b.conflicts.get(conflictId))?.elsewhere, "store-a");
    await b.conflicts.resolve(conflictId, { outcome: "by hand" });
    assert.equal((await a.conflicts.get(conflictId))?.state, "resolved");
    await until("its review is closed", async () => (await a.inbox.list()).length === 0);
    assert.lengthOf(await b.conflicts.list(), 1);
  } finally {
    await Promise.all([a.stop(), b.stop()]);
    await Promise.all([postgres.stop(), server.stop()]);
    rmSync(root, { recursive: true, force: true });
  }
}, 60_000);
