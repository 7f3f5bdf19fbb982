// Nodes on PostgreSQL alone, whose disks do not last.
import { spawnSync } from "node:child_process";
import { cpSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, vi } from "vitest";
import { healthOf } from "../../console/reports/health.ts";
import { createMesh } from "../../dist/index.js";
import manifest from "../../package.json" with { type: "json" };
import { host } from "../proofs/hosting-proof.ts";
import { commandLine } from "../support/embedded.ts";
import { HostingPlatform } from "../support/hosting-platform.ts";
import { until } from "../support/mesh.ts";
import { NatsServer } from "../support/nats-server.ts";
import { startPgBouncer } from "../support/pgbouncer.ts";
import { OWNER_PASSWORD, PostgresServer } from "../support/postgres-server.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("postgresql", "pgbouncer", "nats-server");
const SMALL = { maxActive: 32, workers: 1, watchdogMs: 60_000 };
const newDirectory = () => mkdtempSync(join(tmpdir(), "mesh-hosted-"));
vi.setConfig({ testTimeout: 180_000 });

let server: PostgresServer;
beforeAll(async () => {
  vi.stubEnv("HOME", newDirectory());
  vi.stubEnv("MESH_JOIN_SECRET", undefined);
  server = await PostgresServer.start({ durable: false });
}, 60_000);
afterAll(async () => {
  vi.unstubAllEnvs();
  await server?.stop();
});

async function start(nodes, options = {}) {
  const mesh = await createMesh({
    ...SMALL,
    kinds: new URL("../agents/hosted-kinds.mjs", import.meta.url),
    dataDir: newDirectory(),
    store: { url: server.url(), password: OWNER_PASSWORD },
    nodes,
    log: "silent",
    ...options,
  });
  onTestFinished(() => mesh.stop({ deadlineMs: 0 }));
  return mesh;
}

/** Returns a function that lists the codes of the process's warnings from now on. */
function recordWarnings() {
  const warn = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
  onTestFinished(() => warn.mockRestore());
  return () => warn.mock.calls.map(([, details]) => details?.code);
}

test("the starter loses nothing in a deploy, a database restart, and a kill with new options", async () => {
  const events = ["deploy", "database restart", "kill all"];
  // Longer than the defaults, so that a busy machine adds no crash.
  const fixedOptions = { maxActive: 200, watchdogMs: 60_000, nodes: { leaseMs: 4_000 } };
  const counts = await host(server, events, Number(process.env.SEED ?? 1), { fixedOptions });
  expect(Math.min(...Object.values(counts))).toBeGreaterThan(0);
});

test("a generated secret gives way to a given one, and that only to set-secret", async () => {
  const [generated, given, next] = [{}, { secret: "a".repeat(32) }, { secret: "b".repeat(32) }].map(
    (each) => ({ ...each, mesh: "secrets" }),
  );
  const setSecret = () =>
    spawnSync(
      process.execPath,
      [manifest.bin["mesh-30k"], "set-secret", "--store", server.url(), "--mesh-name", "secrets"],
      {
        env: { MESH_JOIN_SECRET: next.secret, MESH_STORE_PASSWORD: OWNER_PASSWORD },
        encoding: "utf8",
      },
    );
  const first = await start(generated);
  await first.get("account", "a").add(1);
  await expect(start(given)).rejects.toThrow(/stop all its nodes first/);
  // Without time to stop, the state is only in the signed copy of the journal.
  await first.stop({ deadlineMs: 0 });
  const warnings = recordWarnings();
  const second = await start(given);
  expect(warnings()).toContain("MESH_SECRET_REPLACED");
  await second.get("account", "a").add(2);
  await second.stop({ deadlineMs: 0 });
  for (const other of [generated, next]) await expect(start(other)).rejects.toThrow(/set-secret/);
  expect(setSecret().stdout).toMatch(/^Replaced/);
  expect(await (await start(next)).get("account", "a").entries()).toEqual([1, 2]);
});

