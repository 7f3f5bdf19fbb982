// Passwords that change while a node runs, and a node that its store refuses.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished } from "vitest";
import { readStore } from "../../base/platform/databases/store-plan.ts";
import { checkPostgres } from "../../console/cli/start/server-checks.ts";
import { createMesh } from "../../dist/index.js";
import { temporaryDirectory } from "../support/named.ts";
import { NatsServer } from "../support/nats-server.ts";
import { PostgresServer } from "../support/postgres-server.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("nats-server", "postgresql");
const KINDS = `import { defineKind } from "${new URL("../../dist/index.js", import.meta.url)}";
export const account = defineKind({ state: () => ({ n: 0 }), actions: { add: (ctx) => ++ctx.state.n } });`;
const PATIENT = { timeout: 60_000 };
const REFUSED = { of: "store", isLocal: false };

let postgres: PostgresServer;
beforeAll(async () => {
  postgres = await PostgresServer.start({ durable: false });
});
afterAll(() => postgres?.stop());

/** A node whose role and database are called `name`, with the password "first". */
async function startNode(name: string, login: object) {
  const [nats, root] = [await NatsServer.start(["-js=false"]), temporaryDirectory()];
  onTestFinished(() => nats.stop());
  postgres.sql(`CREATE ROLE ${name} LOGIN PASSWORD 'first'`);
  postgres.sql(`CREATE DATABASE ${name} OWNER ${name}`);
  writeFileSync(join(root, "kinds.mjs"), KINDS);
  const mesh = await createMesh({
    kinds: join(root, "kinds.mjs"),
    maxActive: 600,
    workers: 1,
    watchdogMs: 60_000,
    log: "silent",
    dataDir: join(root, "data"),
    store: { url: postgres.url(name, name), ...login },
    nodes: { join: nats.url, secret: "s".repeat(32), name, expected: 1 },
  });
  onTestFinished(() => mesh.stop());
  await mesh.get("account", "kept").add();
  let agents = 0;
  /** Calls an agent that has to be loaded, and returns the node's outage. */
  const outageAfterCall = async () => {
    await mesh
      .get("account", `k${agents++}`, { timeoutMs: 500 })
      .add()
      .catch(() => {});
    return mesh.status().nodes.outage;
  };
  return { mesh, outageAfterCall };
}

/** Ends the role's sessions, except that of its leases. */
const endSessions = (role: string): string =>
  postgres.sql(`SELECT pg_terminate_backend(pid) FROM pg_stat_activity
    WHERE usename = '${role}' AND application_name NOT LIKE '% leases'`);

test.each(["file", "function"])(
  "a node is not ready while its password is refused, and takes the new one from a %s",
  async (source) => {
    const file = join(temporaryDirectory(), "password");
    let current = "first";
    writeFileSync(file, "first\n");
    const role = `by_${source}`;
    const login = source === "file" ? { passwordFile: file } : { password: async () => current };
    const { mesh, outageAfterCall } = await startNode(role, login);

    const second = "sécond %41 #?&+/@";
    postgres.sql(`ALTER ROLE ${role} PASSWORD '${second}'`);
    endSessions(role);
    await expect.poll(outageAfterCall, PATIENT).toEqual(REFUSED);
    await expect.poll(() => mesh.status().store.reachable, PATIENT).toBe(false);

    current = second;
    writeFileSync(file, `${second}\r\n`);
    // No call is made meanwhile, as behind a load balancer.
    await expect.poll(() => mesh.status().nodes.outage, PATIENT).toBeUndefined();
    await expect.poll(() => mesh.status().store.reachable, PATIENT).toBe(true);
    expect(await mesh.get("account", "kept").add()).toBe(2);
    expect(await mesh.get("account", "new").add()).toBe(1);
  },
  180_000,
);

test("a node is not ready while it lacks a privilege", async () => {
  const { mesh, outageAfterCall } = await startNode("revoked", { password: "first" });
  const tables = "SELECT ON ALL TABLES IN SCHEMA mesh_30k_agents";
  postgres.sql(`REVOKE ${tables} FROM revoked`, "revoked");
  await expect.poll(outageAfterCall, PATIENT).toEqual(REFUSED);
  postgres.sql(`GRANT ${tables} TO revoked`, "revoked");
  await expect.poll(() => mesh.status().nodes.outage, PATIENT).toBeUndefined();
  expect(await mesh.get("account", "new").add()).toBe(1);
}, 180_000);

test("a password that cannot be read is reported with the reason", async () => {
  const check = async (login: object, env = {}) =>
    JSON.stringify(await checkPostgres(readStore({ url: postgres.url(), ...login }, env)));
  const file = join(temporaryDirectory(), "password");
  expect(await check({}, { MESH_STORE_PASSWORD_FILE: file })).toMatch(/not be read: ENOENT/);
  writeFileSync(file, "\n");
  expect(await check({ passwordFile: file })).toContain(`${file} is empty`);
  expect(await check({ password: () => Promise.reject(new Error("vault timeout")) })).toContain(
    "the password could not be read: vault timeout",
  );
  expect(await check({ password: () => undefined })).toContain("to return a text, got undefined");
  await expect(check({ password: "a", passwordFile: file })).rejects.toThrow(
    "because store.password is set",
  );
});
