// Named agents on several nodes, with a real NATS server and a real PostgreSQL.
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, onTestFinished } from "vitest";
import { schemaSql } from "../../base/platform/databases/postgres-migrations.ts";
import { readStore } from "../../base/platform/databases/store-plan.ts";
import { createMesh, readCut } from "../../dist/index.js";
import { AGENTS_SCHEMA } from "../../features/named/stores/postgres-schema.ts";
import { PostgresStore } from "../../features/named/stores/postgres-store.ts";
import { Bank } from "../support/bank.ts";
import { Cable } from "../support/cable.ts";
import { until } from "../support/mesh.ts";
import { temporaryDirectory } from "../support/named.ts";
import { NatsServer } from "../support/nats-server.ts";
import { OWNER_PASSWORD, PostgresServer } from "../support/postgres-server.ts";
import { testWith } from "../support/programs.ts";
import { recordsOf, storeContract, stored } from "../support/store-contract.ts";

const test = testWith("nats-server", "postgresql");
const deployed = (name) => readFileSync(new URL(`../../deploy/${name}`, import.meta.url), "utf8");

let postgres: PostgresServer;
let meshes = 0;
/** Connects as the least privileged role. */
const storeOption = () => ({ url: postgres.url("postgres", "mesh_writer"), password: "w" });

beforeAll(async () => {
  postgres = await PostgresServer.start({ durable: false });
  postgres.sql(deployed("postgres-tables.sql"));
  postgres.sql(deployed("postgres-agents.sql"));
  postgres.sql("ALTER ROLE mesh_writer LOGIN PASSWORD 'w'");
});
afterAll(() => postgres?.stop());

describe("the PostgreSQL store", () => {
  async function open(mesh = `mesh-${meshes++}`, isCopied = () => true) {
    const store = await PostgresStore.open({
      plan: readStore(storeOption(), {}),
      mesh,
      sectors: 2,
      isCopied,
    });
    onTestFinished(() => store.close());
    for (const sector of [0, 1]) expect(await store.acquire(sector, () => true)).toBe(true);
    return store;
  }

  storeContract(open, test);

  test("has the tables of deploy/postgres-agents.sql (npm run docs:sql)", () => {
    expect(deployed("postgres-agents.sql")).toBe(schemaSql(AGENTS_SCHEMA));
  });

  test("opens a database of schema 1", async () => {
    postgres.sql("CREATE DATABASE schema_1");
    const fixture = new URL("../fixtures/named-agents/postgres.sql", import.meta.url);
    postgres.sql(readFileSync(fixture, "utf8"), "schema_1");
    const plan = readStore({ url: postgres.url("schema_1"), password: OWNER_PASSWORD }, {});
    const store = await PostgresStore.open({ plan, mesh: "fixture", sectors: 2 });
    onTestFinished(() => store.close());
    expect(await recordsOf(store, "lamp:porch", "room:küche")).toEqual(["on", "warm"]);
    expect(Buffer.from(await store.loadBody("room:küche", 3)).toString()).toBe("large state");
    expect(await store.counts()).toEqual({ lamp: 1, room: 1 });
    const due = await store.due({ fromHash: 0, toHash: 2 ** 32, limit: 10 });
    expect(due).toEqual([{ name: "lamp:porch", dueMs: 5000 }]);
  });

  test("takes writes only from a sector's latest holder, once its journal is copied", async () => {
    const [low, high] = [0, 2 ** 31].map(
      (hash) => (text) => stored(`a:${hash}`, 1, text, { hash }),
    );
    let isCopied = true;
    const earlier = await open("fenced", () => isCopied);
    const later = await open("fenced");
    expect(await earlier.acquire(0, () => false)).toBe(false);
    expect(await earlier.acquire(1, () => true)).toBe(true);
    expect(await later.save([low("later"), high("later")])).toEqual([high().name]);
    expect(await earlier.save([low("earlier"), high("earlier")])).toEqual([low().name]);
    await expect(earlier.saveBody("a:0", 0, 2, new Uint8Array(1))).rejects.toThrow("taken over");
    later.release(0);
    expect(await later.save([low(undefined)])).toEqual([low().name]);
    isCopied = false;
    await expect(earlier.save([high("uncopied")])).rejects.toMatchObject({ code: "MESH_STORE" });
    expect(await recordsOf(later, low().name, high().name)).toEqual(["later", "earlier"]);
  });

  test("archives agents for a snapshot or a fresh start, and deletes none", async () => {
    const store = await open("reset");
    await store.save([stored("a:1", 1, "in the cut")]);
    const dump = await store.dump();
    await store.save([stored("a:1", 2, "later")]);
    await store.reset("cut", dump, () => false);
    expect(await recordsOf(store, "a:1")).toEqual(["later"]);
    for (const _node of [1, 2]) await store.reset("cut", dump, () => true);
    expect([await recordsOf(store, "a:1"), await store.counts()]).toEqual([
      ["in the cut"],
      { a: 1 },
    ]);
    await store.reset(undefined, [], () => true);
    expect(await store.counts()).toEqual({});
    const kept =
      "SELECT count(*) FROM mesh_30k_agents.agents JOIN mesh_30k_agents.spaces ON id = space";
    expect(postgres.sql(`${kept} WHERE mesh = 'reset'`)).toBe("2");
  });
});

