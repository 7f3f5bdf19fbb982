// Backing up a running mesh, and starting a mesh from the backup. Uses the commands of the built package.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync } from "node:fs";
import {
  cp,
  mkdir,
  mkdtemp,
  readdir,
  readFile,
  rm,
  stat,
  symlink,
  truncate,
  utimes,
  writeFile,
} from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import type { Backup, Mesh } from "../../index.ts";
import { readCut } from "../../storage/freeze/cut-file.ts";
import {
  agentModule,
  call,
  createMesh,
  SMALL,
  settled,
  startMesh,
  until,
} from "../support/mesh.ts";
import { Person } from "../support/person.ts";

const { COMMANDS } = await built("console/cli/commands.js");
const { runOnMesh } = await built("console/command/line.js");

const LEDGER = "sector-1/cluster-1/agent-1";
const WARY = "sector-4/cluster-1/agent-1";
/** Agents that save their state, except in the last sector, whose agents report conflicts. */
const agent = (address: string): URL =>
  agentModule(address.startsWith("sector-4/") ? "conflict-reporting" : "ledger");

let root: string;
let data: string;
let mesh: Mesh;
let made: { readonly backup: Backup; readonly stoodMs: number };

beforeAll(async () => {
  root = await mkdtemp(join(tmpdir(), "mesh-backup-"));
  data = join(root, "data");
  mesh = await startMesh("ledger", { agent, dataDir: data });
  for (let id = 0; id < 5; id++) await mesh.ask(LEDGER, { from: 7, id });
  mesh.tell(WARY, { do: "conflict", detail: { type: "HASH_MISMATCH", conflictingData: "held" } });
  await settled(mesh);
  await until("a record", async () => (await mesh.conflicts.list()).length === 1);
  await mesh.conflicts.settled();
  made = (await run("backup")) as typeof made;
});
afterAll(async () => {
  await mesh.stop({ deadlineMs: 0 });
  await rm(root, { recursive: true });
});

async function built(path: string) {
  return import(new URL(`../../dist/${path}`, import.meta.url).href);
}

function run(name: string, args: Record<string, unknown> = {}): Promise<unknown> {
  return runOnMesh(COMMANDS, mesh, name, args, new AbortController().signal);
}

async function restore(...argv: string[]): Promise<Person & { code: number }> {
  const person = new Person({ cwd: root });
  return Object.assign(person, { code: await person.run("restore", ...argv) });
}

test("a backup is taken while the mesh runs, and holds states, estimates and the conflict log", async () => {
  const { backup, stoodMs } = made;
  expect(stoodMs).toBeGreaterThan(0);
  expect(mesh.status().state).toBe("running");
  expect(backup.path.startsWith(join(data, "backups"))).toBe(true);
  expect(backup.files.map(({ name }) => name)).toEqual([
    "conflicts.head",
    "conflicts.sqlite",
    "state.mesh",
  ]);
  expect(backup.conflictEntries).toBeGreaterThanOrEqual(2);
  const cut = await readCut(join(backup.path, "state.mesh"));
  expect(cut.snapshots).toHaveLength(backup.snapshots);
  expect(cut.arrivals.shares.length).toBeGreaterThan(0);
  // States and quarantined data are private.
  for (const { name } of backup.files)
    expect((await stat(join(backup.path, name))).mode & 0o077, name).toBe(0);
  // No partial files are left next to it.
  expect(await readdir(join(data, "backups"))).toHaveLength(1);
});

test("backup list shows it, with or without a running mesh", async () => {
  expect(await run("backup", { action: "list" })).toEqual({ backups: [made.backup] });
  const person = new Person({ cwd: root });
  expect(await person.run("backup", "list", "--data", data, "--json")).toBe(0);
  expect(JSON.parse(person.out)).toEqual({ backups: [made.backup] });
});

test("backup list marks a backup whose file is truncated or missing, or whose manifest is", async () => {
  const to = join(root, "copies");
  const [short, lacking, unreadable] = [3, 2, 1].map((day) =>
    join(to, `2026-01-0${day}T00-00-00.000Z`),
  );
  for (const path of [short, lacking, unreadable])
    await cp(made.backup.path, path, { recursive: true });
  await mkdir(join(to, "other"));
  await truncate(join(short, "state.mesh"), 10);
  await rm(join(lacking, "conflicts.sqlite"));
  await truncate(join(unreadable, "manifest.json"), 10);
  expect(await run("backup", { action: "list", to })).toMatchObject({
    backups: [
      { path: short, fault: expect.stringMatching(/^state.mesh has 10 bytes instead of \d+$/) },
      { path: lacking, fault: "conflicts.sqlite is missing" },
    ],
    unreadable: [{ path: unreadable, fault: expect.stringContaining("manifest.json") }],
  });
  const person = new Person({ cwd: root });
  await person.run("backup", "list", "--data", data, "--to", to);
  for (const path of [short, lacking, unreadable])
    expect(person.out).toContain(`${path} cannot be restored: `);
});

