// Streams, `all` and `delegate` across two nodes, with a real NATS server and a real PostgreSQL.

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished } from "vitest";
import { createMesh, until } from "../support/mesh.ts";
import { answer, MockService } from "../support/mock-service.ts";
import { temporaryDirectory } from "../support/named.ts";
import { NatsServer } from "../support/nats-server.ts";
import { PostgresServer } from "../support/postgres-server.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("nats-server", "postgresql");
const KEYS = Array.from({ length: 16 }, (_, i) => `key ${i}`);
const TIMED = { at: "in 3s", windowMs: 30_000 };

async function twoNodes(options = {}) {
  const postgres = await PostgresServer.start({ durable: false });
  onTestFinished(() => postgres.stop());
  for (const name of ["postgres-tables.sql", "postgres-agents.sql"])
    postgres.sql(readFileSync(new URL(`../../deploy/${name}`, import.meta.url), "utf8"));
  postgres.sql("ALTER ROLE mesh_writer LOGIN PASSWORD 'w'");
  const nats = await NatsServer.start();
  onTestFinished(() => nats.stop());
  const root = temporaryDirectory();
  const secret = "the same for all nodes, ".repeat(2);
  const start = (name) =>
    createMesh({
      kinds: new URL("../agents/group-kinds.mjs", import.meta.url),
      maxActive: 64,
      workers: 1,
      log: "silent",
      dataDir: join(root, name),
      store: { url: postgres.url("postgres", "mesh_writer"), password: "w", node: name },
      nodes: { join: nats.url, name, secret, expected: 2, leaseMs: 15_000 },
      ...options,
    });
  return Promise.all([start("a"), start("b")]);
}

test("streams, all and delegate reach the agents of another node", async () => {
  const [a, b] = await twoNodes();
  for (const kind of ["lamp", "feed"])
    await Promise.all(KEYS.map((key) => a.get(kind, key).read()));
  const keyOn = (node, kind) => KEYS.find((key) => node.named.rowOf(`${kind}:${key}`) >= 0);
  expect([keyOn(a, "lamp"), keyOn(b, "lamp"), keyOn(b, "feed")]).not.toContain(undefined);

  const result = await a.all("lamp", TIMED).fade("dim");
  expect(result).toMatchObject({ selected: 16, ready: 16, coverage: 1 });
  expect([...result.values.keys()].sort()).toEqual(KEYS.toSorted());
  expect((await b.broadcast(["lamp", "flash", "red"], { select: "lamp:*" })).ready).toBe(16);
  const states = await b.all("lamp").read();
  expect([...states.values.values()]).toEqual(KEYS.map(() => ({ color: "red", flashes: 2 })));
  expect((await a.all("lamp", { at: "in 1m", forecast: true }).read()).scheduled).toBe(16);
  expect((await a.get("lamp", keyOn(b, "lamp")).others()).ready).toBe(15);

  const far = a.get("feed", keyOn(b, "feed"));
  for await (const value of far.count()) if (value === 2) break;
  expect(await far.read()).toMatchObject({ made: 3, closed: 1 });
  const abort = new AbortController();
  const relay = a.get("feed", keyOn(a, "feed"), { signal: abort.signal });
  const stream = relay.relay(keyOn(b, "feed"), 9, 25_000);
  expect((await stream.next()).value).toBe(0);
  const next = stream.next();
  abort.abort(new Error("enough"));
  await expect(next).rejects.toThrow("enough");
  await expect.poll(async () => (await far.read()).closed, { timeout: 20_000 }).toBe(2);

  await Promise.all(KEYS.map((key) => a.get("spark", key).flash("red")));
  const active = () => [a, b].flatMap((node) => node.select("spark:*")).length;
  await until("all are unloaded", () => active() === 0, 60_000);
  const woken = await b.all("spark", { ...TIMED, stored: true }).read();
  expect([...woken.values.values()]).toEqual(KEYS.map(() => ({ color: "red", flashes: 1 })));

  // With one lamp left on each node, a delegation has to cross.
  const pair = [keyOn(a, "lamp"), keyOn(b, "lamp")];
  for (const key of KEYS) if (!pair.includes(key)) await a.get("lamp", key).remove();
  expect((await a.get("lamp", pair[0]).pass("blue")).key).toBe(pair[1]);
}, 300_000);

test("a service on either node hands a task back, and both nodes count the queue", async () => {
  const server = await new MockService().start();
  onTestFinished(() => server.stop());
  const keys = [..."abcdefgh"];
  const members = Object.fromEntries(keys.map((key) => [key, `${server.url}/${key}`]));
  const [a, b] = await twoNodes({ remoteKinds: { service: { http: { members } } } });
  const isUp = async (node) => (await node.all("service").ping()).ready === keys.length;
  await until("all are up", async () => (await isUp(a)) && isUp(b), 60_000);
  const rowsOn = (node) => keys.filter((key) => node.named.rowOf(`service:${key}`) >= 0);
  const [good, ...refusing] = rowsOn(b);
  expect([rowsOn(a).length, refusing.length]).not.toContain(0);

  const held = [];
  server.onPost = (response, request) =>
    request.url.startsWith(`/${good}/`) ? held.push(response) : answer(503)(response, request);
  const options = { to: "service:*", timeoutMs: 120_000 };
  const tasks = keys.map(() => a.delegate(["service", "work"], options));
  const open = ({ waiting, running }) => waiting + running;
  await until("b counts them", () => open(b.status().tasks) === keys.length, 60_000);
  await until("one has begun", () => held.length === 1);
  server.onPost = (response, request) =>
    answer(request.url.startsWith(`/${good}/`) ? 200 : 503, "done")(response, request);
  held[0].end("done");
  const results = await Promise.all(tasks);
  for (const result of results)
    expect(result).toMatchObject({ agent: `service:${good}`, answer: { state: 1, value: "done" } });
  expect(results.flatMap(({ tried }) => tried)).toContain(`service:${refusing[0]}`);
}, 300_000);
