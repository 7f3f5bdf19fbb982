// Nodes with named agents whose PostgreSQL goes back in time, and the other steps that move or erase its data.
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, onTestFinished, vi } from "vitest";
import { isReady } from "../../dist/index.js";
import { commandLine, newDirectory, openMesh } from "../support/embedded.ts";
import { OWNER_PASSWORD, PostgresServer } from "../support/postgres-server.ts";
import { Program } from "../support/program.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("postgresql");
const kinds = new URL("../agents/balance-kinds.mjs", import.meta.url);
const PATIENT = { timeout: 60_000 };
vi.setConfig({ testTimeout: 240_000 });

async function setUp() {
  vi.stubEnv("MESH_STORE_PASSWORD", OWNER_PASSWORD);
  onTestFinished(() => void vi.unstubAllEnvs());
  const postgres = await PostgresServer.start({ durable: false });
  onTestFinished(() => postgres.stop());
  const root = newDirectory();
  const warn = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
  onTestFinished(() => warn.mockRestore());
  return {
    postgres,
    disk: (name) => join(root, name),
    start: (name, options = {}) =>
      openMesh({
        kinds,
        maxActive: 64,
        dataDir: join(root, name),
        store: postgres.url(),
        nodes: { leaseMs: 4_000 },
        ...options,
      }),
    warnings: () => warn.mock.calls.map(([text, { code }]) => `${code}: ${text}`).join("\n"),
    setAside: () => warn.mock.calls.filter(([, { code }]) => code === "MESH_STORE_BEHIND").length,
    outdated: () => warn.mock.calls.filter(([, { code }]) => code === "MESH_DISK_BEHIND").length,
  };
}

const add = (mesh, amount, key = "ada") =>
  mesh.get("account", key, { timeoutMs: PATIENT.timeout }).add(amount);

test("an old disk follows a restored database, also one that has advanced since", async () => {
  const { postgres, start, disk, setAside, warnings } = await setUp();
  let mesh = await start("old");
  await add(mesh, 100);
  await mesh.stop();
  mesh = await start("old");
  expect(setAside()).toBe(0);
  const restore = postgres.dump();
  await add(mesh, 10);
  // An entry of the conflict chain that the dump lacks.
  await mesh.inbox.open({ kind: "question", text: "After the dump?" });
  await mesh.stop();
  restore();

  mesh = await start("new");
  for (let i = 0; i < 50; i++) await add(mesh, 1);
  await mesh.stop();
  // As the move to PostgreSQL leaves it.
  mkdirSync(join(disk("old"), "frozen"));
  mesh = await start("old", { log: "error" });
  expect(await add(mesh, 0)).toBe(150);
  expect(warnings()).toContain(`moved to ${join(disk("old"), "journal.aside-1")},`);
  expect(warnings()).not.toContain("MESH_BACKUP_NOT_LOADED");
  expect(setAside()).toBe(1);
  expect(existsSync(join(disk("old"), "journal.aside-1", "conflicts-store.head"))).toBe(true);
  expect(await mesh.conflicts.verify()).toMatchObject({ ok: true });
});

const copyDisk = (from, to) =>
  cpSync(from, to, { recursive: true, filter: (path) => !/\.sock$|lock/.test(path) });

test("a disk from before a stop or a handover is set aside, and a current one is not", async () => {
  const { start, disk, outdated } = await setUp();
  let mesh = await start("data");
  await add(mesh, 100);
  copyDisk(disk("data"), disk("running"));
  await add(mesh, 10);
  await mesh.stop();
  copyDisk(disk("data"), disk("stopped"));
  mesh = await start("data");
  await add(mesh, 1);
  const other = await start("other");
  await mesh.stop();
  await other.stop();
  await (await start("data")).stop();
  await (await start("other")).stop();
  expect(outdated()).toBe(0);

  for (const [i, name] of ["running", "stopped"].entries()) {
    mesh = await start(name);
    expect(await add(mesh, 0)).toBe(111);
    expect(outdated()).toBe(i + 1);
    await mesh.stop();
  }
});

