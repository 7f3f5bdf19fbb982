// Refusals, failures and restarts of agents that another node runs.
import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect } from "vitest";
import type { Mesh } from "../../index.ts";
import { call, startMesh } from "../support/mesh.ts";
import { NatsServer } from "../support/nats-server.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("nats-server");
const AGENTS = ["sector-1/cluster-1/agent-1", "sector-2/cluster-1/agent-1"];

function startNode(name: string, server: NatsServer): Promise<Mesh> {
  return startMesh("account", {
    topology: { sectors: 2, clustersPerSector: 1, agentsPerCluster: 2 },
    workers: 1,
    dataDir: mkdtempSync(join(tmpdir(), "state-")),
    nodes: { join: server.url, name, expected: 2, leaseMs: 20_000, secret: "s".repeat(43) },
  });
}

test("refusals reach the caller, and stored states survive a failure and an undone restart", async () => {
  await using server = await NatsServer.start();
  const [first, second] = await Promise.all([startNode("a", server), startNode("b", server)]);
  await using a = first;
  await using b = second;
  expect([a, b].map((node) => node.status().workers[0].agents)).toEqual([2, 2]);
  const refusing = { next: "return-refusal" };
  for (const address of AGENTS) {
    await call(a, address, { add: 100 });
    await expect(call(a, address, refusing)).rejects.toMatchObject({
      name: "RefusalError",
      code: "NO_FUNDS",
      address,
    });
    await expect(call(a, address, { add: 1, next: "throw" })).rejects.toThrow(/malformed/);
  }
  const { resetId = "", statesReset } = await a.restart("orchestrator", { keepState: false });
  expect(statesReset).toBe(2);
  await b.restart("orchestrator", { restore: resetId });
  for (const address of AGENTS) expect(await call(a, address, {})).toBe(100);
  const result = await a.scatterGather({ payload: refusing, at: "now" });
  expect(result).toMatchObject({ addressed: 4, refused: 4, failed: 0, conflict: 0 });
}, 120_000);
