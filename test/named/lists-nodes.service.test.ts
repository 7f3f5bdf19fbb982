// Watched queries and large arguments across two nodes, with a real NATS server and a real PostgreSQL.
import { join } from "node:path";
import { expect, onTestFinished } from "vitest";
import { createMesh } from "../support/mesh.ts";
import { kindsModule, temporaryDirectory } from "../support/named.ts";
import { NatsServer } from "../support/nats-server.ts";
import { OWNER_PASSWORD, PostgresServer } from "../support/postgres-server.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("nats-server", "postgresql");
const KEYS = Array.from({ length: 16 }, (_, i) => `key ${i}`);
const WAIT = { timeout: 60_000 };

test("a list and large values reach the agents of another node, and outlast its stop", async () => {
  const postgres = await PostgresServer.start({ durable: false });
  onTestFinished(() => postgres.stop());
  const nats = await NatsServer.start();
  onTestFinished(() => nats.stop());
  const exported = (name) =>
    `export * from "${new URL(`../agents/${name}.mjs`, import.meta.url)}";`;
  const kinds = kindsModule(exported("list-kinds") + exported("file-kinds"));
  const root = temporaryDirectory();
  const secret = "the same for all nodes, ".repeat(2);
  const start = (name) =>
    createMesh({
      kinds,
      maxActive: 64,
      workers: 1,
      log: "silent",
      dataDir: join(root, name),
      store: { url: postgres.url("postgres"), password: OWNER_PASSWORD, node: name },
      nodes: { join: nats.url, name, secret, expected: 2, leaseMs: 15_000 },
    });
  const [a, b] = await Promise.all([start("a"), start("b")]);

  const list = await a.watchFind(
    "thread",
    { owner: "ada" },
    { orderBy: "rank", user: { id: "ada" } },
  );
  const keys = () => list.value.map(({ key }) => key);
  await Promise.all(KEYS.map((key, rank) => b.get("thread", key).set({ owner: "ada", rank })));
  await expect.poll(keys, WAIT).toEqual(KEYS);
  const far = KEYS.find((key) => b.named.rowOf(`thread:${key}`) >= 0);
  await a.get("thread", far).set({ banned: ["ada"] });
  await expect.poll(keys, WAIT).toEqual(KEYS.filter((key) => key !== far));

  const photo = Buffer.alloc(700_000, "photo");
  await Promise.all(KEYS.map((key) => a.get("folder", key, { oneWay: true }).put("p", photo)));
  await Promise.all(KEYS.map((key) => a.get("folder", key).setOpen(true)));
  const { values } = await a.all("folder").file("p");
  expect([...values.values()].map((bytes) => photo.equals(bytes))).toEqual(KEYS.map(() => true));
  await expect
    .poll(async () => (await a.named.store.counts())["#calls.arguments"], WAIT)
    .toBeUndefined();

  await b.stop({ deadlineMs: 60_000 });
  await Promise.all(KEYS.map((key, i) => a.get("thread", key).set({ rank: -i, banned: [] })));
  await expect.poll(keys, WAIT).toEqual(KEYS.toReversed());
}, 180_000);