test("a mesh started from a restored directory has the original's states and log", async () => {
  const folder = join(root, "restored");
  const dry = await restore(made.backup.path, "--data", folder, "--dry-run");
  expect(dry.code, dry.talk).toBe(0);
  expect(await readdir(root)).not.toContain("restored");
  const { code, talk, out } = await restore(made.backup.path, "--data", folder, "--json");
  expect(code, talk).toBe(0);
  const { state } = JSON.parse(out);
  const from = await readCut(state);
  const other = await createMesh({ ...SMALL, agent, dataDir: folder, from, workers: 1 });
  try {
    expect(await call(other, LEDGER, { do: "books" })).toMatchObject({
      total: 5,
      gaps: 0,
      twice: 0,
    });
    const [theirs] = await other.conflicts.list();
    const [ours] = await mesh.conflicts.list();
    expect(theirs.record).toEqual(ours.record);
    expect(await other.quarantine.show(theirs.record.conflictId)).toMatchObject({ value: "held" });
    expect(await other.conflicts.verify()).toMatchObject({ ok: true });
  } finally {
    await other.stop({ deadlineMs: 0 });
  }
  const again = await restore(made.backup.path, "--data", folder);
  expect(again.code).toBe(1);
  expect(again.talk).toMatch(/is not empty .*expected an empty or a new directory/);
});

test("a restore that was killed while it moved its files can be repeated", async () => {
  const dataDir = join(root, "half-moved");
  await restore(made.backup.path, "--data", dataDir);
  const names = await readdir(dataDir);
  await mkdir(join(dataDir, "restore.part"));
  await writeFile(join(dataDir, "restore.part/moving.txt"), names.join("\n"));
  await rm(join(dataDir, "conflicts.head"));
  await expect(createMesh({ ...SMALL, agent, dataDir })).rejects.toThrow("has not finished");
  expect((await restore(made.backup.path, "--data", dataDir)).code).toBe(0);
  expect(await readdir(dataDir)).toEqual(names);
});

test("a restore whose directory fills up meanwhile is refused, and leaves no copy", async () => {
  const parent = join(root, "raced");
  const folder = join(parent, "data");
  const { restoreBackup } = await built("console/cli/data/restore.js");
  // The keys are read after the files are copied.
  const env = new Proxy(
    {},
    { get: () => void mkdirSync(join(folder, "other"), { recursive: true }) },
  );
  await expect(restoreBackup(made.backup.path, folder, { env })).rejects.toMatchObject({
    code: "CONSOLE_DATA_USED",
  });
  expect(await readdir(folder)).toEqual(["other"]);
});

/** Starts a restore in another process, and resolves while it is copying. */
async function startRestore(folder: string) {
  const holdCopies = new URL("../support/hold-copies.mjs", import.meta.url).href;
  const command = fileURLToPath(new URL("../../runtime/index.js", import.meta.url));
  const argv = ["restore", made.backup.path, "--data", folder];
  const child = spawn(process.execPath, ["--import", holdCopies, command, ...argv]);
  const ended = once(child, "exit");
  await Promise.race([once(child.stdout, "data"), ended]);
  return { child, ended, [Symbol.dispose]: () => child.kill("SIGKILL") };
}

describe.skipIf(process.platform === "win32")("an interrupted restore", () => {
  test.each(["SIGINT", "SIGTERM"])(
    "leaves no copy after %s, and keeps a mesh out",
    async (signal) => {
      const existing = join(root, signal);
      await mkdir(existing);
      for (const folder of [`${existing}-new`, existing]) {
        using running = await startRestore(folder);
        expect(await readdir(folder)).toContain("restore.part");
        running.child.kill(signal);
        expect(await running.ended).toEqual([null, signal]);
        expect(await readdir(folder, { recursive: true })).toEqual(["restore.part"]);
        await expect(createMesh({ ...SMALL, agent, dataDir: folder })).rejects.toMatchObject({
          code: "MESH_RESTORE_UNFINISHED",
        });
      }
    },
  );

  test("keeps others out until it is killed, and can then be repeated", async () => {
    const folder = join(root, "locked");
    await mkdir(folder);
    using running = await startRestore(folder);
    expect((await restore(made.backup.path, "--data", folder)).talk).toMatch(/in use by process/);
    running.child.kill("SIGKILL");
    await running.ended;
    expect((await restore(made.backup.path, "--data", folder)).code).toBe(0);
    expect(await readdir(folder)).not.toContain("restore.part");
  });

  test("keeps a mesh out, also after it was killed", async () => {
    const dataDir = join(root, "unfinished");
    using running = await startRestore(dataDir);
    const options = { ...SMALL, agent, dataDir, workers: 1 };
    await expect(createMesh({ ...options, log: "silent" })).rejects.toMatchObject({
      code: "MESH_DATA_IN_USE",
    });
    running.child.kill("SIGKILL");
    await running.ended;
    await expect(createMesh(options)).rejects.toMatchObject({ code: "MESH_RESTORE_UNFINISHED" });
    const person = new Person({ cwd: root });
    expect(await person.run("start", "--data", dataDir, "--run", "status")).toBe(1);
    expect(person.talk).toMatch(/has not finished/);
    expect((await restore(made.backup.path, "--data", dataDir)).code).toBe(0);
    await using restored = await createMesh(options);
    expect(await call(restored, LEDGER, { do: "books" })).toMatchObject({ total: 5 });
  });
});