test("a fan-out into blocked agents delays no other agent on either node, and drains", async () => {
  const nats = await NatsServer.start();
  onTestFinished(() => nats.stop());
  const [root, mesh] = [temporaryDirectory(), `mesh-${meshes++}`];
  const start = (name) =>
    createMesh({
      kinds: new URL("../agents/fan-out-kinds.mjs", import.meta.url),
      maxActive: 600,
      workers: 1,
      custodyBytes: 8 * 1024 * 1024,
      log: "silent",
      dataDir: join(root, name),
      store: { ...storeOption(), node: `${mesh}-${name}` },
      nodes: { join: nats.url, mesh, secret: "the same for all nodes, ".repeat(2), name },
    });
  await using one = await start("one");
  await using two = await start("two");
  const isBalanced = (node) => {
    const { nodes, unhosted } = node.status().nodes;
    return (
      nodes.length === 2 && unhosted === 0 && Math.abs(nodes[0].sectors - nodes[1].sectors) <= 1
    );
  };
  await until("sectors on both", () => [one, two].every(isBalanced), 60_000);
  const keys = Array.from({ length: 20 }, (_, i) => `u${i}`);
  const kept = (node, prefix = "") =>
    Promise.all(keys.map((key) => node.get("archive", prefix + key).kept()));
  const gate = join(root, "open");
  for (const key of keys) await one.get("archive", key, { oneWay: true }).waitFor(gate);
  for (let i = 0; i < 40; i++) await one.get("campaign", `c${i}`).send();
  const overflowed = () =>
    [one, two].reduce((sum, node) => sum + (node.status("node").overflow?.messages ?? 0), 0);
  await until("the backlog", () => overflowed() > 400, 60_000);
  for (const node of [one, two]) expect(await kept(node, "other-")).toEqual(keys.map(() => 0));
  const hosts = await Promise.all(
    keys.map(async (key) => (await one.why(`archive:${key}`)).worker),
  );
  expect(new Set(hosts).size).toBe(2);
  writeFileSync(gate, "");
  await until("all documents", async () => (await kept(two)).every((each) => each >= 40), 120_000);
  expect(await kept(one)).toEqual(keys.map(() => 40));
}, 240_000);