test("a node that returns with its disk shares no dead letter or open question with its successor", async () => {
  const [nodes, dataDir] = [{ mesh: "disks" }, newDirectory()];
  const first = await start(nodes, { dataDir });
  await first.get("account", "a", { oneWay: true }).addIfOpen({ id: 1 });
  await first.get("account", "a").open();
  const { itemId } = await first.inbox.open({ kind: "question", text: "Ship it?" });
  await first.stop();
  const successor = await start(nodes);
  expect(successor.deadLetters.list()).toMatchObject([{ target: "account:a" }]);
  await successor.inbox.approve(itemId);
  await successor.stop();
  const back = await start(nodes, { dataDir, maxActive: 64 });
  expect(back.topology.named).toBeGreaterThan(first.topology.named);
  expect(await back.deadLetters.replayAll()).toMatchObject({ replayed: 1 });
  await back.get("account", "a").add(2);
  expect(await back.get("account", "a").entries()).toEqual([1, 2]);
  expect(await back.inbox.show(itemId)).toMatchObject({ state: "approved" });
});

test("operators and their removals outlast every disk", async () => {
  const mesh = "operators";
  /** Runs console commands on a node of `start`, and returns what it has printed. */
  async function runStart(dataDir: string, ...lines: string[]): Promise<string> {
    const url = new URL(server.url());
    url.password = encodeURIComponent(OWNER_PASSWORD);
    const { code, stdout, stderr } = await commandLine(
      dataDir,
      `start --store "${url}" --join store --mesh-name ${mesh} --sectors 1 --clusters 1 --agents 2 --workers 1 ` +
        `--lease 10s --log silent --http 127.0.0.1:0 --require-login ${lines.map((line) => `--run "${line}"`).join(" ")}`,
    );
    expect(code, stderr).toBe(0);
    return stdout + stderr;
  }
  function withOperators(): string {
    const dataDir = newDirectory();
    cpSync(new URL("../fixtures/operators/own", import.meta.url), join(dataDir, "operators"), {
      recursive: true,
    });
    return dataDir;
  }
  await runStart(withOperators(), "operators remove bob");
  for (const dataDir of [newDirectory(), withOperators()]) {
    const printed = await runStart(dataDir, "operators");
    expect(printed).toMatch(/alice +admin.*break-glass is set up/s);
    expect(printed).not.toMatch(/bob|invitation=/);
  }
});

test("after a rollback, calls name the newer version, also behind a one-way call", async () => {
  function release(version: number) {
    const kinds = join(newDirectory(), "kinds.mjs");
    writeFileSync(
      kinds,
      `import { defineKind } from "${new URL("../../dist/index.js", import.meta.url)}";
      export const account = defineKind({ version: ${version}, migrate: (state) => state, state: () => ({ sum: 0 }),
        actions: { add: (ctx) => ++ctx.state.sum } });`,
    );
    return start({ mesh: "rollback", leaseMs: 10_000, upgradeDelayMs: 0, drainMs: 100 }, { kinds });
  }
  const newer = await release(2);
  await newer.get("account", "a").add();
  const older = await release(1);
  await newer.stop();
  // Longer than the test, which therefore fails if the call waits for the newer release.
  const account = older.get("account", "a", { timeoutMs: 600_000 });
  const unreadable = {
    code: "MESH_STATE_UNREADABLE",
    message: expect.stringMatching(/newer version.*version 2.*Deploy that version again/),
  };
  await expect(account.add()).rejects.toMatchObject(unreadable);
  await older.get("account", "a", { oneWay: true }).add();
  await expect(account.add()).rejects.toMatchObject(unreadable);
  const again = await release(2);
  expect(await again.get("account", "a", { timeoutMs: 120_000 }).add()).toBe(3);
  // Now the older node was there first. It waits for the newer one, but not until the caller's timeout.
  await again.stop();
  const hasty = () =>
    older
      .get("account", "a", { timeoutMs: 1_900 })
      .add()
      .catch((error) => error);
  await expect.poll(hasty, { timeout: 120_000 }).toMatchObject(unreadable);
});

test("a full stop switches to NATS, and another topology is refused", async () => {
  await using nats = await NatsServer.start(["-js=false"]);
  const nodes = { mesh: "switch", join: nats.url };
  const first = await start({ mesh: "switch" });
  await first.get("account", "a").add(1);
  await expect(start(nodes)).rejects.toThrow(/is running without NATS/);
  await first.stop({ deadlineMs: 0 });
  const fixed = {
    agent: new URL("../agents/node-agent.mjs", import.meta.url),
    topology: { total: 4 },
  };
  await expect(start(nodes, fixed)).rejects.toMatchObject({ code: "MESH_OTHER_SIZE" });
  const second = await start(nodes);
  expect(second.nodes.status().messaging).toBe("nats");
  expect(await second.get("account", "a").entries()).toEqual([1]);
});

