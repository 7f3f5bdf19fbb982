// Several nodes whose shared store is PostgreSQL.
import { execFile } from "node:child_process";
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { gunzipSync } from "node:zlib";
import pg from "pg";
import { afterAll, beforeAll, expect, onTestFinished } from "vitest";
import { schemaSql } from "../../base/platform/databases/postgres-migrations.ts";
import { createMesh } from "../../dist/index.js";
import { NODES_SCHEMA } from "../../features/network/nodes/postgres/schema.ts";
import { Cable } from "../support/cable.ts";
import { pause, until } from "../support/mesh.ts";
import { temporaryDirectory } from "../support/named.ts";
import { NatsServer } from "../support/nats-server.ts";
import { partitionBank } from "../support/partitioned-bank.ts";
import { startPgBouncer } from "../support/pgbouncer.ts";
import { OWNER_PASSWORD, PostgresServer } from "../support/postgres-server.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("nats-server", "postgresql", "pgbouncer");
const deployed = (name) =>
  readFileSync(new URL(`../../deploy/postgres-${name}.sql`, import.meta.url), "utf8");
const KEYS = Array.from({ length: 24 }, (_, i) => `k${i}`);
const LONG_MS = 240_000;

let postgres: PostgresServer;
let databases = 0;
beforeAll(async () => {
  postgres = await PostgresServer.start({ durable: false });
});
afterAll(() => postgres?.stop());

const kindsOf = (
  version,
) => `import { defineKind } from "${new URL("../../dist/index.js", import.meta.url)}";
const state = () => ({ sum: 0 });
const actions = { add: (ctx, amount) => (ctx.state.sum += amount), sum: (ctx) => ctx.state.sum,
  async relay(ctx, key) { await ctx.sleep(1000); return ctx.get("account", key).add(1); } };
export const account = defineKind({ state, version: ${version}, migrate: (old) => old,
  index: ({ sum }) => ({ sum, ${version > 1 ? "isRich: sum > 0" : ""} }),
  actions: { ...actions, ${version > 1 ? "bonus: (ctx) => (ctx.state.sum += 100)" : "legacy() {}"} } });
${version > 1 ? "export const ledger = defineKind({ state, actions });" : ""}`;

async function startNats(hasJetStream = false) {
  const nats = await NatsServer.start([`-js=${hasJetStream}`]);
  onTestFinished(() => nats.stop());
  return nats;
}

/** An empty database, and a function that starts a node on it. */
async function newMesh(hasJetStream = false) {
  const [nats, root, database] = [
    await startNats(hasJetStream),
    temporaryDirectory(),
    `mesh_${databases++}`,
  ];
  postgres.sql(`CREATE DATABASE ${database}`);
  for (const version of [1, 2]) writeFileSync(join(root, `${version}.mjs`), kindsOf(version));
  async function start(
    name,
    {
      version = 1,
      kinds = join(root, `${version}.mjs`),
      url = postgres.url(database),
      maxActive = 600,
      ...nodes
    } = {},
  ) {
    const mesh = await createMesh({
      kinds,
      maxActive,
      workers: 1,
      watchdogMs: 60_000,
      log: "silent",
      dataDir: join(root, name),
      store: { url, password: OWNER_PASSWORD, node: name },
      nodes: {
        join: nats.url,
        secret: "s".repeat(32),
        name,
        leaseMs: 4000,
        drainMs: 100,
        ...nodes,
      },
    });
    // A test that expects its stop to fail has checked that already.
    onTestFinished(() => mesh.status().state === "stopped" || mesh.stop());
    return mesh;
  }
  return { start, database, root, nats };
}

const each = (mesh, action, options, kind = "account") =>
  Promise.all(KEYS.map((key) => mesh.get(kind, key, options)[action](1)));
const expectSums = (mesh, sum, kind) =>
  expect
    .poll(() => each(mesh, "sum", undefined, kind), { timeout: 90_000 })
    .toEqual(KEYS.map(() => sum));

test(
  "opens the database of a killed node: nodes schema 1, agents schema 2",
  async () => {
    const { start, database, root } = await newMesh();
    const fixture = (name) => new URL(`../fixtures/postgres-nodes/${name}`, import.meta.url);
    postgres.sql(gunzipSync(readFileSync(fixture("database.sql.gz"))).toString(), database);
    cpSync(fixture("mesh-id"), join(root, "two/journal/mesh-id"));
    const mesh = await start("two", { kinds: fixture("kinds.mjs") });
    const room = mesh.get("room", "a", { timeoutMs: 90_000 });
    expect([await room.line(1), await room.line(2)]).toEqual([
      "stored ".repeat(400),
      "only in the journal",
    ]);
    await expect.poll(() => room.left(), { timeout: 90_000 }).toEqual(["reader"]);
  },
  LONG_MS,
);

