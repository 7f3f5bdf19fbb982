// The conflict log, the node lock and the store of named agents behind a real PgBouncer in transaction mode.
import pg from "pg";
import { afterAll, beforeAll, describe, expect, onTestFinished } from "vitest";
import { readStore } from "../../base/platform/databases/store-plan.ts";
import { PostgresStore } from "../../features/named/stores/postgres-store.ts";
import { PostgresLog } from "../../supervisors/conflicts/store/postgres-log.ts";
import { conflict } from "../support/conflict-log-contract.ts";
import { until } from "../support/mesh.ts";
import { startPgBouncer } from "../support/pgbouncer.ts";
import { OWNER_PASSWORD, PostgresServer } from "../support/postgres-server.ts";
import { testWith } from "../support/programs.ts";
import { storeContract, stored } from "../support/store-contract.ts";

const test = testWith("postgresql", "pgbouncer");
const IN_USE = { code: "MESH_DATA_IN_USE" };

let server: PostgresServer;
let pooler: Awaited<ReturnType<typeof startPgBouncer>>;
let meshes = 0;
beforeAll(async () => {
  server = await PostgresServer.start({ durable: false });
  pooler = await startPgBouncer(server);
}, 60_000);
afterAll(async () => {
  await pooler?.stop();
  await server?.stop();
});

const planOf = (url, node) => readStore({ url, password: OWNER_PASSWORD, node }, {});

async function openLog(url, node, listener?) {
  const log = await PostgresLog.open({ store: planOf(url, node), dataDir: undefined }, listener);
  onTestFinished(() => log.close());
  return log;
}

async function openStore(url = pooler.url()) {
  const store = await PostgresStore.open({ plan: planOf(url), mesh: `m${meshes++}`, sectors: 2 });
  onTestFinished(() => store.close());
  for (const sector of [0, 1]) await store.acquire(sector, () => true);
  return store;
}

async function otherClient(url) {
  const client = new pg.Client(planOf(url).url).on("error", () => {});
  await client.connect();
  onTestFinished(() => client.end());
  return client;
}

/** Whether another session gets the lock of a node's name. */
async function tryLock(url, node) {
  const sql = "SELECT pg_try_advisory_lock(hashtextextended($1, 30)) AS got";
  return (await (await otherClient(url)).query(sql, [`mesh-30k/${node}`])).rows[0].got;
}

describe("the node lock", () => {
  test("admits one of several nodes of one name, pooled or direct, and the next after it stops", async () => {
    const urls = [pooler.url(), pooler.url(), server.url(), pooler.url()];
    const starts = await Promise.allSettled(urls.map((url) => openLog(url, "twin")));
    const started = starts.flatMap(({ value }) => value ?? []);
    expect(started).toHaveLength(1);
    expect(starts.flatMap(({ reason }) => reason ?? [])).toMatchObject([IN_USE, IN_USE, IN_USE]);
    await started[0].close();
    for (const n of [1, 2]) {
      const log = await openLog(pooler.url(), "twin");
      expect((await log.append([conflict(n)])).count).toBe(n);
      await log.close();
      await (await otherClient(pooler.url())).query("BEGIN");
    }
  });

  test("does not hold back vacuum, and is taken again after its session is ended", async () => {
    const troubles = [];
    const log = await openLog(pooler.url(), "ended", (trouble) => troubles.push(trouble?.code));
    const holder = "FROM pg_stat_activity WHERE application_name = 'mesh-30k ended lock'";
    expect(server.sql(`SELECT count(*), count(backend_xmin), count(backend_xid) ${holder}`)).toBe(
      "1|0|0",
    );
    server.sql(`SELECT pg_terminate_backend(pid) ${holder}`);
    await until("the loss is noticed", () => troubles.length > 0, 20_000);
    await log.append([conflict(100)]);
    expect(troubles).toEqual(["MESH_STORE", undefined]);
    expect(await tryLock(server.url(), "ended")).toBe(false);
  });
});

test("writes are synchronous in every server session, and leave no setting behind", async () => {
  server.sql("CREATE DATABASE lax");
  server.sql("ALTER DATABASE lax SET synchronous_commit = off");
  const url = pooler.url("lax");
  const [log, store] = [await openLog(url, "lax"), await openStore(url)];
  const trigger = (table) =>
    `CREATE TRIGGER note AFTER INSERT ON ${table} FOR EACH ROW EXECUTE FUNCTION note();`;
  server.sql(
    `CREATE TABLE noted (sync TEXT);
     CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS
       $$ BEGIN INSERT INTO noted VALUES (current_setting('synchronous_commit')); RETURN NULL; END $$;
     ${trigger("mesh_30k.log")} ${trigger("mesh_30k_agents.agents")}`,
    "lax",
  );
  for (const n of [1, 2, 3]) {
    // It takes the session that was just used, so that the next write gets a new one.
    const other = await otherClient(url);
    await other.query("BEGIN");
    const changed = await other.query("SELECT name FROM pg_settings WHERE source = 'session'");
    expect(changed.rows.filter(({ name }) => name !== "application_name")).toEqual([]);
    await log.append([conflict(n)]);
    await store.save([stored(`a:${n}`, 1, "state")]);
  }
  expect(server.sql("SELECT sync, count(*) FROM noted GROUP BY sync", "lax")).toBe("on|6");
  const unstorable = { kind: "inbox", note: { atMs: 1, act: "opened", by: "", itemId: "\0" } };
  await expect(log.append([{ entry: unstorable }])).rejects.toMatchObject({
    code: "MESH_UNRECORDABLE",
  });
  expect((await log.append([conflict(4)])).count).toBe(4);
});

describe("the store of named agents", () => storeContract(() => openStore(), test));
