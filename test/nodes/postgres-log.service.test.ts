// The conflict log in a real PostgreSQL, which the test starts and kills.

import { randomBytes } from "node:crypto";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import Module from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import * as fc from "fast-check";
import { afterAll, assert, beforeAll, describe } from "vitest";
import {
  type LogExpectation,
  promised,
  type Verification,
} from "../../base/api/services/conflict-log.ts";
import { schemaSql } from "../../base/platform/databases/postgres-migrations.ts";
import { readStore, type StorePlan } from "../../base/platform/databases/store-plan.ts";
import { PostgresConnections } from "../../supervisors/conflicts/store/postgres-connections.ts";
import { PostgresLog } from "../../supervisors/conflicts/store/postgres-log.ts";
import { LOG_SCHEMA, SCHEMA_VERSION } from "../../supervisors/conflicts/store/postgres-schema.ts";
import { SqliteLog } from "../../supervisors/conflicts/store/sqlite-log.ts";
import { conflict, conflictLogContract, resolved } from "../support/conflict-log-contract.ts";
import { filters, groups } from "../support/entry-groups.ts";
import { printedSeed } from "../support/mesh.ts";
import { OWNER, OWNER_PASSWORD, PostgresServer } from "../support/postgres-server.ts";
import { testWith } from "../support/programs.ts";
import { consoleOf } from "../support/snippets.ts";
import { Terminal } from "../support/terminal.ts";

const test = testWith("postgresql");

const ROOT = fileURLToPath(new URL("../../", import.meta.url));
const root = mkdtempSync(join(tmpdir(), "mesh-store-"));
let server: PostgresServer;
beforeAll(async () => {
  server = await PostgresServer.start({ durable: false });
  server.sql(
    "CREATE ROLE mesh_writer LOGIN PASSWORD 'w'; CREATE ROLE mesh_nobody LOGIN PASSWORD 'n'",
  );
}, 60_000);
afterAll(async () => {
  await server?.stop();
  rmSync(root, { recursive: true, force: true });
});

let made = 0;
/** Creates a separate database. */
function database(): string {
  const name = `mesh_${++made}`;
  server.sql(`CREATE DATABASE ${name}`);
  return name;
}

function planOf(name: string, node = "node-a", more: object = {}): StorePlan {
  const plan = readStore({ url: server.url(name), password: OWNER_PASSWORD, node, ...more }, {});
  return plan as StorePlan;
}

/** Opens a node's log. With a directory, the log has an anchor. */
function open(name: string, node?: string, dataDir?: string): Promise<PostgresLog> {
  return PostgresLog.open({ store: planOf(name, node), dataDir });
}

async function rejection(act: Promise<unknown>): Promise<Error & { code?: string }> {
  try {
    await act;
  } catch (error) {
    return error as Error;
  }
  throw new Error("it did not reject");
}

/** Writes ten conflicts, five of them resolved, to a separate database. The anchor is in `dataDir`. */
async function written(): Promise<{ readonly name: string; readonly dataDir: string }> {
  const name = database();
  const dataDir = join(root, name);
  const log = await open(name, "node-a", dataDir);
  const numbers = Array.from({ length: 10 }, (_, i) => i + 1);
  await log.append(
    numbers.flatMap((n) => [conflict(n, {}, "{}"), ...(n % 2 ? [resolved(n)] : [])]),
  );
  await log.close();
  return { name, dataDir };
}

async function verifyLater(
  name: string,
  dataDir?: string,
  expected?: LogExpectation,
): Promise<Verification> {
  const log = await PostgresLog.openToRead({ store: planOf(name), dataDir });
  try {
    return await log.verify(expected);
  } finally {
    await log.close();
  }
}

conflictLogContract("a log in PostgreSQL", () => open(database()));

