import { execFileSync, spawnSync } from "node:child_process";
import {
  cpSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { gunzipSync } from "node:zlib";
import { expect, onTestFinished, test } from "vitest";
import { openSqlite } from "../../base/platform/databases/sqlite.ts";
import { healthOf } from "../../console/reports/health.ts";
import { copyDirectory, KEYS, optionsOf } from "../proofs/damage-history.ts";
import { damageRounds } from "../proofs/damage-proof.ts";
import { createMesh, until } from "../support/mesh.ts";
import { temporaryDirectory } from "../support/named.ts";
import { Program } from "../support/program.ts";

const SEED = Number(process.env.SEED ?? 1);
/** For tests that start many meshes, so that a busy machine does not fail them. */
const LONG = { timeout: 300_000 };
const STORE = "journal/agents.sqlite";
const fixture = (name: string) => fileURLToPath(new URL(`../fixtures/${name}`, import.meta.url));
const damagedError = (key: string) => ({
  code: "MESH_AGENT_DAMAGED",
  message: expect.stringContaining(`ledger:${key}`),
});

async function start(dataDir: string, options = {}) {
  const mesh = await createMesh({ ...optionsOf(dataDir), maxActive: 512, ...options });
  onTestFinished(() => mesh.stop());
  return mesh;
}

async function command(dataDir: string, ...words: string[]) {
  const { code, out, talk } = await new Program(
    join(dataDir, ".."),
    [...words, "--data", dataDir, "--json"],
    "nothing",
  ).ended;
  return { code, talk, ...JSON.parse(out || "{}") };
}

/**
 * The store has `ada`, `bob` with 30 rows, and the large state of `cy`, to which the journal has a patch. Only the
 * store's log has `dan`, and only the journal has `eve`.
 */
function killedDirectory(): string {
  const dataDir = join(temporaryDirectory(), "data");
  mkdirSync(join(dataDir, "journal"), { recursive: true });
  for (const name of readdirSync(fixture("checksums"), { recursive: true }) as string[])
    if (name.endsWith(".gz"))
      writeFileSync(
        join(dataDir, name.slice(0, -3)),
        gunzipSync(readFileSync(fixture(`checksums/${name}`))),
      );
  return dataDir;
}

/** Changes the store wherever it has one of these texts. `check` first moves the log into the store. */
async function damageAt(dataDir: string, changes: Record<string, "flip" | "zero">): Promise<void> {
  expect(await command(dataDir, "check")).toMatchObject({
    code: 0,
    agents: 4,
    rows: 30,
    unchecked: 0,
  });
  const bytes = readFileSync(join(dataDir, STORE));
  for (const [text, change] of Object.entries(changes))
    for (let at = bytes.indexOf(text); at >= 0; at = bytes.indexOf(text))
      if (change === "flip") bytes[at] ^= 8;
      else bytes.fill(0, at & ~4095, (at | 4095) + 1);
  writeFileSync(join(dataDir, STORE), bytes);
}

test("damage stays with the agents that it hit, until they are destroyed", LONG, async () => {
  const dataDir = killedDirectory();
  await damageAt(dataDir, { "1000 euros": "flip", "row-15-": "zero", "large-state": "flip" });
  const names = ["ledger:ada", "ledger:bob", "ledger:cy"];
  const damaged = names.map((name) => ({ name, lostState: name !== "ledger:bob" }));
  expect(await command(dataDir, "check")).toMatchObject({ code: 1, damaged });
  const salvaged = join(dataDir, "../salvaged");
  expect(await command(dataDir, "salvage", "--to", salvaged)).toMatchObject({
    code: 0,
    agents: 3,
    lost: damaged,
    anyMayBeStale: false,
  });
  expect(await command(salvaged, "check")).toMatchObject({ code: 0, agents: 3 });

  const mesh = await start(dataDir, { control: true });
  expect(await command(dataDir, "check")).toMatchObject({ code: 1, damaged });
  expect(readdirSync(join(dataDir, "journal/damaged"))).toHaveLength(1);
  for (const key of ["ada", "cy"])
    await expect(mesh.get("ledger", key).change({})).rejects.toMatchObject(damagedError(key));
  await expect(mesh.get("ledger", "bob").line(15)).rejects.toMatchObject(damagedError("bob"));
  expect(await mesh.get("ledger", "bob").line(0)).toMatch(/^row-0-/);
  await mesh.get("ledger", "ada", { oneWay: true }).change({});
  await until("the call is a dead letter", () => mesh.deadLetters.list().length === 1);

  let progress: unknown;
  for await (const _ of mesh.named.export("ledger", { onProgress: (now) => (progress = now) }));
  expect(progress).toMatchObject({ agents: 2, damaged: names });
  await mesh.named.compact();
  expect(await mesh.backup()).toMatchObject({ backup: { damaged: names } });
  expect(await command(dataDir, "health")).toMatchObject({
    code: 1,
    todo: expect.arrayContaining(["check"]),
  });
  const { cut } = await mesh.liveCut();
  const restored = await start(join(dataDir, "../restored"), { from: cut });
  await expect(restored.get("ledger", "ada").view()).rejects.toMatchObject(damagedError("ada"));

  for (const name of names) expect(await mesh.named.destroy(name)).toBe(1);
  expect(await mesh.get("ledger", "ada").change({})).toBe(1);
  await mesh.stop();
  expect(await command(dataDir, "check")).toMatchObject({ code: 0, agents: 3, rows: 0 });

  // Dead letters are in the journal, like waiting calls and the states of fixed agents.
  await restored.stop();
  await command(join(dataDir, "../restored"), "salvage", "--to", `${salvaged}-2`);
  expect((await start(`${salvaged}-2`)).deadLetters.list()).toHaveLength(1);
});

test("health reports the damage that calls have met, until it is gone", LONG, async () => {
  const dataDir = killedDirectory();
  await damageAt(dataDir, { "1000 euros": "flip", "row-15-": "flip", "large-state": "flip" });
  const mesh = await start(dataDir);
  const damageLine = async () =>
    (await healthOf(mesh, Date.now())).lines.find(({ name }) => name === "damaged agents");
  for (const key of ["ada", "cy"])
    await expect(mesh.get("ledger", key).change({})).rejects.toMatchObject(damagedError(key));
  await expect(mesh.get("ledger", "bob").line(15)).rejects.toMatchObject(damagedError("bob"));
  expect(await damageLine()).toMatchObject({
    grade: "critical",
    found: "at least 3: ledger:ada, ledger:bob, ledger:cy",
    cure: "check",
  });
  for (const key of ["ada", "bob", "cy"]) await mesh.named.destroy(`ledger:${key}`);
  expect(await damageLine()).toBeUndefined();
});

test("an agent is no longer listed as damaged once its destroy or import has resolved", async () => {
  const dataDir = killedDirectory();
  const intact = await start(killedDirectory());
  const lines = [];
  for await (const line of intact.named.export("ledger:bob")) lines.push(line);
  await damageAt(dataDir, { "1000 euros": "flip", "row-15-": "flip", "large-state": "flip" });
  const mesh = await start(dataDir);
  for (const key of ["ada", "bob", "cy"])
    await expect(mesh.get("ledger", key).line(15)).rejects.toMatchObject(damagedError(key));

  await mesh.named.destroy("ledger:ada");
  expect(await mesh.named.damaged()).toEqual(["ledger:bob", "ledger:cy"]);
  await mesh.named.import(lines, { replace: true, force: true });
  expect(await mesh.named.damaged()).toEqual(["ledger:cy"]);
  await mesh.named.destroy("ledger:cy");
  expect(await mesh.named.damaged()).toEqual([]);
});

test.skipIf(process.platform === "win32")(
  "no mesh starts in the target of an interrupted salvage, until that is repeated",
  LONG,
  async () => {
    const dataDir = killedDirectory();
    const to = join(dataDir, "../salvaged");
    const preload = new URL("../support/interrupt-salvage.mjs", import.meta.url).href;
    const program = fileURLToPath(new URL("../../runtime/index.js", import.meta.url));
    const argv = ["--import", preload, program, "salvage", "--data", dataDir, "--to", to];
    expect(spawnSync(process.execPath, argv).signal).toBe("SIGINT");
    await expect(start(to)).rejects.toMatchObject({
      code: "MESH_RESTORE_UNFINISHED",
      message: expect.stringContaining("run that command again"),
    });
    expect(await command(dataDir, "salvage", "--to", to)).toMatchObject({ code: 0, lost: [] });
    expect(await (await start(to)).get("ledger", "bob").line(0)).toMatch(/^row-0-/);
  },
);

test("a store with a damaged log is refused unchanged, and salvage takes its lost writes from the journal", async () => {
  const dataDir = killedDirectory();
  const log = readFileSync(join(dataDir, `${STORE}-wal`));
  log[2000] ^= 1;
  writeFileSync(join(dataDir, `${STORE}-wal`), log);
  await expect(start(dataDir, { maxActive: 256 })).rejects.toThrow(/has seen commit .*salvage/);
  const to = join(dataDir, "../salvaged");
  expect(await command(dataDir, "salvage", "--to", to)).toMatchObject({
    agents: 5,
    anyMayBeStale: true,
  });
  expect(log.equals(readFileSync(join(dataDir, `${STORE}-wal`)))).toBe(true);
  const mesh = await start(to);
  const found = [];
  for await (const { key } of mesh.find("ledger", { group: "red" })) found.push(key);
  expect(found).toEqual(["cy", "dan", "eve"]);
});

test("salvage reports an agent whose large state has vanished from the store without a trace", async () => {
  const dataDir = join(temporaryDirectory(), "data");
  const mesh = await start(dataDir);
  await mesh.get("ledger", "ada").change({ text: "small" });
  for (const field of ["one", "two", "three"])
    await mesh.get("ledger", "bob").change({ [field]: field[0].repeat(20_000) });
  // It looks like the header of such an agent, as a part of a large argument can.
  const own = { name: "#own:1", expected: undefined, record: Buffer.alloc(64, 2) };
  await mesh.named.store.swap([own]);
  await mesh.stop();
  const db = openSqlite(join(dataDir, STORE));
  db.exec("PRAGMA secure_delete = ON");
  expect(db.prepare("DELETE FROM bodies").run().changes).toBeGreaterThan(0);
  db.exec("VACUUM");
  db.close();
  const to = join(dataDir, "../salvaged");
  expect(await command(dataDir, "salvage", "--to", to)).toMatchObject({
    agents: 1,
    lost: [{ name: "ledger:bob", lostState: true }],
  });
  expect(await (await start(to)).get("ledger", "ada").view()).toMatchObject({ text: "small" });
});

test("a journal that is behind the store is refused; once that is accepted, new calls last", async () => {
  const dataDir = killedDirectory();
  const olderExtent = readFileSync(join(dataDir, "extent.json"));
  const first = await start(dataDir);
  for (let i = 0; i < 20; i++) await first.get("ledger", "ada").change({});
  await first.stop();
  const segment = join(dataDir, "journal/segment-000000000003.journal");
  truncateSync(segment, statSync(segment).size >> 1);
  writeFileSync(join(dataDir, "extent.json"), olderExtent);
  await expect(start(dataDir)).rejects.toThrow(/has seen batch .*salvage/);
  rmSync(join(dataDir, "extent.json"));
  const warned = new Promise((resolve) => process.once("warning", resolve));
  const second = await start(dataDir);
  expect(await warned).toMatchObject({ code: "MESH_JOURNAL_LOST_DATA" });
  expect(await second.get("ledger", "ada").change({})).toBe(22);
  await second.stop();
  expect(await (await start(dataDir)).get("ledger", "ada").view()).toMatchObject({ count: 22 });
});

test("salvage does not bring back a destroyed agent whose earlier unloading is lost", async () => {
  const dataDir = join(temporaryDirectory(), "data");
  const segment = "journal/segment-000000000001.journal";
  const first = await start(dataDir);
  for (const key of KEYS) await first.get("ledger", key).change({});
  const bytesBeforeUnloading = statSync(join(dataDir, segment)).size;
  await first.stop();
  const second = await start(dataDir);
  // The later agents of a sector now get the rows of the earlier ones.
  for (const key of KEYS.slice(60)) await second.get("ledger", key).close();
  await second.named.flush();
  const killed = copyDirectory(dataDir, join(dataDir, "../killed"));
  rmSync(join(killed, "journal.lock"));
  truncateSync(join(killed, segment), bytesBeforeUnloading);
  const to = join(dataDir, "../salvaged");
  expect(await command(killed, "salvage", "--to", to)).toMatchObject({ agents: 60 });
});

test("what an earlier release stored gets its checksums from compact", async () => {
  const dataDir = join(temporaryDirectory(), "data");
  cpSync(fixture("named-agents/data"), dataDir, { recursive: true });
  expect((await command(dataDir, "check")).unchecked).toBeGreaterThan(0);
  await command(dataDir, "compact");
  expect(await command(dataDir, "check")).toMatchObject({ code: 0, unchecked: 0 });
});

// The second seed writes through a damaged key of an index, which leaves two rows for one agent.
test.each([
  [SEED, 100],
  [237_317, 59],
])(
  "no flipped bit in a page's structure hides, changes or invents an agent or a row (seed %i)",
  (seed, rounds) => {
    const script = fileURLToPath(new URL("../support/store-flips.mjs", import.meta.url));
    const { failures, rebuilt } = JSON.parse(
      String(execFileSync(process.execPath, [script, String(seed), String(rounds)])),
    );
    expect(failures).toEqual([]);
    expect(rebuilt).toBeGreaterThan(0);
  },
);

test("the short form of the proof damaged-files", LONG, async () => {
  const rows = await damageRounds(10, { seed: SEED, tell: () => {} });
  expect(rows.filter(({ holds }) => !holds)).toEqual([]);
});