test("one node exports, imports and destroys the agents of both, and both compact their journals", async () => {
  const nats = await NatsServer.start();
  onTestFinished(() => nats.stop());
  const [root, mesh] = [temporaryDirectory(), `mesh-${meshes++}`];
  const start = (name) =>
    createMesh({
      kinds: new URL("../agents/transfer-kinds.mjs", import.meta.url),
      maxActive: 200,
      workers: 1,
      log: "silent",
      dataDir: join(root, name),
      store: { ...storeOption(), node: `${mesh}-${name}` },
      nodes: { join: nats.url, mesh, secret: "the same for all nodes, ".repeat(2), name },
    });
  await using one = await start("one");
  await using two = await start("two");
  const isBalanced = (node) => {
    const { nodes, unhosted } = node.status().nodes;
    return (
      nodes.length === 2 && unhosted === 0 && Math.abs(nodes[0].sectors - nodes[1].sectors) <= 1
    );
  };
  await until("sectors on both", () => [one, two].every(isBalanced), 60_000);
  const keys = Array.from({ length: 20 }, (_, i) => `k${i}`);
  const valueFor = (i) => (i < 2 ? "x".repeat(700_000) : i);
  await two.named.import(
    keys.flatMap((key, i) =>
      [
        { kind: "room", key, state: { owner: i % 2, value: valueFor(i) } },
        { kind: "room", key, table: "lines", row: 1, value: key },
      ].map((line) => `${JSON.stringify(line)}\n`),
    ),
  );
  for (const key of keys) await two.get("room", key).contents();
  expect(keys.some((key) => two.named.rowOf(`room:${key}`) >= 0)).toBe(true);
  const copied = await one.named.import(one.named.export("room"), { as: "channel" });
  expect(copied).toEqual({ agents: 20, rows: 20, replaced: 0 });
  expect(await one.named.ranking({ by: "size", kind: "room", limit: 2 })).toSatisfy(
    (largest) => largest.length === 2 && largest.every(({ bytes }) => bytes > 700_000),
  );
  expect(await one.named.destroy("room", { where: { owner: 1 } })).toBe(10);
  await Promise.all([one.named.compact(), two.named.compact()]);
  await two.get("channel", "k5").fill({ value: 5 });
  await two.stop();
  for (const [i, key] of keys.entries())
    expect(await one.get("channel", key).contents()).toMatchObject({
      state: { value: valueFor(i) },
      lines: [[1, key]],
    });
  await one.named.flush();
  expect(await one.named.counts()).toMatchObject({ room: { stored: 10 }, channel: { stored: 20 } });
}, 240_000);

test("rows, index fields and finished steps move between nodes, and are in their frozen file", async () => {
  const nats = await NatsServer.start();
  onTestFinished(() => nats.stop());
  const [root, mesh] = [temporaryDirectory(), `mesh-${meshes++}`];
  const common = {
    kinds: new URL("../agents/table-kinds.mjs", import.meta.url),
    workers: 1,
    log: "silent",
  };
  const start = (name) =>
    createMesh({
      ...common,
      maxActive: 200,
      dataDir: join(root, name),
      store: { ...storeOption(), node: `${mesh}-${name}` },
      nodes: { join: nats.url, mesh, secret: "the same for all nodes, ".repeat(2), name },
    });
  const sizes = async (node, count) => [
    ...(await node.all("book", { where: { count } }).sizes()).values.values(),
  ];
  const [log, gate] = [join(root, "steps"), join(root, "gate")];
  writeFileSync(log, "");
  await using one = await start("one");
  for (let i = 0; i < 12; i++) {
    await one.get("book", `b${i}`).fill(50, 100);
    await one.get("book", `b${i}`, { oneWay: true }).work(log, gate);
  }
  await until("the steps", () => readFileSync(log).length === 12, 60_000);
  await using two = await start("two");
  await until(
    "sectors on both",
    () => two.status().nodes.nodes.filter(({ sectors }) => sectors > 0).length === 2,
    90_000,
  );
  writeFileSync(gate, "");
  await until("the calls", async () => (await sizes(two, 51)).length === 12, 90_000);
  await one.stop();
  expect(await sizes(two, 51)).toEqual(Array(12).fill([51, 51]));
  expect(readFileSync(log).length).toBe(12);
  await two.freeze("all", { file: join(root, "frozen.mesh") });
  await using copy = await createMesh({
    ...common,
    from: await readCut(join(root, "frozen.mesh")),
  });
  expect(await sizes(copy, 51)).toEqual(Array(12).fill([51, 51]));
}, 240_000);