test("PostgreSQL and SQLite give the same query results for random records", async () => {
  const seed = printedSeed();
  const name = database();
  let runs = 0;
  await fc.assert(
    fc.asyncProperty(
      fc.array(groups(), { maxLength: 12 }),
      fc.array(filters(), { minLength: 3, maxLength: 6 }),
      async (written, asked) => {
        const sqlite = promised(new SqliteLog(join(root, `property-${++runs}`)));
        const postgres = await open(name, `property-${runs}`);
        try {
          let known = 0;
          for (const group of written) {
            const entries = group(() => `${runs}-${++known}`, known, runs);
            const heads = [
              await outcome(sqlite.append(entries)),
              await outcome(postgres.append(entries)),
            ];
            assert.deepEqual(heads[1], heads[0], "append");
          }
          for (const filter of asked) {
            assert.deepEqual(
              await postgres.list({ ...filter, own: true }),
              await sqlite.list(filter),
            );
          }
          for (let n = 1; n <= known + 1; n++) {
            assert.deepEqual(await postgres.get(`${runs}-${n}`), await sqlite.get(`${runs}-${n}`));
            assert.deepEqual(
              await postgres.heldOf(`${runs}-${n}`),
              await sqlite.heldOf(`${runs}-${n}`),
            );
          }
          for (const openOnly of [true, false])
            assert.deepEqual(await postgres.inbox(openOnly), await sqlite.inbox(openOnly));
          assert.deepEqual(await postgres.held(5), await sqlite.held(5));
          for (const [count, bytes] of [
            [0, 0],
            [3, 1e6],
            [100, 20],
            [100, 1e6],
          ])
            assert.deepEqual(
              await postgres.surplus(count, bytes),
              await sqlite.surplus(count, bytes),
            );
          assert.deepEqual(await postgres.head(), await sqlite.head());
          const own = (await postgres.verify()).head;
          assert.deepEqual(own, (await sqlite.verify()).head);
        } finally {
          await sqlite.close();
          await postgres.close();
        }
      },
    ),
    { seed, numRuns: Number(process.env.STORE_RUNS ?? 8) },
  );
});

/** The outcome in a form common to both engines: a head or a rejection. */
function outcome(act: Promise<unknown>): Promise<unknown> {
  return act.catch(() => "refused");
}

