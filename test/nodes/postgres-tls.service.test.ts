// Each URL and environment must connect, with or without TLS, exactly when it does with `psql`.
import { execFile, execFileSync } from "node:child_process";
import { copyFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect } from "vitest";
import { PgClient } from "../../base/platform/databases/postgres.ts";
import { connectionConfig, storeError } from "../../base/platform/databases/store-connection.ts";
import { readStore } from "../../base/platform/databases/store-plan.ts";
import { PostgresServer } from "../support/postgres-server.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("postgresql", "openssl");
const MODES = ["", "disable", "allow", "prefer", "require", "verify-ca", "verify-full"];
const ASK =
  "SELECT CASE WHEN ssl THEN 'TLS' ELSE 'plain' END AS way FROM pg_stat_ssl WHERE pid = pg_backend_pid()";

const root = mkdtempSync(join(tmpdir(), "mesh-postgres-tls-"));
const [db, other, home] = ["db.crt", "127.0.0.1.crt", "home"].map((name) => join(root, name));
const pemOf = (name) =>
  ["crt", "key"].map((end) => readFileSync(join(root, `${name}.${end}`), "utf8")).join("");
let server: PostgresServer;
beforeAll(async () => {
  const make = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes";
  for (const name of ["db", "127.0.0.1"])
    execFileSync(
      "openssl",
      `${make} -subj /CN=${name} -keyout ${name}.key -out ${name}.crt`.split(" "),
      {
        cwd: root,
        stdio: "ignore",
      },
    );
  mkdirSync(join(home, ".postgresql"), { recursive: true });
  copyFileSync(other, join(home, ".postgresql/root.crt"));
  server = await PostgresServer.start({ durable: false });
});
afterAll(async () => {
  await server?.stop();
  rmSync(root, { recursive: true });
});

function byPsql(url, env) {
  return new Promise((resolve) =>
    execFile(server.client, ["-XtAw", url, "-c", ASK], { env }, (error, out) =>
      resolve(error ? "refused" : out.trim()),
    ),
  );
}

async function byMesh(url, env = { HOME: root }) {
  const plan = readStore(url, env);
  const client = await PgClient.open(connectionConfig(plan, "tls", 20_000)).catch((error) => {
    throw storeError(plan, error);
  });
  const { rows } = await client.query(ASK);
  await client.end();
  return rows[0].way;
}

/** Compares every mode under each of the settings, and returns the distinct outcomes. */
async function compare(...settings) {
  const [expected, got] = [{}, {}];
  for (const { query = "", env: given } of settings)
    for (const mode of MODES) {
      const url = `${server.url()}?application_name=t${mode && `&sslmode=${mode}`}${query}`;
      const env = { HOME: root, ...given };
      const key = `${url} ${JSON.stringify(given)}`;
      [expected[key], got[key]] = await Promise.all([
        byPsql(url, env),
        byMesh(url, env).catch(() => "refused"),
      ]);
    }
  expect(got).toEqual(expected);
  return [...new Set(Object.values(got))].sort();
}

test("a server that takes both, with a certificate for another name", async () => {
  await server.restartWith("host all all 127.0.0.1/32 trust", pemOf("db"));
  const outcomes = await compare(
    {},
    { query: `&sslrootcert=${db}`, env: { PGSSLROOTCERT: other } },
    { query: `&sslrootcert=${other}` },
    { env: { PGSSLMODE: "verify-ca", PGSSLROOTCERT: db } },
    { env: { HOME: home } },
  );
  expect(outcomes).toEqual(["TLS", "plain", "refused"]);
  const url = `${server.url()}?sslmode=verify-full`;
  await expect(byMesh(url)).rejects.toThrow(/set sslrootcert/);
  await expect(byMesh(`${url}&sslrootcert=${db}`)).rejects.toThrow(/set sslmode=verify-ca/);
  // The spellings of the `pg` package keep their meaning.
  await expect(byMesh(`${server.url()}?ssl=true`)).rejects.toThrow(/set sslrootcert/);
  expect(await byMesh(`${server.url()}?sslmode=no-verify`, { HOME: home })).toBe("TLS");
});

test("a server that takes only TLS, with its address as the common name", async () => {
  await server.restartWith("hostssl all all 127.0.0.1/32 trust", pemOf("127.0.0.1"));
  expect(await compare({}, { env: { HOME: home } })).toEqual(["TLS", "refused"]);
});

test("a server that refuses TLS logins, and one without TLS", async () => {
  for (const pem of [pemOf("db"), undefined]) {
    await server.restartWith("hostnossl all all 127.0.0.1/32 trust", pem);
    expect(await compare({ env: { PGSSLROOTCERT: db } })).toEqual(["plain", "refused"]);
  }
  await expect(byMesh(`${server.url()}?sslmode=require`)).rejects.toThrow(/server has no TLS/);
});

test("invalid settings are refused with their name, and a key's password is not shown", () => {
  const url = "postgres://h/d";
  expect(() => readStore(`${url}?sslmode=on`, {})).toThrow(/store sslmode: expected one of .*"on"/);
  expect(() => readStore(url, { PGSSLMODE: "on" })).toThrow(/PGSSLMODE: expected one of/);
  expect(() => readStore(`${url}?sslmode=require&sslrootcert=system`, {})).toThrow(/verify-full/);
  expect(readStore(`${url}?sslpassword=word`, {}).shown).toBe(`${url}?sslpassword=***`);
  const socket = readStore({ url: "postgres:///d?host=/run&sslmode=require", password: "w" }, {});
  expect(socket).toMatchObject({ tls: { mode: "disable" }, hasPassword: true });
});
