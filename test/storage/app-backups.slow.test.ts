// Backups and restores of an app that calls createMesh.
import {
  chownSync,
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { meshMetrics } from "../../dist/index.js";
import { pruneBackups, writeBackup } from "../../dist/runtime/backups/backup-files.js";
import { commandLine } from "../support/embedded.ts";
import { until } from "../support/mesh.ts";
import { kindsModule, startNamed, temporaryDirectory } from "../support/named.ts";

const SOURCE = `export const note = defineKind({
  state: () => ({ text: "" }),
  actions: { set: (ctx, text) => void (ctx.state.text = text), text: { read: (ctx) => ctx.state.text } },
});`;

function newApp() {
  const [kinds, root] = [kindsModule(SOURCE), temporaryDirectory()];
  const [dataDir, to] = [join(root, "data"), join(root, "backups")];
  const start = (options = {}) => startNamed({ kinds, dataDir, workers: 1, ...options });
  async function command(line: string): Promise<string> {
    const { code, stdout, stderr } = await commandLine(dataDir, line);
    expect(code, stderr).toBe(0);
    return stdout;
  }
  /** Backs up a stored and an active note, and deletes the data directory. */
  async function lose(): Promise<string> {
    const mesh = await start();
    await mesh.named.import([{ kind: "note", key: "stored", state: { text: "saved" } }]);
    await mesh.named.compact();
    await mesh.get("note", "active").set("saved");
    const { backup } = await mesh.backup({ to });
    await mesh.stop();
    rmSync(dataDir, { recursive: true });
    return backup.path;
  }
  async function texts(options = {}): Promise<string[]> {
    await using mesh = await start(options);
    return await Promise.all(["stored", "active"].map((key) => mesh.get("note", key).text()));
  }
  function missBackup(): void {
    const file = join(dataDir, "backups.json");
    writeFileSync(
      file,
      JSON.stringify({ ...JSON.parse(readFileSync(file, "utf8")), scheduledMs: 0 }),
    );
  }
  return { kinds, root, dataDir, to, start, command, lose, texts, missBackup };
}

test("the first start after a restore loads the backup, and later ones do not", async () => {
  const { command, lose, start, texts } = newApp();
  expect(await command(`restore ${await lose()}`)).not.toContain("--thaw");
  const mesh = await start();
  expect(await mesh.get("note", "active").text()).toBe("saved");
  await mesh.get("note", "active").set("newer");
  await mesh.stop();
  expect(await texts()).toEqual(["saved", "newer"]);
});

test("a script may still run start --thaw after a restore", async () => {
  const { command, lose, kinds, texts } = newApp();
  const { state } = JSON.parse(await command(`restore ${await lose()} --json`));
  await command(`start --kinds ${kinds} --thaw ${state} --workers 1 --log silent --run status`);
  expect(await texts()).toEqual(["saved", "saved"]);
});

test("a start that was killed while it loaded the backup loads all of it again", async () => {
  const { command, lose, dataDir, texts } = newApp();
  await command(`restore ${await lose()}`);
  renameSync(join(dataDir, "restore.pending"), join(dataDir, "restore.loading"));
  mkdirSync(join(dataDir, "journal"));
  writeFileSync(join(dataDir, "journal/agents.sqlite"), "half of a store");
  expect(await texts()).toEqual(["saved", "saved"]);
});

test("a restored directory can be exported and changed before its first start", async () => {
  const { command, lose, kinds, dataDir, texts } = newApp();
  await command(`restore ${await lose()}`);
  const input = (await command("export note:stored")).replace("saved", "repaired");
  expect((await commandLine(dataDir, `import - --replace --kinds ${kinds}`, { input })).code).toBe(
    0,
  );
  await command("destroy note:active --yes");
  expect(await texts()).toEqual(["repaired", ""]);
});

test("keep deletes only this mesh's scheduled backups, also after a restore", async () => {
  const [app, neighbour] = [newApp(), newApp()];
  const backups = { to: app.to, cron: "0 0 29 2 *", keep: 2 };
  async function missedBackup({ start, missBackup }): Promise<string> {
    missBackup();
    await using mesh = await start({ backups });
    await until("the backup is made", () => mesh.status().backups.schedule.dueMs > Date.now());
    return mesh.status().backups.last.path;
  }
  await neighbour.texts({ backups });
  const foreign = await missedBackup(neighbour);
  const mesh = await app.start({ backups });
  const manual = (await mesh.backup()).backup.path;
  await mesh.stop();
  const [first, second] = [await missedBackup(app), await missedBackup(app)];
  expect(existsSync(first)).toBe(true);
  rmSync(app.dataDir, { recursive: true });
  await app.command(`restore ${second}`);
  const third = await missedBackup(app);
  expect(readdirSync(app.to).map((name) => join(app.to, name))).toEqual([
    foreign,
    manual,
    second,
    third,
  ]);
});

test("a backup from a clock that was ahead does not outlive the later ones", async () => {
  const { start, command, to, dataDir } = newApp();
  const mesh = await start({ backups: { to, cron: "0 0 29 2 *" } });
  async function backUp(aheadMs) {
    const { cut } = await mesh.liveCut();
    const dated = { ...cut, takenMs: cut.takenMs + aheadMs };
    return writeBackup(to, { cut: dated, scheduledBy: { id: "mesh", dataDir } });
  }
  await backUp(30 * 86_400_000);
  const [earlier, latest] = [await backUp(0), await backUp(1000)];
  await pruneBackups(latest, 2);
  const manual = (await mesh.backup()).backup;
  await mesh.stop();
  // Without the mesh, only its record says where the backups are.
  const { backups } = JSON.parse(await command("backup list --json"));
  expect(backups.map(({ path }) => path).sort()).toEqual(
    [earlier.path, latest.path, manual.path].sort(),
  );
});

test("health and the metrics know a backup on another disk, and a schedule that fails", async () => {
  const { start, to, root, dataDir, missBackup } = newApp();
  const first = await start();
  const { backup } = await first.backup({ to });
  await first.stop();
  missBackup();
  writeFileSync(join(root, "file"), "");
  await using mesh = await start({ backups: { to: join(root, "file/backups") } });
  await until("the backup fails", () => mesh.status().backups.failure !== undefined);
  const { grade, found } = JSON.parse(
    (await commandLine(dataDir, "health --json")).stdout,
  ).lines.at(-1);
  expect(grade).toBe("attention");
  expect(found).toContain("ENOTDIR");
  expect(found).toContain(`old, in ${backup.path}`);
  expect(await meshMetrics(mesh)).toMatch(/^mesh_backup_age_seconds \d.*^mesh_backup_failing 1$/ms);
});

test.each([
  ["backups", { backups: "/mnt" }],
  ["backups.to", { backups: { to: "" } }],
  ["backups.cron", { backups: { cron: "daily" } }],
  ["backups.timeZone", { backups: { timeZone: "Berlin" } }],
  ["backups.keep", { backups: { keep: 0 } }],
  ["dataDir", { backups: {}, dataDir: undefined }],
])("a wrong %s is refused", (field, options) =>
  expect(newApp().start(options)).rejects.toThrow(`${field}: expected`),
);

test.runIf(process.geteuid?.() === 0)(
  "root's commands leave their new files to the app's user",
  async () => {
    const { command, lose, kinds, root, dataDir } = newApp();
    const ofRoot = () =>
      ["", ...readdirSync(dataDir, { recursive: true })]
        .filter((name) => lstatSync(join(dataDir, name)).uid !== 4321)
        .sort();
    const backup = await lose();
    chownSync(backup, 4321, 4321);
    await command(`restore ${backup}`);
    expect(ofRoot()).toEqual([]);
    for (const directory of [dataDir, root]) writeFileSync(join(directory, "secret"), "");
    symlinkSync(join(root, "secret"), join(dataDir, "link"));
    for (const line of [
      `start --kinds ${kinds} --workers 1 --log silent --run status`,
      "destroy note:active --yes",
      "compact",
      "check",
    ]) {
      await command(line);
      expect(ofRoot(), line).toEqual(["link", "secret"]);
    }
    expect(lstatSync(join(root, "secret")).uid).toBe(0);
    await command(`salvage --to ${root}/salvaged`);
    expect(lstatSync(join(root, "salvaged/journal/agents.sqlite")).uid).toBe(4321);
  },
);