describe("a log in PostgreSQL", () => {
  test("rejects updates, deletes and out-of-sequence entries, even from the server's owner", async () => {
    const { name, dataDir } = await written();
    const columns = "(node, seq, hash, body, kind)";
    for (const statement of [
      "UPDATE mesh_30k.log SET body = '{}' WHERE seq = 3",
      "UPDATE mesh_30k.log SET node = 'x'",
      "DELETE FROM mesh_30k.log WHERE seq = 15",
      "TRUNCATE mesh_30k.log",
      `INSERT INTO mesh_30k.log ${columns} VALUES ('node-a', 3, '', '{}', 'gap')`,
      `INSERT INTO mesh_30k.log ${columns} VALUES ('node-a', 16, '', '{}', 'gap')`,
      `INSERT INTO mesh_30k.log ${columns} VALUES ('node-a', 17, '', '{}', 'gap')`,
      `INSERT INTO mesh_30k.log ${columns} VALUES ('node-b', 1, '', '{}', 'gap')`,
      `INSERT INTO mesh_30k.log ${columns} VALUES ('node-a', 3, '', '{}', 'gap')
         ON CONFLICT (node, seq) DO UPDATE SET body = '{}'`,
      "SET session_replication_role = replica; DELETE FROM mesh_30k.log",
    ])
      assert.throws(
        () => server.sql(statement, name),
        /append-only|is not that of its text/,
        statement,
      );
    assert.isTrue((await verifyLater(name, dataDir)).ok);
  });

  test("requires only read and append privileges for the writing role", async () => {
    const name = database();
    // The unmodified script that a deployment's owner runs.
    const sql = readFileSync(new URL("../../deploy/postgres-tables.sql", import.meta.url), "utf8");
    assert.equal(
      sql,
      schemaSql(LOG_SCHEMA),
      "deploy/postgres-tables.sql is not what the code says: npm run docs:sql",
    );
    const places = {
      "psql ": `${server.client} `,
      "-d mesh": `-d ${name}`,
      "LOGIN PASSWORD '…'": "LOGIN PASSWORD 'w'",
      "node_modules/mesh-30k/": ROOT,
      "db.example/mesh": `127.0.0.1:${server.port}/${name}`,
    };
    const owner = {
      PGHOST: "127.0.0.1",
      PGPORT: `${server.port}`,
      PGUSER: OWNER,
      PGPASSWORD: OWNER_PASSWORD,
    };
    await using terminal = new Terminal(root, places, owner);
    await terminal.run(...consoleOf("docs/deployment.md", "psql ").typed);
    const size = { MESH_SECTORS: "1", MESH_CLUSTERS: "1", MESH_AGENTS: "1", MESH_WORKERS: "1" };
    await using writer = new Terminal(root, places, { ...size, MESH_STORE_PASSWORD: "w" });
    writer.type(
      ...consoleOf("docs/deployment.md", "mesh-30k start --store").typed,
      "status --json",
    );
    await writer.says(/"store": ?\{[^}]*"reachable": ?true/);
    const store = readStore({ url: server.url(name, "mesh_writer"), password: "w", node: "w" }, {});
    const log = await PostgresLog.open({ store: store as StorePlan, dataDir: undefined });
    await log.append([conflict(21, {}, "{}"), resolved(21)]);
    await log.drop(["conflict-21"]);
    assert.isTrue((await log.verify()).ok);
    await log.close();
    for (const statement of ["UPDATE mesh_30k.log SET body = ''", "TRUNCATE mesh_30k.log"])
      assert.throws(
        () => server.sql(`SET ROLE mesh_writer; ${statement}`, name),
        /permission denied/,
      );
    const nobody = readStore(
      { url: server.url(name, "mesh_nobody"), password: "n", node: "n" },
      {},
    );
    const refused = await rejection(
      PostgresLog.open({ store: nobody as StorePlan, dataDir: undefined }),
    );
    assert.match(refused.message, /expected a role that may read and append in mesh_30k/);
  });

  test("verify detects changes that the database owner made by bypassing the triggers", async () => {
    for (const statement of [
      "UPDATE mesh_30k.log SET body = replace(body, 'DATA', 'data') WHERE seq = 4",
      "UPDATE mesh_30k.log SET hash = repeat('f', 64) WHERE seq = 4",
      "DELETE FROM mesh_30k.log WHERE seq = 4",
      "DELETE FROM mesh_30k.log WHERE seq > 12",
      "DELETE FROM mesh_30k.log",
      "UPDATE mesh_30k.log SET priority = 0 WHERE seq = 4",
      "UPDATE mesh_30k.held SET data = '[]' WHERE conflict_id = 'conflict-3'",
    ]) {
      const { name, dataDir } = await written();
      assert.isTrue((await verifyLater(name, dataDir)).ok);
      server.sql(`ALTER TABLE mesh_30k.log DISABLE TRIGGER USER; ${statement}`, name);
      const { ok, fault } = await verifyLater(name, dataDir);
      assert.isFalse(ok, statement);
      assert.isString(fault);
    }
  });

  test("a fully forged chain is detected by its node, and elsewhere by its signer", async () => {
    const { name, dataDir } = await written();
    const { signer } = await verifyLater(name, dataDir);
    const forged = database();
    const log = await open(forged);
    await log.append(Array.from({ length: 15 }, (_, n) => conflict(n, { expected: "forged" })));
    await log.close();
    assert.match((await verifyLater(forged, dataDir)).fault ?? "", /entry 15: does not match/);
    const elsewhere = await verifyLater(forged);
    assert.isTrue(elsewhere.ok);
    assert.notEqual(elsewhere.chains?.[0].signer, signer);
    const signers = [signer ?? ""];
    assert.isTrue((await verifyLater(name, undefined, { signers })).ok);
    assert.match(
      (await verifyLater(forged, undefined, { signers })).fault ?? "",
      /signer: expected/,
    );
    server.sql(
      "ALTER TABLE mesh_30k.log DISABLE TRIGGER USER; UPDATE mesh_30k.log SET signature = NULL",
      forged,
    );
    assert.match((await verifyLater(forged)).fault ?? "", /is not signed/);
  });

  test("its name file is rewritten if a crash left it empty", async () => {
    const name = database();
    const dataDir = join(root, name);
    mkdirSync(dataDir);
    const file = join(dataDir, "conflicts-store.node");
    writeFileSync(file, "");
    const store = { ...planOf(name), node: undefined };
    await (await PostgresLog.open({ store, dataDir })).close();
    assert.match(readFileSync(file, "utf8"), /^node-[0-9a-f]{8}\n$/);
  });

  test("a chain that is shorter than its anchor says is not continued", async () => {
    const { name, dataDir } = await written();
    server.sql(
      "ALTER TABLE mesh_30k.log DISABLE TRIGGER USER; DELETE FROM mesh_30k.log WHERE seq > 12",
      name,
    );
    const error = await rejection(open(name, "node-a", dataDir));
    assert.equal(error.code, "MESH_CONFLICTS_CUT");
    assert.match(error.message, /expected the 15 entries .* got 12/);
  });

  test("an entry rejected for its content is distinguished from an outage, and later entries are written", async () => {
    const log = await open(database());
    const note = { atMs: 1, act: "opened", by: "mesh", text: "?" } as const;
    for (const itemId of ["a\0b", randomBytes(10_000).toString("base64")]) {
      const entry = { kind: "inbox", note: { ...note, itemId } } as const;
      const { code } = await rejection(log.append([conflict(1), { entry }]));
      assert.equal(code, "MESH_UNRECORDABLE");
    }
    assert.equal((await log.append([conflict(1)])).count, 1);
    assert.isTrue((await log.verify()).ok);
    await log.close();
  });

  test("an append whose response was lost is not duplicated, by the same writer or its successor", async () => {
    const name = database();
    const first = await open(name);
    const group = [conflict(1), conflict(2)];
    await first.append(group, 0);
    await first.close();
    const second = await open(name);
    assert.equal((await second.append(group, 0)).count, 2);
    await second.append([conflict(3)], 2);
    assert.lengthOf(await second.list({}), 3);
    await second.close();
  });
});