test.skipIf(process.platform === "win32")(
  "a broken link is refused, also in a dry run",
  async () => {
    const link = join(root, "broken");
    await symlink(join(root, "missing"), link);
    for (const folder of [link, join(link, "data")])
      for (const flags of [[], ["--dry-run"]])
        expect((await restore(made.backup.path, "--data", folder, ...flags)).talk).toMatch(
          /is a broken link/,
        );
  },
);

test.skipIf(process.platform === "win32")("a restore follows a link", async () => {
  const [link, folder] = [join(root, "link"), join(root, "linked")];
  await mkdir(folder);
  await symlink(folder, link);
  const { code, talk } = await restore(made.backup.path, "--data", link);
  expect(code, talk).toBe(0);
  expect(await readdir(folder)).toContain("conflicts.sqlite");
  expect(await readdir(link)).toEqual(await readdir(folder));
});

test("a restore fills a volume's directory without replacing it or writing beside it", async () => {
  const parent = join(root, "mounts");
  const volume = join(parent, "data");
  for (const name of ["lost+found", "restore.part/frozen"])
    await mkdir(join(volume, name), { recursive: true });
  const identity = async () => [(await stat(volume)).ino, (await stat(parent)).mtimeMs];
  const before = await identity();
  const { code, talk, out } = await restore(made.backup.path, "--data", volume, "--json");
  expect(code, talk).toBe(0);
  expect(await identity()).toEqual(before);
  expect((await readdir(volume)).filter((name) => name.endsWith(".part"))).toEqual([]);
  const from = await readCut(JSON.parse(out).state);
  await using other = await createMesh({ ...SMALL, agent, dataDir: volume, from, workers: 1 });
  expect(await call(other, LEDGER, { do: "books" })).toMatchObject({ total: 5 });
  expect(await other.conflicts.verify()).toMatchObject({ ok: true });
});

test("a restore over a file is refused, also in a dry run", async () => {
  const file = join(root, "a-file");
  await writeFile(file, "kept");
  for (const flags of [[], ["--dry-run"]]) {
    const { code, talk } = await restore(made.backup.path, "--data", file, ...flags);
    expect(code).not.toBe(0);
    expect(talk).toMatch(/a-file .*expected .*directory/);
  }
  expect(await readFile(file, "utf8")).toBe("kept");
});

test("a modified backup is rejected before anything is written", async () => {
  const { backup } = (await run("backup", { to: join(root, "torn") })) as typeof made;
  for (const name of ["state.mesh", "conflicts.sqlite", "manifest.json"]) {
    const file = join(backup.path, name);
    const bytes = await readFile(file);
    const changed = Buffer.from(bytes);
    changed[changed.length >> 1] ^= 1;
    await writeFile(file, changed);
    const { code, talk } = await restore(backup.path, "--data", join(root, "never"));
    expect(code).toBe(1);
    expect(talk).toMatch(name === "manifest.json" ? /manifest\.json/ : `${name} is corrupt`);
    await writeFile(file, bytes);
  }
  expect(await readdir(root)).not.toContain("never");
});

test("a frozen mesh is backed up as it is, and a frozen part stays frozen", async () => {
  await mesh.freeze("all", { file: false });
  const { stoodMs } = (await run("backup", { to: join(root, "frozen") })) as typeof made;
  expect(stoodMs).toBe(0);
  expect(mesh.status().state).toBe("frozen");
  // The snapshot time is the same, but the conflict log may differ.
  const more = [
    run("backup", { to: join(root, "frozen") }),
    run("backup", { to: join(root, "frozen") }),
  ];
  const paths = (await Promise.all(more)).map((each) => (each as typeof made).backup.path);
  expect(new Set(paths).size).toBe(2);
  expect(await readdir(join(root, "frozen"))).toHaveLength(3);
  await mesh.thaw();
  await mesh.freeze("sector-2");
  await expect(run("backup", { to: join(root, "part") })).rejects.toThrow(
    /sector-2 is frozen separately/,
  );
  expect(mesh.status().frozen).toHaveLength(1);
  await mesh.thaw();
});

test("a dry run of a backup writes nothing", async () => {
  expect(await run("backup", { dryRun: true })).toMatchObject({ agents: { touched: 40 } });
  expect(await readdir(join(data, "backups"))).toHaveLength(1);
});

test("a backup deletes the unfinished ones that a crash left over a day ago, and nothing else", async () => {
  const folder = join(root, "cleaned");
  const [old, recent, foreign] = [
    "2026-01-01T00-00-00.000Z.part",
    "2026-01-02T00-00-00.000Z.part",
    "photos.part",
  ];
  for (const name of [old, recent, foreign]) await mkdir(join(folder, name), { recursive: true });
  for (const name of [old, foreign]) await utimes(join(folder, name), 0, 0);
  await run("backup", { to: folder });
  expect((await readdir(folder)).filter((name) => name.endsWith(".part")).sort()).toEqual([
    recent,
    foreign,
  ]);
});
