// Reloading agent modules on several nodes.
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { assert } from "vitest";
import type { Answer, ReloadResult } from "../../index.ts";
import { until } from "../support/mesh.ts";
import { NodeProcess } from "../support/mesh-node.ts";
import { NatsServer } from "../support/nats-server.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("nats-server");

test("reloads only the intended one of two modules with the same name, even if a node leaves meanwhile", async () => {
  const folder = mkdtempSync(join(tmpdir(), "mesh-nodes-reload-"));
  const kinds = ["edge", "gpu"];
  const fileOf = (kind: string): string => join(folder, kind, "agent.mjs");
  const write = (kind: string, version: number): void =>
    writeFileSync(
      fileOf(kind),
      `export default { init: () => 0, receive: () => ({ state: 1, value: "${kind} ${version}" }) };`,
    );
  for (const kind of kinds) {
    mkdirSync(join(folder, kind));
    write(kind, 1);
  }
  const [edge, gpu] = kinds.map((kind) => pathToFileURL(fileOf(kind)).href);
  const server = await NatsServer.start();
  const options = {
    agent: { CLASS_A_EDGE: edge, default: gpu },
    topology: {
      sectors: 4,
      clustersPerSector: 1,
      agentsPerCluster: 4,
      classes: { CLASS_A_EDGE: 1, CLASS_D_GPU: 1 },
    },
  };
  const nodes = ["a", "b"].map((name) => new NodeProcess(name, server.url, options));
  const [a, b] = nodes;
  /** The versions of all agents, as seen from both nodes. */
  const versions = async (): Promise<readonly unknown[]> => {
    const found = new Set<unknown>();
    for (let sector = 1; sector <= 4; sector++)
      for (let agent = 1; agent <= 4; agent++) {
        const address = `sector-${sector}/cluster-1/agent-${agent}`;
        const answer = await a.do<Answer>("ask", address, {}, { timeoutMs: 8_000 });
        found.add(answer.state === 1 ? answer.value : answer);
      }
    return [...found].sort();
  };
  try {
    await Promise.all(nodes.map(({ ready }) => ready));
    for (const kind of kinds) write(kind, 2);
    const [first] = await a.do<ReloadResult[]>("reload", fileOf("edge"), { windowMs: 100 });
    assert.equal(first.outcome, "reloaded");
    assert.deepEqual(await versions(), ["edge 2", "gpu 1"]);
    write("edge", 3);
    const reloaded = a.do<ReloadResult[]>("reload", fileOf("edge"), { windowMs: 6_000 });
    const isUnderWay = async (): Promise<boolean> => (await versions()).includes("edge 3");
    await until("it is under way", isUnderWay);
    await b.do("stop");
    const [second] = await reloaded;
    assert.equal(second.outcome, "reloaded", second.why);
    assert.deepEqual(await versions(), ["edge 3", "gpu 1"]);
  } finally {
    await Promise.all(nodes.map((node) => node.kill()));
    await server.stop();
    rmSync(folder, { recursive: true, force: true });
  }
}, 60_000);