test("a disk that lacks only the end of its journal is set aside, also without a mark", async () => {
  const { postgres, start, disk, outdated } = await setUp();
  const mesh = await start("data");
  const markOf = (name) => join(disk(name), "journal", "database-mark");
  await add(mesh, 100);
  for (const name of ["marked", "unmarked"]) copyDisk(disk("data"), disk(name));
  await add(mesh, 10);
  const restore = postgres.dump();
  cpSync(markOf("data"), markOf("marked"));
  rmSync(markOf("unmarked"));
  await mesh.stop();
  for (const [i, name] of ["marked", "unmarked"].entries()) {
    restore();
    const again = await start(name);
    expect(await add(again, 0)).toBe(110);
    expect(outdated()).toBe(i + 1);
    await again.stop();
  }
});

test("a marked directory refuses an empty database without touching it, and another mesh's", async () => {
  const { postgres, start, disk } = await setUp();
  const mesh = await start("data");
  await add(mesh, 100);
  await mesh.stop();
  postgres.sql("CREATE DATABASE other");
  const store = postgres.url("other");
  await expect(start("data", { store })).rejects.toThrow(/has no mesh named mesh.*Check the URL/);
  expect(
    postgres.sql("SELECT count(*) FROM pg_namespace WHERE nspname LIKE 'mesh%'", "other"),
  ).toBe("0");
  await (await start("stranger", { store })).stop();
  await expect(start("data", { store })).rejects.toMatchObject({ code: "MESH_OTHER_MESH" });
  expect(readdirSync(disk("data"))).not.toContain("journal.aside-1");

  postgres.sql("CREATE DATABASE third");
  expect(await add(await start("data", { store: postgres.url("third"), fresh: true }), 0)).toBe(0);
});

test("a running node survives a restart of its database, and stops serving after a restore", async () => {
  const { postgres, start, disk, setAside } = await setUp();
  const mesh = await start("data");
  const outages = [];
  mesh.on("outage", (outage) => outages.push(outage));
  await add(mesh, 100);
  const restore = postgres.baseBackup();
  await postgres.kill();
  await postgres.run();
  await expect.poll(() => add(mesh, 0).catch(() => {}), PATIENT).toBe(100);
  await add(mesh, 10);
  await restore();
  const contents = () =>
    postgres.sql(
      `SELECT revision, (SELECT count(*) FROM mesh_30k_nodes.log_entries) FROM mesh_30k_nodes.meshes`,
    );
  const restored = contents();

  await expect
    .poll(() => outages.at(-1), PATIENT)
    .toEqual({ of: "store", isLocal: true, needsRestart: true });
  expect(isReady(mesh)).toBe(false);
  await expect(add(mesh, 1)).rejects.toThrow(/Restart this process/);
  await expect(mesh.get("account", "ada", { oneWay: true }).add(1)).rejects.toMatchObject({
    code: "MESH_STORE",
  });
  expect((await commandLine(disk("data"), "health")).stdout).toMatch(/restart\s+this\s+process/);
  await mesh.stop();
  expect(contents()).toBe(restored);
  expect(await add(await start("data"), 0)).toBe(100);
  expect(setAside()).toBe(1);
});

test("the loss of only the last entry of the journal's copy is noticed, and a kill is no loss", async () => {
  const { postgres, start, disk, setAside, outdated } = await setUp();
  // With this lease, no renewal follows the call.
  const nodes = { leaseMs: 8_000 };
  const mesh = await start("data", { nodes });
  const markOf = () =>
    JSON.parse(readFileSync(join(disk("data"), "journal", "database-mark"), "utf8"));
  await expect.poll(() => add(mesh, 1).then(() => markOf().entry), PATIENT).toBeDefined();
  const [mark, restore] = [markOf(), postgres.dump()];
  for (const name of ["killed", "behind"]) {
    copyDisk(disk("data"), disk(name));
    writeFileSync(join(disk(name), "journal", "database-mark"), JSON.stringify(mark));
  }
  await mesh.stop();
  restore();
  await (await start("killed", { nodes })).stop();
  expect(setAside() + outdated()).toBe(0);
  restore();
  postgres.sql(`DELETE FROM mesh_30k_nodes.log_entries WHERE number >= ${mark.entry.number}`);
  await start("behind", { nodes });
  expect(setAside()).toBe(1);
});