test("nodes with the same host name and process id get different names", async () => {
  const nodes = { mesh: "names", leaseMs: 4_000 };
  await start(nodes);
  const second = await start(nodes);
  const names = () => new Set(second.nodes.status().nodes.map(({ name }) => name)).size;
  await expect.poll(names, { timeout: 90_000 }).toBe(2);
});

test("a store without nodes is refused", async () => {
  await expect(start(undefined, { dataDir: newDirectory() })).rejects.toThrow(/agents: "local"/);
});

test("a restored start warns only if the database has a mesh that it returns to the backup", async () => {
  const first = await start({ mesh: "restored" });
  await first.get("account", "a").add(1);
  const { backup } = await first.backup({ to: newDirectory() });
  await first.get("account", "a").add(2);
  await first.stop();
  const warnings = recordWarnings();
  async function entriesAfterRestore(mesh) {
    const dataDir = newDirectory();
    await commandLine(dataDir, `restore ${backup.path}`);
    return (await start({ mesh }, { dataDir })).get("account", "a").entries();
  }
  expect(await entriesAfterRestore("rehearsal")).toEqual([1]);
  expect(warnings()).not.toContain("MESH_STORE_RESTORED");
  expect(await entriesAfterRestore("restored")).toEqual([1]);
  expect(warnings()).toContain("MESH_STORE_RESTORED");
});

test("health asks for attention if the last backup went with its node's disk", async () => {
  const [nodes, dataDir] = [{ mesh: "backups" }, newDirectory()];
  const backups = { cron: "0 0 29 2 *" };
  const lineOf = async (mesh) =>
    (await healthOf(mesh, Date.now())).lines.find(({ name }) => name === "backups");
  const first = await start(nodes, { dataDir, backups });
  await first.backup();
  expect(await lineOf(first)).toMatchObject({ grade: "ok" });
  await first.stop();
  rmSync(dataDir, { recursive: true });
  expect(await lineOf(await start(nodes, { backups }))).toMatchObject({
    grade: "attention",
    found: expect.stringContaining("set backups.to"),
  });
});

test("a pooler that cannot listen is refused, with the fix", async () => {
  const pooler = await startPgBouncer(server);
  onTestFinished(() => pooler.stop());
  const store = { url: pooler.url(), password: OWNER_PASSWORD };
  await expect(start({ mesh: "pooled" }, { store })).rejects.toThrow(/LISTEN.*direct URL/);
});

test("a release that fails early migrates nothing, a node keeps five connections, and its states outlast its key", async () => {
  server.sql("CREATE DATABASE releases");
  await using platform = new HostingPlatform(server, "releases");
  const options = { ...SMALL, nodes: { leaseMs: 4_000, upgradeDelayMs: 600_000 } };
  const keys = Array.from({ length: 40 }, (_, i) => `k${i}`);
  const addToAll = (instance) =>
    Promise.all(keys.map((key) => instance.post(`account/${key}/add`, [1])));
  const old = await platform.start(options);
  const next = await platform.start(options, { ACCOUNT_VERSION: "2" });
  let rounds = 0;
  await until(
    "five connections for each node",
    async () => {
      await addToAll(next);
      await next.ask("find");
      rounds++;
      return (
        Number(server.sql("SELECT count(*) FROM pg_stat_activity WHERE datname = 'releases'")) <= 10
      );
    },
    90_000,
  );
  expect((await next.ask("nodes")).nodes.find(({ here }) => here).sectors).toBe(0);
  await platform.stop(next);
  await addToAll(old);
  await platform.stop(old, "SIGKILL");
  const later = await platform.start(options, {
    NODE_OPTIONS: `--import ${new URL("../support/clock-apart.mjs", import.meta.url)}`,
    CLOCK_APART_MS: String(40 * 86_400_000),
  });
  for (const key of keys)
    expect(await later.post(`account/${key}/entries`, [])).toHaveLength(rounds + 1);
});
