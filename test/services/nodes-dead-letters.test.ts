// Stored dead letters of several nodes go into one frozen file, and come out of it once.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished } from "vitest";
import { NatsServer } from "../../bench/harness/nats-server.ts";
import { call, startMesh, until } from "../support/mesh.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("nats-server");
const AGENTS = ["sector-1/cluster-1/agent-1", "sector-2/cluster-1/agent-1"];
const topology = { sectors: 2, clustersPerSector: 1, agentsPerCluster: 2 };

test("nodes that start from a snapshot restore each of its dead letters once", async () => {
  await using server = await NatsServer.start();
  const root = mkdtempSync(join(tmpdir(), "nodes-letters-"));
  onTestFinished(() => rmSync(root, { recursive: true, force: true }));
  const startNodes = (mesh, options = {}) =>
    Promise.all(
      ["a", "b"].map(async (name) => {
        const nodes = { join: server.url, name, mesh, expected: 2, leaseMs: 10_000 };
        const dataDir = join(root, `${mesh}-${name}`);
        return startMesh("bank", {
          topology,
          workers: 1,
          trust: "off",
          dataDir,
          nodes,
          ...options,
        });
      }),
    );
  const stopAll = (nodes) => Promise.all(nodes.map((node) => node.stop({ deadlineMs: 1000 })));

  const before = await startNodes("before");
  onTestFinished(() => stopAll(before));
  for (const [i, agent] of AGENTS.entries())
    await before[0].tell(agent, { add: i + 1 }, { durable: true, ttlMs: 0.001 });
  await until("both letters", () => before[0].deadLetters.list().length === 2);
  const { cut } = await before[0].liveCut();
  await stopAll(before);

  const after = await startNodes("after", { from: cut });
  try {
    await until("both letters", () => after.every((node) => node.deadLetters.list().length >= 2));
    const letters = after[0].deadLetters.list();
    expect(letters.map(({ message }) => message.add).sort()).toEqual([1, 2]);
    for (const { id, node } of letters)
      expect(await after[0].deadLetters.replay(id, node)).toBe(true);
    for (const [i, agent] of AGENTS.entries())
      await until("the replay", async () => (await call(after[0], agent, {})) === i + 1);
  } finally {
    await stopAll(after);
  }
}, 120_000);