test("start exits with 1 when its database is restored", async () => {
  const { postgres } = await setUp();
  const words = `start --kinds ${fileURLToPath(kinds)} --workers 1 --http off --no-repl --join store --store ${postgres.url()}`;
  const program = new Program(newDirectory(), words.split(" "), "nothing");
  onTestFinished(() => void program.child.kill("SIGKILL"));
  await program.says(/mesh ready/);
  const restore = postgres.baseBackup();
  const revision = () => Number(postgres.sql("SELECT revision FROM mesh_30k_nodes.meshes"));
  await expect.poll(revision, PATIENT).toBeGreaterThan(revision() + 1);
  await restore();
  expect(await program.ended).toMatchObject({
    code: 1,
    talk: expect.stringMatching(/error: .*restart this process/),
  });
});

test("after a deploy, an undo finds the other node's copy, and erasure leaves nothing in handoffs", async () => {
  const { postgres, start } = await setUp();
  const keys = Array.from({ length: 8 }, (_, i) => `k${i}`);
  const first = await start("first");
  for (const key of keys) await first.get("account", key).open(key, 5);
  const { resetId } = await first.restart("account:*", { keepState: false });
  await first.get("account", "ada").open("ada", 100);
  const second = await start("second");
  for (const key of keys) await second.restart(`account:${key}`, { restore: resetId });
  expect(await Promise.all(keys.map((key) => add(second, 0, key)))).toEqual(keys.map(() => 5));
  await first.stop();
  expect(await second.named.destroy("account:ada")).toBe(1);
  const handoffs = () =>
    postgres.sql("SELECT count(*) FROM mesh_30k_nodes.handoffs WHERE name NOT LIKE '#%'");
  await expect.poll(handoffs, PATIENT).toBe("0");
  expect(await add(second, 0, "k0")).toBe(5);
});

test("compact removes an erased agent from the journal's copy, which still has the others", async () => {
  const { postgres, start, setAside } = await setUp();
  const mesh = await start("data");
  const entriesWith = (text) =>
    Number(
      postgres.sql(
        `SELECT count(*) FROM mesh_30k_nodes.log_entries WHERE position('${text}'::bytea IN bytes) > 0`,
      ),
    );
  await add(mesh, 100);
  for (const owner of ["zelda", "yorick"]) {
    await mesh.get("account", owner).open(owner, 5);
    expect(entriesWith(owner)).toBeGreaterThan(0);
    await mesh.named.destroy(`account:${owner}`);
    await mesh.named.compact();
    expect(entriesWith(owner)).toBe(0);
  }
  await add(mesh, 1);
  // The database as the loss of the node would leave it.
  const restore = postgres.dump();
  await mesh.stop();
  await (await start("data")).stop();
  expect(setAside()).toBe(0);
  restore();
  expect(await add(await start("other"), 0)).toBe(101);
});

test("an embedded mesh moves to PostgreSQL with freeze, backup, a stop and restore", async () => {
  const { start, disk } = await setUp();
  const local = await start("local", { store: undefined, nodes: undefined });
  await local.get("account", "ada").open("ada", 100);
  const page = readFileSync(new URL("../../docs/multi-node.md", import.meta.url), "utf8");
  const [freeze, backup] = Array.from(
    page.split("## Moving to")[1].matchAll(/`npx mesh-30k ([^`]+)`/g),
    ([, line]) => line,
  );
  expect(await commandLine(disk("local"), freeze)).toMatchObject({ code: 0 });
  const late = add(local, 1).catch(() => "not answered");
  const made = await commandLine(disk("local"), `${backup} --json`);
  await local.stop();
  expect(await late).toBe("not answered");
  const { path } = JSON.parse(made.stdout).backup;
  expect(await commandLine(disk("moved"), `restore ${path}`)).toMatchObject({ code: 0 });
  await (await start("moved")).stop();

  const hosted = await start("empty");
  expect(await add(hosted, 0)).toBe(100);
  expect(await hosted.get("account", "ada").address()).toBe("ada's street");
  expect((await commandLine(disk("empty"), "health")).stdout).toMatch(/data is in PostgreSQL/);
});
