// Chains of awaited calls that cross between nodes which have too few rows for them.
import { join } from "node:path";
import { expect, onTestFinished } from "vitest";
import { createMesh } from "../../dist/index.js";
import { layeredChains } from "../support/layered-chains.ts";
import { temporaryDirectory } from "../support/named.ts";
import { OWNER_PASSWORD, PostgresServer } from "../support/postgres-server.ts";
import { testWith } from "../support/programs.ts";

const CHAINS = 100;

testWith("postgresql")(
  "chains of eight calls all end on two full nodes, also if they share agents",
  async () => {
    const [postgres, root] = [await PostgresServer.start({ durable: false }), temporaryDirectory()];
    onTestFinished(() => postgres.stop());
    postgres.sql("CREATE DATABASE mesh");
    async function start(name: string) {
      const mesh = await createMesh({
        kinds: new URL("../agents/load-kinds.mjs", import.meta.url),
        dataDir: join(root, name),
        log: "silent",
        maxActive: 32,
        workers: 1,
        watchdogMs: 60_000,
        store: { url: postgres.url("mesh"), password: OWNER_PASSWORD },
        nodes: { name, expected: 2, leaseMs: 10_000, drainMs: 100 },
      });
      onTestFinished(() => mesh.stop());
      return mesh;
    }
    const [mesh] = await Promise.all([start("one"), start("two")]);
    const count = (_, key: number) =>
      mesh.get("branch", String(key), { timeoutMs: 120_000 }).count(Array(8).fill(1));
    const counts = await Promise.all(Array.from({ length: CHAINS }, count));
    expect(counts).toEqual(Array(CHAINS).fill(9));

    const shared = layeredChains(3 * CHAINS, 40, 1);
    const follow = ([root, ...rest]: string[]) =>
      mesh.get("branch", root, { timeoutMs: 120_000 }).follow(rest);
    expect(await Promise.all(shared.map(follow))).toEqual(shared.map(({ length }) => length));
  },
  180_000,
);