describe("nodes that share a store", () => {
  test("can start concurrently, and share one set of tables", async () => {
    const name = database();
    const logs = await Promise.all([1, 2, 3, 4].map((n) => open(name, `node-${n}`)));
    const made = server.sql("SELECT count(*) FROM mesh_30k.migrations", name);
    assert.equal(made, String(SCHEMA_VERSION));
    await Promise.all(logs.map((log) => log.close()));
    await (await open(name, "node-1")).close();
  });

  test("write concurrently to separate chains, and read each other's entries", async () => {
    const name = database();
    const [a, b] = await Promise.all([open(name, "a"), open(name, "b")]);
    const writing = async (log: PostgresLog, from: number): Promise<void> => {
      for (let n = from; n < from + 40; n += 2)
        await log.append([conflict(n), conflict(n + 1, {}, "{}")]);
    };
    await Promise.all([writing(a, 0), writing(b, 100)]);
    assert.lengthOf(await a.list({ limit: 1000 }), 80);
    const own = await a.list({ own: true, limit: 1000 });
    assert.lengthOf(own, 40);
    assert.isTrue(own.every(({ elsewhere }) => elsewhere === undefined));
    assert.equal((await a.get("conflict-100"))?.elsewhere, "b");
    assert.lengthOf(await a.held(1000), 20);
    // The latest resolution counts, whichever node records it.
    await a.append([resolved(100)]);
    assert.equal((await b.get("conflict-100"))?.state, "resolved");
    assert.lengthOf(await b.list({ state: "open", own: true, limit: 1000 }), 39);
    const { ok, entries, chains } = await b.verify();
    assert.deepEqual({ ok, entries }, { ok: true, entries: 81 });
    assert.deepEqual(chains?.map(({ node, count }) => [node, count]).sort(), [
      ["a", 41],
      ["b", 40],
    ]);
    await Promise.all([a.close(), b.close()]);
  });

  test("the second of two nodes with the same name gets an error", async () => {
    const name = database();
    const first = await open(name, "twin");
    const error = await rejection(open(name, "twin"));
    assert.equal(error.code, "MESH_DATA_IN_USE");
    assert.match(error.message, /store\.node: another process writes as node twin/);
    await first.append([conflict(1)]);
    await first.close();
  });

  test("a node does not mistake entries that another wrote under its name for its own", async () => {
    const name = database();
    const log = await open(name, "twin");
    const { hash } = await log.append([conflict(1)], 0);
    server.sql(
      `INSERT INTO mesh_30k.log (node, seq, hash, body, kind) VALUES ('twin', 2,
         encode(sha256(convert_to('${hash}2' || E'\\n' || '{}', 'UTF8')), 'hex'), '{}', 'gap');
       SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'mesh-30k twin'`,
      name,
    );
    // The first attempt may only discover that the connection was lost.
    await rejection(log.append([conflict(2)], 1));
    const error = await rejection(log.append([conflict(2)], 1));
    assert.equal(error.code, "MESH_CONFLICTS_CUT");
    await log.close();
  });

  test("synchronous commit is turned on for a session that has it off", async () => {
    const name = database();
    server.sql(`ALTER DATABASE ${name} SET synchronous_commit = off`);
    const link = new PostgresConnections(planOf(name), "node-a");
    const { rows } = await (await link.connect()).query("SHOW synchronous_commit");
    assert.deepEqual(rows, [{ synchronous_commit: "on" }]);
    await link.close();
  });

  test("tables created by a newer version are not modified", async () => {
    const { name } = await written();
    server.sql("INSERT INTO mesh_30k.migrations (version) VALUES (99)", name);
    const error = await rejection(open(name));
    assert.equal(error.code, "MESH_STORE");
    assert.match(error.message, /expected tables of version \d+ or less, got 99/);
  });
});