test(
  "runs through PgBouncer without JetStream, whatever the server's defaults, and needs no node's disk",
  async () => {
    const { start, database } = await newMesh();
    for (const setting of [
      "synchronous_commit = off",
      "extra_float_digits = -12",
      "timezone = 'Asia/Kathmandu'",
    ])
      postgres.sql(`ALTER DATABASE ${database} SET ${setting}`);
    const pooler = await startPgBouncer(postgres);
    onTestFinished(() => pooler.stop());
    const url = pooler.url(database);
    const nodes = await Promise.all(
      ["one", "two"].map((name) => start(name, { url, expected: 2 })),
    );
    expect(nodes[0].nodes.status()).toMatchObject({ sharedStore: "postgres", copied: true });
    for (const node of nodes) await each(node, "add");
    for (const node of nodes) await node.stop();
    await expectSums(await start("three", { url }), 2);
  },
  LONG_MS,
);

test(
  "a step on any node waits until the database has the scheduled call that leads to it",
  async () => {
    const { start, database, root } = await newMesh();
    const [kinds, effects] = [join(root, "steps.mjs"), join(root, "effects")];
    writeFileSync(effects, "");
    writeFileSync(
      kinds,
      `${kindsOf(1)}
      import { appendFileSync } from "node:fs";
      export const job = defineKind({ state, actions: { ...actions,
        later: (ctx, keys) => ctx.schedule.after(0, "payAll", keys),
        payAll: (ctx, keys) => Promise.all(keys.map((key) => ctx.get("job", key).pay())),
        pay: (ctx) => ctx.step("pay", () => appendFileSync(${JSON.stringify(effects)}, "x")),
      } });`,
    );
    const [mesh] = await Promise.all(
      ["one", "two"].map((name) => start(name, { kinds, expected: 2, leaseMs: 15_000 })),
    );
    await each(mesh, "add", undefined, "job");
    const url = Object.assign(new URL(postgres.url(database)), { password: OWNER_PASSWORD });
    const holder = new pg.Client(url.href);
    await holder.connect();
    await holder.query("BEGIN; LOCK mesh_30k_nodes.log_entries IN SHARE MODE");
    const scheduled = mesh.get("job", "first").later(KEYS);
    await pause(1000);
    const early = readFileSync(effects, "utf8");
    await holder.end();
    await scheduled;
    expect(early).toBe("");
    await expect
      .poll(() => readFileSync(effects, "utf8"), { timeout: 90_000 })
      .toHaveLength(KEYS.length);
  },
  LONG_MS,
);

test(
  "a change waits while the database is down, and a node can still stop then",
  async () => {
    const { start, database } = await newMesh();
    expect(deployed("nodes")).toBe(schemaSql(NODES_SCHEMA));
    for (const name of ["tables", "agents", "nodes", "agents"])
      postgres.sql(deployed(name), database);
    postgres.sql(`ALTER ROLE mesh_writer LOGIN PASSWORD $$${OWNER_PASSWORD}$$`);
    const mesh = await start("one", { url: postgres.url(database, "mesh_writer") });
    await each(mesh, "add");
    await postgres.kill();
    const calls = [{ timeoutMs: 120_000 }, { oneWay: true }].map((options) =>
      mesh.get("account", "k0", options).add(1),
    );
    const first = await Promise.race([...calls, pause(1500).then(() => "waits")]).finally(() =>
      postgres.run(),
    );
    expect([first, await Promise.all(calls)]).toEqual(["waits", [2, undefined]]);
    await postgres.kill();
    const cutOff = mesh
      .get("account", "k0")
      .add(1)
      .catch(({ code }) => code);
    await expect(mesh.stop({ deadlineMs: 200 }).finally(() => postgres.run())).rejects.toThrow(
      /before it had handed over the end of its journal/,
    );
    expect(await cutOff).toBe("MESH_STOPPED");
  },
  LONG_MS,
);

test(
  "the database refuses another mesh of the same name, and lets its own change the secret",
  async () => {
    const { start } = await newMesh();
    const first = await start("one");
    await each(first, "add");
    const secret = "t".repeat(32);
    await expect(start("stranger", { secret })).rejects.toThrow(/another join secret.*nodes\.mesh/);
    await expect(start("elsewhere", { join: (await startNats()).url })).rejects.toMatchObject({
      code: "MESH_OTHER_MESH",
    });
    await first.stop();
    await expectSums(await start("named", { secret, mesh: "other" }), 0);
    await expectSums(await start("one", { secret }), 1);
  },
  LONG_MS,
);

test(
  "a JetStream mesh stays there until it is moved, with all nodes stopped",
  async () => {
    const { start } = await newMesh(true);
    const one = await start("one", { sharedStore: "jetstream" });
    const two = await start("two");
    expect(two.nodes.status().sharedStore).toBe("jetstream");
    await each(one, "add");
    await each(two, "add", { oneWay: true });
    await two.stop();
    await expect(start("two", { sharedStore: "postgres" })).rejects.toThrow(
      "stop all its nodes first",
    );
    await one.stop();
    const moved = await Promise.all(
      ["one", "two"].map((name) => start(name, { sharedStore: "postgres", expected: 2 })),
    );
    await expectSums(moved[0], 2);
    expect((await start("three")).nodes.status().sharedStore).toBe("postgres");
  },
  LONG_MS,
);

