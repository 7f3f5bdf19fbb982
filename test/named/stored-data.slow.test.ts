// What happens to stored named agents: backups, fresh starts, a full disk, and data of an earlier release.
import { execFileSync, spawnSync } from "node:child_process";
import { cpSync, existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import { expect, test, vi } from "vitest";
import { COMMANDS } from "../../dist/console/cli/commands.js";
import { restoreBackup } from "../../dist/console/cli/data/restore.js";
import { localLine } from "../../dist/console/command/line.js";
import { createStyle } from "../../dist/console/terminal/style.js";
import { readCut } from "../../dist/index.js";
import { writeBackup } from "../../dist/runtime/backups/backup-files.js";
import { until } from "../support/mesh.ts";
import { run, startNamed, temporaryDirectory, unloaded } from "../support/named.ts";

test("a backup includes the active, unloaded, large and scheduled agents as of its time", async () => {
  const dataDir = temporaryDirectory();
  await using mesh = await startNamed({ dataDir, workers: 1 });
  await mesh.get("brief", "unloaded").add(1);
  await run(mesh, "large", (ctx) => {
    ctx.state = "x".repeat(200_000);
  });
  await mesh.get("brief", "alarm").addIn(3_600_000, 1);
  await unloaded(mesh, "brief:unloaded", "brief:alarm");
  await mesh.get("counter", "active").add(2);
  const { cut } = await mesh.liveCut();
  await mesh.get("brief", "unloaded").add(100);
  await mesh.stop();
  await expect(startNamed({ dataDir, from: cut })).rejects.toMatchObject({
    code: "MESH_JOURNAL_NOT_EMPTY",
  });

  const { path } = await writeBackup(temporaryDirectory(), { cut, dataDir: undefined });
  const { data, state } = await restoreBackup(path, temporaryDirectory(), { env: {} });
  await using restored = await startNamed({ dataDir: data, from: await readCut(state) });
  expect(await restored.get("brief", "unloaded").read()).toBe(1);
  expect(await restored.get("counter", "active").read()).toBe(2);
  expect(await run(restored, "large", (ctx) => ctx.state.length)).toBe(200_000);
  expect(await restored.get("brief", "alarm").scheduled()).toHaveLength(1);
});

test("the snapshot of a frozen mesh without a data directory includes its unloaded agents", async () => {
  await using mesh = await startNamed({ workers: 1 });
  await mesh.get("brief", "a").add(3);
  await unloaded(mesh, "brief:a");
  await mesh.freeze();
  await using copy = await startNamed({ workers: 1, from: mesh.cut() });
  expect(await copy.get("brief", "a").read()).toBe(3);
});

test("a fresh start archives the stored agents", async () => {
  const dataDir = temporaryDirectory();
  for (const fresh of [false, true]) {
    await using mesh = await startNamed({ dataDir, fresh, workers: 1 });
    expect(await mesh.get("counter", "a").add(1)).toBe(1);
  }
  expect(existsSync(join(dataDir, "journal.aside-1", "agents.sqlite"))).toBe(true);
});

test("a journal whose store is missing or empty does not start, until the store is back", async () => {
  const dataDir = temporaryDirectory();
  const file = join(dataDir, "journal", "agents.sqlite");
  const start = (options) => startNamed({ dataDir, workers: 1, ...options });
  {
    await using mesh = await start();
    await mesh.get("counter", "a").add(5);
  }
  const bytes = readFileSync(file);
  for (const lose of [() => rmSync(file), () => writeFileSync(file, "")]) {
    lose();
    // Twice, because a refused start must not leave a new store behind.
    for (const _ of [1, 2])
      await expect(start()).rejects.toMatchObject({
        code: "MESH_JOURNAL_CORRUPT",
        message: expect.stringMatching(/agents\.sqlite: it is missing or empty.*--fresh/),
      });
  }
  // Nor must a start that cannot tell whether the journal had a store.
  const population = join(dataDir, "journal", "population.json");
  writeFileSync(population, "{");
  await expect(start()).rejects.toThrow();
  rmSync(population);
  await expect(start()).rejects.toMatchObject({ code: "MESH_JOURNAL_CORRUPT" });
  writeFileSync(file, bytes);
  {
    await using mesh = await start();
    expect(await mesh.get("counter", "a").read()).toBe(5);
  }
  rmSync(file);
  await using mesh = await start({ fresh: true });
  expect(await mesh.get("counter", "a").read()).toBe(0);
});

test("freeze, backup and restore count each named agent once, and no destroyed one", async () => {
  await using mesh = await startNamed({ dataDir: temporaryDirectory(), workers: 1 });
  await mesh.get("brief", "unloaded").add(1);
  await unloaded(mesh, "brief:unloaded");
  for (const key of ["saved", "changed"]) await mesh.get("counter", key).add(1);
  await run(mesh, "gone", (ctx) => {
    ctx.state = 1;
  });
  await mesh.named.flush();
  for (const key of ["changed", "new"]) await mesh.get("counter", key).add(1);
  await run(mesh, "gone", (ctx) => ctx.destroy());
  const named = { brief: 1, counter: 3 };
  const page = (name, data) =>
    COMMANDS.find((each) => each.name === name).render(data, createStyle(false));
  const call = (name, args = {}) => localLine(mesh, COMMANDS).call(name, args);

  const frozen = await call("freeze");
  expect(frozen.preserved).toMatchObject({ named, snapshots: 0, withoutSnapshot: 0 });
  const taken = await call("backup");
  const restored = await restoreBackup(taken.backup.path, temporaryDirectory(), { env: {} });
  expect(restored.backup).toMatchObject({ named, agents: 0, snapshots: 0 });
  for (const text of [page("freeze", frozen), page("backup", taken), page("restore", restored)])
    expect(text).toContain("4 named agents (1 brief, 3 counter)");
  expect(page("backup", await call("backup", { action: "list" }))).toMatch(/NAMED.* 4 /s);
});

test("several nodes need a store and a data directory", async () => {
  // The options are refused before anything connects.
  const nodes = { join: "nats://127.0.0.1:1" };
  await expect(startNamed({ nodes })).rejects.toThrow(/^store.*PostgreSQL.*named agents/);
  const store = "postgres://mesh@127.0.0.1:1/mesh";
  await expect(startNamed({ nodes, store })).rejects.toThrow(/^dataDir.*named agents/);
});

test.skipIf(spawnSync("prlimit", ["--version"]).status !== 0)(
  "while the store cannot be written, its agents stay active and lose nothing",
  async () => {
    const limitFiles = (bytes) =>
      execFileSync("prlimit", ["--pid", String(process.pid), `--fsize=${bytes}:`]);
    await using mesh = await startNamed({ dataDir: temporaryDirectory(), workers: 1 });
    await mesh.get("counter", "a").add(7);
    limitFiles(0);
    try {
      await expect(mesh.named.flush()).rejects.toThrow("agents.sqlite");
      expect(await mesh.get("counter", "a").read()).toBe(7);
    } finally {
      limitFiles("unlimited");
    }
    await until("it is stored", async () => (await mesh.named.counts()).counter.stored === 1);
  },
);

test.each(["data", "frozen.mesh"])("the fixture's %s opens intact", async (name) => {
  const fixture = (file) => new URL(`../fixtures/named-agents/${file}`, import.meta.url);
  const dataDir = temporaryDirectory();
  if (name === "data") cpSync(fixture(name), dataDir, { recursive: true });
  const from = name === "data" ? undefined : await readCut(fixture(name));
  await using mesh = await startNamed({ kinds: fixture("kinds.mjs"), dataDir, maxActive: 8, from });
  const keys = ["stored \0é", "large", "later", "journaled"];
  expect(await Promise.all(keys.map((key) => mesh.get("note", key).read()))).toEqual([
    { state: new Map([[1, new Set(["x"])]]), scheduled: 0 },
    { state: 70_000, scheduled: 0 },
    { state: null, scheduled: 1 },
    { state: "new", scheduled: 0 },
  ]);
});

test("a client's stored results answer its resent calls, also after later calls have rewritten rows", async () => {
  const dataDir = temporaryDirectory();
  cpSync(
    new URL("../fixtures/tickets/agents.sqlite", import.meta.url),
    join(dataDir, "journal", "agents.sqlite"),
  );
  const add = (mesh, number, settled) =>
    mesh.named.port.call(
      "counter",
      "a",
      "add",
      [10],
      {},
      { ticket: { session: "a".repeat(24), number, settled } },
    );
  {
    await using mesh = await startNamed({ dataDir });
    for (const number of [2, 1, 3]) expect(await add(mesh, number, 0)).toBe(10 * number);
    for (let number = 4; number <= 20; number++)
      expect(await add(mesh, number, number - 1)).toBe(10 * number);
  }
  await using mesh = await startNamed({ dataDir });
  expect(await add(mesh, 20, 19)).toBe(200);
  expect(await mesh.get("counter", "a").read()).toBe(200);
});

test("a backup of more than is kept in memory has the store as it was, while calls change it", async () => {
  const keys = Array.from({ length: 60 }, (_, i) => `large-${i}`);
  const write = (mesh, key, letter) =>
    run(mesh, key, new Function("ctx", `ctx.state = "${letter}".repeat(300_000)`));
  await using mesh = await startNamed({ dataDir: temporaryDirectory(), workers: 1 });
  for (const key of keys) await write(mesh, key, "a");
  await mesh.named.flush();
  await mesh.freeze("all", { file: false });
  await mesh.thaw();
  const resumed = new Promise((resolve) => mesh.on("thawed", resolve));
  const taking = mesh.liveCut();
  await resumed;
  for (const key of keys.toReversed()) await write(mesh, key, "b");
  const { path } = await writeBackup(temporaryDirectory(), {
    cut: (await taking).cut,
    dataDir: undefined,
  });
  const { data, state } = await restoreBackup(path, temporaryDirectory(), { env: {} });
  const from = await readCut(state);
  expect(from.stored.length).toBeGreaterThan(8);

  const bytes = readFileSync(state);
  rmSync(state);
  await using restored = await startNamed({ dataDir: data, from });
  for (const key of keys)
    expect(await run(restored, key, (ctx) => ctx.state[0] + ctx.state.length)).toBe("a300000");
  writeFileSync(state, bytes.subarray(0, -1));
  await expect(readCut(state)).rejects.toThrow("truncated");
  bytes[bytes.length - 1] ^= 1;
  writeFileSync(state, bytes);
  await expect(readCut(state)).rejects.toThrow("SHA-256 does not match");
});

test("a stored call with large arguments runs, and an agent that only a subscription stored is deleted", async () => {
  const fixture = new URL("../fixtures/large-arguments/", import.meta.url);
  const dataDir = temporaryDirectory();
  cpSync(new URL("data", fixture), dataDir, { recursive: true });
  for (const name of readdirSync(join(dataDir, "journal"))) {
    const path = join(dataDir, "journal", name);
    writeFileSync(path.replace(/\.gz$/, ""), gunzipSync(readFileSync(path)));
    rmSync(path);
  }
  await using mesh = await startNamed({
    kinds: new URL("kinds.mjs", fixture),
    dataDir,
    workers: 1,
  });
  const rooms = async () => {
    const keys = [];
    for await (const { key } of mesh.find("room", {})) keys.push(key);
    return keys.sort();
  };
  const folder = mesh.get("folder", "a");
  expect(await folder.names()).toEqual(["photo", "after"]);
  const photo = new Uint8Array(600_000).map((_, i) => i % 251);
  expect(Buffer.compare(await folder.file("photo"), photo)).toBe(0);
  // The subscriptions of the killed process end after at most 30 s.
  await vi.waitFor(async () => expect(await rooms()).toEqual(["called"]), {
    timeout: 80_000,
    interval: 250,
  });
  expect((await mesh.named.store.counts())["#calls.arguments"] ?? 0).toBe(0);
}, 100_000);
