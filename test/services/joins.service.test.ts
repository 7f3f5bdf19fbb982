// What becomes of open requests to services when a second node joins, with a real PostgreSQL.
import type { ServerResponse } from "node:http";
import { join } from "node:path";
import { expect, onTestFinished } from "vitest";
import { createMesh, until } from "../support/mesh.ts";
import { answer, MockService } from "../support/mock-service.ts";
import { kindsModule, temporaryDirectory } from "../support/named.ts";
import { OWNER_PASSWORD, PostgresServer } from "../support/postgres-server.ts";
import { testWith } from "../support/programs.ts";

const KEYS = Array.from({ length: 8 }, (_, i) => `s${i}`);
const WAIT_MS = 120_000;

const JOB = `export const job = defineKind({
  state: () => ({ answer: null }),
  actions: {
    async go(ctx) {
      const { answer } = await ctx.delegate(["late", "work", ctx.key], { to: "late:*" });
      ctx.state.answer = answer.state;
    },
    answer: { read: (ctx) => ctx.state.answer },
  },
});`;

async function mock(): Promise<MockService> {
  const server = await new MockService().start();
  onTestFinished(() => server.stop());
  return server;
}

function kindAt({ url }: MockService, keys: readonly string[]) {
  return { http: { members: Object.fromEntries(keys.map((key) => [key, `${url}/${key}`])) } };
}

testWith("postgresql")(
  "a join sends no task twice, and all reports no service that got its request as skipped",
  async () => {
    const postgres = await PostgresServer.start({ durable: false });
    onTestFinished(() => postgres.stop());
    const [tasked, gathered, late] = await Promise.all([mock(), mock(), mock()]);
    const unanswered: ServerResponse[] = [];
    for (const server of [tasked, gathered]) server.onPost = (each) => unanswered.push(each);
    late.onProbe = answer(502);
    const [root, kinds] = [temporaryDirectory(), kindsModule(JOB)];
    const start = async (name: string) => {
      const mesh = await createMesh({
        kinds,
        remoteKinds: {
          tasked: kindAt(tasked, KEYS),
          gathered: kindAt(gathered, KEYS),
          late: kindAt(late, ["only"]),
        },
        heartbeatMs: 1000,
        maxActive: 256,
        workers: 1,
        watchdogMs: 60_000,
        log: "silent",
        dataDir: join(root, name),
        store: { url: postgres.url(), password: OWNER_PASSWORD },
        nodes: { name, leaseMs: 15_000, drainMs: 100 },
      });
      onTestFinished(() => mesh.stop({ deadlineMs: 0 }), WAIT_MS);
      return mesh;
    };
    const a = await start("a");
    const countUp = async () => (await a.listAgents({ state: "active" })).length;
    await until("the services are up", async () => (await countUp()) === 2 * KEYS.length, WAIT_MS);

    // The tasks of these runs stay in the queue of node a, because their service is down.
    for (const key of KEYS) await a.get("job", key, { oneWay: true }).go();
    const tasks = KEYS.map((key) =>
      a
        .any("tasked", { timeoutMs: WAIT_MS })
        .work(key)
        .catch((error) => error.code),
    );
    const all = a.all("gathered", { timeoutMs: WAIT_MS, windowMs: WAIT_MS }).work();
    await until("the requests have arrived", () => unanswered.length === 2 * KEYS.length, WAIT_MS);
    for (const server of [tasked, gathered]) server.onPost = answer(200, "done");

    await start("b");
    const movedOf = (kind: string) =>
      KEYS.filter((key) => a.nodes.hostOf(`${kind}:${key}`) === "b");
    const haveMoved = () => ["tasked", "gathered", "job"].every((kind) => movedOf(kind).length > 0);
    await until("agents of each kind have moved", haveMoved, WAIT_MS);
    for (const response of unanswered) response.end("done");
    late.onProbe = answer(200);

    const results = new Set(await Promise.all(tasks));
    expect.soft(results).toContain("MESH_CALL_UNCERTAIN");
    expect.soft(tasked.posts.map(({ body }) => JSON.parse(body)).sort()).toEqual(KEYS);

    const { outcomes, ready, failed } = await all;
    expect.soft(outcomes.get(movedOf("gathered")[0])).not.toHaveProperty("status", "skipped");
    expect.soft([ready + failed, gathered.posts.length]).toEqual([KEYS.length, KEYS.length]);
    for (const outcome of outcomes.values())
      if (outcome.status === "failed") expect(outcome.error.code).toBe("MESH_CALL_UNCERTAIN");

    for (const key of KEYS) {
      const hasEnded = async () => (await a.get("job", key).answer()) !== null;
      await until(`the run of ${key} has ended`, hasEnded, WAIT_MS);
    }
    // This one is behind whatever the moved runs have left in the queue.
    await a.any("late", { timeoutMs: WAIT_MS }).work("the last");
    expect(late.posts.map(({ body }) => JSON.parse(body)).sort()).toEqual([...KEYS, "the last"]);
  },
  300_000,
);
