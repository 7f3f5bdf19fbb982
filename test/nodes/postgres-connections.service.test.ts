// The policy that every connection to PostgreSQL follows.
import { readFileSync } from "node:fs";
import { afterAll, beforeAll, expect, onTestFinished } from "vitest";
import { lockNode } from "../../base/platform/databases/node-lock.ts";
import { PgClient } from "../../base/platform/databases/postgres.ts";
import { PgPool } from "../../base/platform/databases/postgres-pool.ts";
import { connectionConfig } from "../../base/platform/databases/store-connection.ts";
import { readStore } from "../../base/platform/databases/store-plan.ts";
import { Cable } from "../support/cable.ts";
import { OWNER, OWNER_PASSWORD, PostgresServer } from "../support/postgres-server.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("postgresql");
/** Longer than any test. */
const NEVER_MS = 600_000;
let postgres: PostgresServer;

beforeAll(async () => {
  postgres = await PostgresServer.start({ durable: false });
});
afterAll(() => postgres?.stop());

function configOf(name, queryMs, ...ports) {
  const hosts = (ports.length > 0 ? ports : [postgres.port]).map((port) => `127.0.0.1:${port}`);
  const plan = readStore(
    { url: `postgres://${OWNER}@${hosts}/postgres`, password: OWNER_PASSWORD },
    {},
  );
  return connectionConfig(plan, name, queryMs);
}

function poolOf(config) {
  const pool = new PgPool(config, 1);
  onTestFinished(() => pool.end());
  return (text, values) => pool.use((client) => client.query(text, values));
}

async function newCable() {
  const cable = await Cable.to(postgres.port);
  onTestFinished(() => cable.close());
  return cable;
}

test("a queue for a connection that keeps moving is no outage, however long it is", async () => {
  const query = poolOf(configOf("queue", NEVER_MS));
  const results = await Promise.all(
    Array.from({ length: 24 }, () => query("SELECT pg_sleep(0.3)")),
  );
  expect(results).toHaveLength(24);
});

test("the server ends a statement at its limit", async () => {
  const query = poolOf(configOf("limit", 300));
  await expect(query("SELECT pg_sleep(600)")).rejects.toThrow(/timeout/);
  const running = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
  await expect.poll(() => postgres.sql(running), { timeout: 30_000 }).toBe("0");
}, 60_000);

test("a silent connection is replaced long before its limit, and a slow statement is left alone", async () => {
  const cable = await newCable();
  const query = poolOf(configOf("silent", NEVER_MS, cable.port));
  await query("SELECT 1");
  cable.blackHole();
  const slow = poolOf(configOf("slow", NEVER_MS))("SELECT pg_sleep(3)");
  await expect(query("SELECT 1")).rejects.toThrow(/timeout/);
  await Promise.all([query("SELECT 1"), slow]);
}, 60_000);

test("an upload may take longer than the statement's limit, which then applies again", async () => {
  const cable = await newCable();
  const query = poolOf(configOf("upload", 2000, cable.port));
  cable.throttle(250);
  const { rows } = await query("SELECT length($1::bytea) AS n", [Buffer.alloc(2_000_000)]);
  expect(rows).toEqual([{ n: 2_000_000 }]);
  expect((await query("SHOW statement_timeout")).rows).toEqual([{ statement_timeout: "2s" }]);
}, 120_000);

test("a large statement on a silent connection does not get the time for its upload", async () => {
  const cable = await newCable();
  const query = poolOf(configOf("silent upload", NEVER_MS, cable.port));
  await query("SELECT 1");
  cable.blackHole();
  await expect(query("SELECT $1::bytea", [Buffer.alloc(8_000_000)])).rejects.toThrow(/timeout/);
}, 60_000);

test("a commit that waits for a standby keeps its place in the pool", async () => {
  const query = poolOf(configOf("standby", 200));
  const setStandby = async (name) => {
    postgres.sql(`ALTER SYSTEM SET synchronous_standby_names = '${name}'`);
    postgres.sql("SELECT pg_reload_conf()");
    await expect
      .poll(() => postgres.sql("SHOW synchronous_standby_names"), { timeout: 30_000 })
      .toBe(name);
  };
  postgres.sql("CREATE TABLE waits (n int)");
  await setStandby("away");
  onTestFinished(() => setStandby(""));
  const insert = () =>
    query("INSERT INTO waits VALUES (1)").then(
      () => "committed",
      ({ message }) => message,
    );
  await expect.poll(insert, { timeout: 30_000 }).toMatch(/timeout/);
  const next = insert();
  await expect(query("SELECT 1")).rejects.toThrow("all connections were busy");
  await next;
  expect(postgres.sql("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'")).toBe(
    "1",
  );
  await setStandby("");
  await query("SELECT 1");
}, 60_000);

test("of several hosts, the first that takes writes is used", async () => {
  const [first, second] = [await newCable(), await newCable()];
  const config = configOf("hosts", NEVER_MS, first.port, second.port);
  const connect = async () => (await PgClient.open(config)).end();
  first.cut();
  await connect();
  second.cut();
  await expect(connect()).rejects.toThrow();
  first.reconnect();
  await connect();
  const readOnly = (url) =>
    `${url}?options=${encodeURIComponent("-c default_transaction_read_only=on")}`;
  await expect(PgClient.open({ ...config, url: readOnly(config.url) })).rejects.toThrow(
    "takes writes",
  );
  const { url, otherUrls } = readStore("postgres:///db?host=a,b&port=1,2", {});
  expect([url, ...otherUrls]).toEqual([
    "postgres:///db?host=a&port=1",
    "postgres:///db?host=b&port=2",
  ]);
});

test("a replacement waits for the lock of a silent node, and not for that of a live one", async () => {
  const cable = await newCable();
  const lock = async (config, mayWait = () => true) => {
    const client = await PgClient.open(config);
    onTestFinished(() => client.destroy());
    return lockNode("one", client, config, mayWait);
  };
  expect(await lock(configOf("old", NEVER_MS, cable.port))).toBeDefined();
  expect(await lock(configOf("twin", NEVER_MS))).toBeUndefined();
  cable.blackHole();
  const replacement = await lock(configOf("new", NEVER_MS), (isWaiting) => {
    // As the server does when its limit on silence has passed.
    if (isWaiting) cable.cut();
    return true;
  });
  expect(replacement).toBeDefined();
}, 60_000);

test("an owner who may not create roles can create the tables", () => {
  postgres.sql("CREATE ROLE plain_owner");
  postgres.sql("CREATE DATABASE owned OWNER plain_owner");
  const run = (name) => {
    const text = readFileSync(
      new URL(`../../deploy/postgres-${name}.sql`, import.meta.url),
      "utf8",
    );
    postgres.sql(`SET ROLE plain_owner; ${text}`, "owned");
  };
  for (const name of ["tables", "agents", "nodes"]) run(name);
  postgres.sql("CREATE ROLE mesh_writer");
  run("nodes");
  expect(
    postgres.sql(
      "SELECT has_table_privilege('mesh_writer', 'mesh_30k_nodes.records', 'UPDATE')",
      "owned",
    ),
  ).toBe("t");
});