test("a large row is stored once, and the next node reads it after a takeover", async () => {
  // Of its own, because the other tests' role has no rights in the schema that this owner creates.
  postgres.sql("CREATE DATABASE large_rows");
  const [root, mesh] = [temporaryDirectory(), `mesh-${meshes++}`];
  const start = (name) =>
    createMesh({
      kinds: new URL("../agents/table-kinds.mjs", import.meta.url),
      workers: 1,
      log: "silent",
      maxActive: 200,
      dataDir: join(root, name),
      store: { url: postgres.url("large_rows"), password: OWNER_PASSWORD, node: `${mesh}-${name}` },
      nodes: { mesh, name },
    });
  await using one = await start("one");
  await one.get("book", "large").fill(2, 400_000);
  const { store } = one.named;
  const isTrimmed = async () => (await store.loadBody("book:large", 1))?.length < 10_000;
  await until("the body has lost its rows", isTrimmed, 60_000);
  // Without another node there is no handover, so the next one starts from the journal's copy.
  await one.stop();
  await using two = await start("two");
  expect(await two.get("book", "large").sizes()).toEqual([2, 2]);
}, 240_000);

describe("bank transfers", () => {
  /** Returns a function that starts a node of one mesh, always with the same data directory. */
  async function nodesOf(bank) {
    const nats = await NatsServer.start();
    onTestFinished(() => nats.stop());
    const [root, mesh] = [temporaryDirectory(), `mesh-${meshes++}`];
    const secret = "the same for all nodes, ".repeat(2);
    const nodes = { join: nats.url, mesh, secret, leaseMs: 4000 };
    const start = (name, more = {}) =>
      bank.start({
        maxActive: 32,
        workers: 2,
        dataDir: join(root, name),
        store: { ...storeOption(), node: `${mesh}-${name}` },
        nodes: { ...nodes, name },
        ...more,
      });
    return Object.assign(start, { nodes });
  }
  const hasSectors = (node) => until("a node gets sectors", () => node.ask("sectors"), 90_000);

  test("survive nodes that join, are killed, return and leave", async () => {
    const bank = new Bank(onTestFinished);
    const start = await nodesOf(bank);
    const a = await start("a");
    await a.transfer();
    let b = await start("b");
    await hasSectors(b);
    await b.transfer();
    await bank.progress(200);
    await b.kill();
    await bank.progress();
    b = await start("b");
    await hasSectors(b);
    await b.transfer();
    await bank.progress(200);
    await a.kill();
    await bank.progress();
    const c = await start("c");
    await hasSectors(c);
    await bank.progress();
    await c.ask("stop");
    await bank.progress();
    await b.ask("rest");
    await bank.audit(b);
  }, 600_000);

  test("survive a node that is cut off from NATS, but not from the store", async () => {
    const bank = new Bank(onTestFinished);
    const start = await nodesOf(bank);
    const cable = await Cable.to(Number(new URL(start.nodes.join).port));
    onTestFinished(() => cable.close());
    const nodes = { ...start.nodes, name: "b", join: `nats://127.0.0.1:${cable.port}` };
    const [a, b] = await Promise.all([start("a"), start("b", { nodes })]);
    await Promise.all([hasSectors(a), hasSectors(b)]);
    await Promise.all([a.transfer(), b.transfer()]);
    await bank.progress();
    cable.cut();
    await until("a has all sectors", async () => (await a.ask("sectors")) === 4, 90_000);
    await bank.progress();
    cable.reconnect();
    await until("b is back", async () => (await a.ask("sectors")) < 4, 90_000);
    await bank.progress();
    await Promise.all([a.ask("rest"), b.ask("rest")]);
    await bank.audit(a);
  }, 600_000);

  test("are all in the frozen file of several nodes, which one node or several can start from", async () => {
    const bank = new Bank(onTestFinished);
    const start = await nodesOf(bank);
    const [a, b] = await Promise.all([start("a"), start("b")]);
    await Promise.all([hasSectors(a), hasSectors(b)]);
    await b.transfer();
    await bank.progress(200);
    const from = join(temporaryDirectory(), "frozen.mesh");
    const before = new Map(bank.outcomes);
    await a.ask("freeze", from);
    await Promise.all([a.kill(), b.kill()]);
    bank.outcomes = before;
    const alone = await bank.start({ dataDir: temporaryDirectory(), from, workers: 1 });
    await bank.audit(alone);
    await alone.kill();
    const thaw = await nodesOf(bank);
    const thawed = { from, maxActive: undefined };
    const [c] = await Promise.all([thaw("c", thawed), thaw("d", thawed)]);
    await bank.audit(c);
  }, 600_000);
});