test(
  "one-way calls of a new action or kind, or of a newer state, wait for a node that can run them",
  async () => {
    const { start } = await newMesh();
    const [old, upgraded] = await Promise.all([
      start("old", { expected: 2 }),
      start("new", { expected: 2, version: 2 }),
    ]);
    await Promise.all([
      each(upgraded, "bonus", { oneWay: true }),
      each(upgraded, "add", { oneWay: true }, "ledger"),
    ]);
    await expectSums(upgraded, 100);
    await expectSums(upgraded, 1, "ledger");
    await upgraded.stop();
    await until("the old node has all sectors", () => old.nodes.status().unhosted === 0, 60_000);
    await each(old, "add", { oneWay: true });
    const back = await start("new", { version: 2 });
    await expectSums(back, 101);
    expect(old.deadLetters.list().filter(({ durable }) => durable)).toEqual([]);
  },
  LONG_MS,
);

test(
  "direct calls, all and find of a new kind, action or index field succeed while an old node is up",
  async () => {
    const { start } = await newMesh();
    const old = await start("old");
    await each(old, "add");
    const upgraded = await start("new", { version: 2 });
    const patient = { timeoutMs: 90_000 };
    await upgraded.get("ledger", "k0", patient).add(1);
    expect([...(await upgraded.all("ledger").add(1)).values]).toEqual([["k0", 2]]);
    expect(await upgraded.get("account", "k1", patient).bonus()).toBe(101);
    // Only the old code has the action, and only the new code can read the state.
    await expect(old.get("account", "k1", patient).legacy()).rejects.toMatchObject({
      code: "MESH_UNKNOWN_ACTION",
    });
    const rich = [];
    for await (const { key } of upgraded.find("account", { isRich: true }, patient)) rich.push(key);
    expect(rich.sort()).toEqual([...KEYS].sort());
  },
  LONG_MS,
);

test(
  "a stop fails if its last messages cannot reach the node that stays",
  async () => {
    const { start, nats } = await newMesh();
    const cable = await Cable.to(nats.port);
    onTestFinished(() => cable.close());
    const [leaving, staying] = await Promise.all([
      start("a", { expected: 2, join: `nats://127.0.0.1:${cable.port}` }),
      start("b", { expected: 2 }),
    ]);
    await each(staying, "add");
    for (const direction of ["up", "down"]) cable.stall(direction);
    await pause(1500);
    await expect(leaving.stop({ deadlineMs: 3000 })).rejects.toMatchObject({
      code: "MESH_HANDOVER",
    });
    await expectSums(staying, 1);
  },
  LONG_MS,
);

test(
  "an action that a handover interrupts while its call waits for the same handover makes that call once",
  async () => {
    const { start } = await newMesh();
    // One sector, so the callee leaves with its caller.
    const small = { maxActive: 8, drainMs: 4000 };
    const [leaving, staying] = [await start("a", small), await start("b", small)];
    const relayed = staying.get("account", "k0", { timeoutMs: 90_000 }).relay("k1");
    await until("the action has begun", () => leaving.named.rowOf("account:k0") >= 0);
    await leaving.stop({ deadlineMs: 60_000 });
    expect([await relayed, await staying.get("account", "k1").sum()]).toEqual([1, 1]);
  },
  LONG_MS,
);

test("a node that loses the database, but not NATS, loses no transfer and answers no stale read", async () => {
  const { violation } = await partitionBank([
    ["postgres cut", 0],
    ["database restart", 0],
  ]);
  expect(violation).toBeUndefined();
}, 600_000);

test("doctor says which servers may lose what they acknowledge", async () => {
  async function grades(...flags) {
    const args = [
      fileURLToPath(new URL("../../runtime/index.js", import.meta.url)),
      "doctor",
      "--json",
      ...flags,
    ];
    const env = { ...process.env, MESH_STORE_PASSWORD: OWNER_PASSWORD };
    const { stdout } = await promisify(execFile)(process.execPath, args, {
      env,
      cwd: temporaryDirectory(),
    }).catch((failed) => failed);
    return Object.fromEntries(
      JSON.parse(stdout).checks.map(({ name, grade, found }) => [name, `${grade} ${found}`]),
    );
  }
  const { url } = await startNats(true);
  expect((await grades("--join", url)).nats).toMatch(/^(fail|warn) JetStream .*sync/);
  const both = await grades("--join", url, "--store", postgres.url());
  expect(`${both.nats}; ${both.postgres}`).toMatch(/^ok .*only carries messages; fail fsync/);
});