describe("an unavailable store", () => {
  for (const [url, expected] of [
    ["mysql://u:secret1@h/d", /store: expected postgres:.*starts with mysql:/],
    ["not an address", /store: expected postgres:.*got "not an address"/],
    ["postgres://:secret1@h", /it has no database/],
    ["postgres:///d", /it has no host/],
    ["postgres://u:sec:ret1@h:port/d", /store: expected postgres:.*h:port/],
  ] as const) {
    test(`${url} is not a valid store URL`, () => {
      try {
        readStore(url, {});
      } catch (error) {
        assert.match((error as Error).message, expected);
        assert.notInclude((error as Error).message, "ret1");
        return;
      }
      throw new Error("it was taken");
    });
  }

  test("an invalid name or number is reported with its field", () => {
    const url = "postgres://h/d";
    assert.throws(() => readStore({ url, node: "a b" }, {}), /store\.node: expected .*, got "a b"/);
    assert.throws(
      () => readStore({ url, connections: 0 }, {}),
      /store\.connections: expected .* 1 to 100/,
    );
  });

  for (const [what, change, expected] of [
    ["a wrong password", { password: "wrong-one" }, /authentication failed/],
    [
      "no password",
      { password: undefined },
      /expected a password \(MESH_STORE_PASSWORD\), got none/,
    ],
    [
      "no server",
      { url: "postgres://u@127.0.0.1:1/d" },
      /127\.0\.0\.1:1\/d: the connection was refused/,
    ],
    ["no machine", { url: "postgres://u@mesh.invalid/d" }, /host name could not be resolved/],
    ["no database", { url: "/none" }, /the database does not exist/],
  ] as const) {
    test(`${what}: the error says what was expected and never a password`, async () => {
      const url = "url" in change ? change.url : "";
      const full = url.startsWith("/") ? server.url("none") : url || server.url();
      const password = "password" in change ? change.password : OWNER_PASSWORD;
      const plan = readStore({ url: full, ...(password && { password }) }, {}) as StorePlan;
      const error = await rejection(PostgresLog.open({ store: plan, dataDir: undefined }));
      assert.equal(error.code, "MESH_STORE");
      assert.match(error.message, expected);
      assert.notInclude(error.message, "wrong-one");
      assert.notInclude(error.message, "secret");
      assert.match(error.message, /^store postgres:\/\/(u|mesh_owner)(:\*\*\*)?@/);
    });
  }

  test("without the driver package, the error says what to install", async () => {
    const hidden = Module as unknown as { _load(name: string, ...more: unknown[]): unknown };
    const load = hidden._load;
    hidden._load = function (name, ...more) {
      if (name === "pg") throw new Error("Cannot find module 'pg'");
      return load.call(this, name, ...more);
    };
    try {
      const error = await rejection(open("any"));
      assert.equal(error.code, "MESH_NO_POSTGRES");
      assert.match(error.message, /npm install pg/);
    } finally {
      hidden._load = load;
    }
  });
});
