// Tables of an earlier version in a real PostgreSQL, with entries in them.
import { afterAll, beforeAll, expect } from "vitest";
import { schemaSql } from "../../base/platform/databases/postgres-migrations.ts";
import { readStore, type StorePlan } from "../../base/platform/databases/store-plan.ts";
import { PostgresLog } from "../../supervisors/conflicts/store/postgres-log.ts";
import { LOG_SCHEMA, SCHEMA_VERSION } from "../../supervisors/conflicts/store/postgres-schema.ts";
import { conflict } from "../support/conflict-log-contract.ts";
import { OWNER, OWNER_PASSWORD, PostgresServer } from "../support/postgres-server.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("postgresql");

const DATABASE = "earlier";

let server: PostgresServer;
beforeAll(async () => {
  server = await PostgresServer.start({ durable: false });
  server.sql("CREATE ROLE mesh_writer LOGIN PASSWORD 'w'");
  server.sql(`CREATE DATABASE ${DATABASE}`);
});
afterAll(() => server?.stop());

function open(user: string, password: string): Promise<PostgresLog> {
  const store = readStore({ url: server.url(DATABASE, user), password, node: "a" }, {});
  return PostgresLog.open({ store: store as StorePlan, dataDir: undefined });
}

test("are upgraded by their owner with all entries kept; a writer role gets an error that explains this", async () => {
  server.sql(schemaSql(LOG_SCHEMA), DATABASE);
  const before = await open("mesh_writer", "w");
  await before.append([conflict(1), conflict(2)]);
  await before.close();
  server.sql(
    "ALTER TABLE mesh_30k.log DROP COLUMN signature; DELETE FROM mesh_30k.migrations WHERE version > 1",
    DATABASE,
  );
  await expect(open("mesh_writer", "w")).rejects.toThrow(
    /one that may create and migrate its tables.*owner/,
  );
  await (await open(OWNER, OWNER_PASSWORD)).close();
  const version = server.sql("SELECT max(version) FROM mesh_30k.migrations", DATABASE);
  expect(version).toBe(String(SCHEMA_VERSION));
  const after = await open("mesh_writer", "w");
  await after.append([conflict(3)]);
  expect(await after.verify()).toMatchObject({ ok: true, entries: 3 });
  await after.close();
});
