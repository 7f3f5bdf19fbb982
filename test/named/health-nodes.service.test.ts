// Health and routes by name across two nodes, with a real PostgreSQL.
import { join } from "node:path";
import { expect, onTestFinished } from "vitest";
import { joinMesh } from "../../dist/features/client/node.js";
import { serveMesh } from "../../dist/index.js";
import { createMesh, until } from "../support/mesh.ts";
import { temporaryDirectory } from "../support/named.ts";
import { OWNER_PASSWORD, PostgresServer } from "../support/postgres-server.ts";
import { testWith } from "../support/programs.ts";

const KEYS = Array.from({ length: 12 }, (_, i) => `Key ${i}`);
const joinToken = "a-join-token-for-the-tests";

testWith("postgresql")(
  "either node lists, heals, freezes and routes around the agents of the other",
  async () => {
    const postgres = await PostgresServer.start({ durable: false });
    onTestFinished(() => postgres.stop());
    const root = temporaryDirectory();
    const start = async (name: string) => {
      const mesh = await createMesh({
        kinds: new URL("../agents/pool-kinds.mjs", import.meta.url),
        remoteKinds: { lamp: { joinToken } },
        maxActive: 128,
        workers: 1,
        watchdogMs: 60_000,
        log: "silent",
        dataDir: join(root, name),
        store: { url: postgres.url(), password: OWNER_PASSWORD },
        nodes: { name, expected: 2, leaseMs: 15_000 },
      });
      onTestFinished(() => mesh.stop({ deadlineMs: 0 }), 60_000);
      return mesh;
    };
    const [a, b] = await Promise.all([start("a"), start("b")]);
    await Promise.all(KEYS.map((key) => a.get("clerk", key).work()));
    const far = KEYS.find((key) => b.named.rowOf(`clerk:${key}`) >= 0);

    a.route.avoid(`clerk:${far}`);
    await until("b knows", () => b.route.list().length === 1, 60_000);
    for (const node of [a, b]) {
      const { ready, outcomes } = await node.all("clerk").work();
      expect([ready, outcomes.get(far)]).toMatchObject([KEYS.length - 1, { reason: "avoided" }]);
    }
    a.route.avoid("clerk:*");
    await until("b knows", () => b.route.list().length === 2, 60_000);
    for (const node of [a, b]) await expect(node.all("clerk").work()).rejects.toThrow("12 avoided");
    expect(b.route.allow("clerk:*")).toBe(true);
    expect(b.route.allow(`clerk:${far}`)).toBe(true);
    await until("a knows", () => a.route.list().length === 0, 60_000);
    expect((await a.all("clerk").work()).ready).toBe(KEYS.length);

    await a.get("clerk", far).behave({ fails: true });
    await expect(a.get("clerk", far).work()).rejects.toThrow("out of paper");
    const listed = await a.listAgents({ worst: true });
    expect(listed.map(({ agentId }) => agentId).sort()).toEqual(
      KEYS.map((key) => `clerk:${key}`).sort(),
    );
    expect(listed[0]).toMatchObject({
      agentId: `clerk:${far}`,
      lastError: { message: expect.stringContaining("out of paper") },
    });

    const server = await serveMesh(a, { port: 0 });
    onTestFinished(() => server.close());
    const key = KEYS.find((each) => a.nodes.hostOf(`lamp:${each}`) === "b");
    const options = { url: server.origin, kind: "lamp", key, joinToken, keyStore: new Map() };
    await (await joinMesh({ ...options, onStatus() {} })).close();
    const fleet = () => a.listAgents({ remote: true });
    await until("it is down", async () => (await fleet())[0]?.downReason === "unreachable", 60_000);
    for (const target of ["auto", "lamp:*", `lamp:${key}`])
      expect(await a.heal(target)).toMatchObject({
        healthy: false,
        failed: [{ subject: `lamp:${key}` }],
      });

    const name = `clerk:${far}`;
    const isSkipped = async () => {
      const { skips } = await a.forecast({ payload: ["clerk", "work"] }, { select: "clerk:*" });
      return skips.some(({ reason }) => reason === "frozen");
    };
    await a.freeze(name);
    await until("a skips it", isSkipped, 60_000);
    await b.stop();
    await until("a runs it", () => a.nodes.hostOf(name) === "a", 60_000);
    const call = a.get("clerk", far, { timeoutMs: 120_000 }).double(2);
    const queued = async () => (await a.listAgents({ within: name }))[0]?.currentQueueDepth === 1;
    await until("its call waits", queued, 60_000);
    await until("it is still skipped", isSkipped, 60_000);
    await a.thaw(name);
    expect(await call).toBe(4);
  },
  300_000,
);
