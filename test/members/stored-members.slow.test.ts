// Members on real threads and a real disk.

import { execFileSync, spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { commandLine } from "../support/embedded.ts";
import { copyOfData } from "../support/fixtures.ts";
import { call, createMesh, until } from "../support/mesh.ts";
import { temporaryDirectory } from "../support/named.ts";

const SITES = { site: { max: 3, agents: { hub: 1, sensor: { max: 2 } } } };
const start = (dataDir, options = {}) =>
  createMesh({
    agent: new URL("../agents/site-agents.mjs", import.meta.url),
    tree: SITES,
    dataDir,
    workers: 2,
    log: "silent",
    ...options,
  });
const namesOf = (mesh) =>
  mesh
    .select("all")
    .map((ref) => mesh.address(ref))
    .sort();
const read = (mesh, target) => call(mesh, target, "read");

/** A site with one sensor, in the place of one that has left a dead letter. Returns the refs of both. */
async function populate(mesh) {
  await mesh.add("site", "oslo", "Oslo");
  for (const key of ["gone", "other"]) await mesh.add("site-oslo/sensor", key);
  const gone = mesh.ref("sensor-gone");
  await mesh.tell(gone, "crash", { durable: true });
  await until("the dead letter", () => mesh.deadLetters.list().length === 1);
  await mesh.remove("sensor-gone");
  await mesh.add("site-oslo/sensor", "A", { limit: 8 });
  await call(mesh, "sensor-A", 7);
  await mesh.remove("sensor-other");
  await mesh.add("site", "rome");
  const last = mesh.ref("site-rome/hub");
  await mesh.remove("site-rome");
  return { ref: mesh.ref("sensor-A"), gone, last };
}

async function expectPopulated(mesh, { ref, gone, last }) {
  expect(namesOf(mesh)).toEqual(["site-oslo/hub", "site-oslo/sensor-A"]);
  expect(await mesh.deadLetters.replayAll()).toMatchObject({ replayed: 0 });
  expect(mesh.deadLetters.list()).toMatchObject([{ target: "removed-member", message: "crash" }]);
  expect(await read(mesh, "sensor-A")).toEqual({ seen: [7], args: { limit: 8 }, ref });
  expect((await read(mesh, "site-oslo/hub")).args).toBe("Oslo");
  await expect(mesh.ask(gone, 1)).rejects.toMatchObject({ code: "MESH_UNDELIVERABLE" });
  await mesh.add("site-oslo/sensor", "new");
  expect(mesh.ref("sensor-new")).toBeGreaterThan(last);
}

test("a tell to a removed member becomes a dead letter although its worker is stuck at the stop", async () => {
  const dataDir = temporaryDirectory();
  const first = await start(dataDir, { workers: 1, watchdogMs: 60_000 });
  await first.add("site", "oslo");
  for (const key of ["gone", "stuck"]) await first.add("site-oslo/sensor", key);
  const gone = first.ref("sensor-gone");
  await first.remove("sensor-gone");
  first.tell("sensor-stuck", "hang", { volatile: true });
  await expect(first.ask("sensor-stuck", "read", { timeoutMs: 500 })).resolves.toMatchObject({
    state: 0,
  });
  expect(await first.tell(gone, "late")).toBe("accepted");
  await first.stop({ deadlineMs: 0 });
  await using mesh = await start(dataDir);
  await until("the dead letter", () =>
    mesh.deadLetters.list().some(({ message }) => message === "late"),
  );
});

const LARGER = { site: { max: 7, agents: { sensor: { max: 9 }, hub: 1 } } };

test.each([
  ["the same tree", {}],
  ["one worker", { workers: 1 }],
  ["other maxima", { tree: LARGER }],
])("a directory and its backup open with %s", async (_, options) => {
  const [dataDir, restored] = [temporaryDirectory(), temporaryDirectory()];
  let refs: object;
  {
    await using mesh = await start(dataDir);
    refs = await populate(mesh);
    expect((await commandLine(dataDir, "backup")).code).toBe(0);
  }
  const line = `restore ${join(dataDir, "backups")} --latest`;
  expect((await commandLine(restored, line)).code).toBe(0);
  for (const directory of [dataDir, restored]) {
    // The second start reads what the first has journaled.
    await (await start(directory, options)).stop();
    await using mesh = await start(directory, options);
    await expectPopulated(mesh, refs);
  }
});

test.each(["directory", "backup"])("the stored %s opens", async (source) => {
  const dataDir = source === "backup" ? temporaryDirectory() : copyOfData("members");
  if (source === "backup") {
    const line = `restore ${join(copyOfData("members"), "backups")} --latest`;
    expect((await commandLine(dataDir, line)).code).toBe(0);
  }
  await using mesh = await start(dataDir);
  await expectPopulated(mesh, { gone: 2 ** 29 + 3, ref: 2 ** 29 + 5, last: 2 ** 29 + 7 });
});

test("a frozen mesh refuses changes, and a backup only delays them", async () => {
  const dataDir = temporaryDirectory();
  await using mesh = await start(dataDir, {
    tree: { site: { agents: { sensor: { max: 1000 } } } },
  });
  await mesh.freeze("all", { file: false });
  await expect(mesh.add("site/sensor", "A")).rejects.toMatchObject({ code: "MESH_FROZEN" });
  await expect(mesh.remove("sensor-A")).rejects.toMatchObject({ code: "MESH_FROZEN" });
  await mesh.thaw();
  let isDone = false;
  const backup = commandLine(dataDir, "backup").finally(() => {
    isDone = true;
  });
  for (let i = 0; !isDone; i++) {
    await mesh.add("site/sensor", `S${i}`);
    expect(await mesh.remove(`sensor-S${i}`)).toBe(true);
  }
  expect((await backup).code).toBe(0);
});

test("changes outlast the deaths of their worker", async () => {
  const dataDir = temporaryDirectory();
  const tree = { site: { agents: { sensor: { max: 400 } } } };
  const keys = Array.from({ length: 400 }, (_, i) => `S${i}`);
  const expected = keys
    .slice(200)
    .map((key) => `site/sensor-${key}`)
    .sort();
  {
    await using mesh = await start(dataDir, { tree, workers: 1 });
    const adds = keys.map((key) => mesh.add("site/sensor", key, { key, initMs: 20 }));
    await Promise.all([mesh.kill("worker-1"), ...adds]);
    const removals = keys.slice(0, 200).map((key) => mesh.remove(`sensor-${key}`));
    await Promise.all([mesh.kill("worker-1"), ...removals]);
    expect(namesOf(mesh)).toEqual(expected);
  }
  await using mesh = await start(dataDir, { tree, workers: 1 });
  expect(namesOf(mesh)).toEqual(expected);
  for (const key of keys.slice(200)) expect((await read(mesh, `sensor-${key}`)).args.key).toBe(key);
});

test("a member whose init ends its worker is not added", async () => {
  await using mesh = await start(temporaryDirectory());
  await mesh.add("site", "oslo");
  await expect(mesh.add("site-oslo/sensor", "A", { exits: true })).rejects.toMatchObject({
    code: "MESH_START_FAILED",
  });
  await mesh.add("site-oslo/sensor", "A");
  expect((await read(mesh, "sensor-A")).seen).toEqual([]);
});

const hasPrlimit = spawnSync("prlimit", ["--version"]).status === 0;
const limitFiles = (bytes) =>
  execFileSync("prlimit", ["--pid", `${process.pid}`, `--fsize=${bytes}:`]);

test.runIf(hasPrlimit)("an add that meets a full disk leaves nothing behind", async () => {
  const dataDir = temporaryDirectory();
  {
    await using mesh = await start(dataDir);
    await mesh.add("site", "oslo");
    limitFiles(0);
    try {
      // The first finds the fault, and the others are refused at once.
      const changes = [
        () => mesh.add("site", "rome"),
        () => mesh.add("site-oslo/sensor", "A"),
        () => mesh.remove("site-oslo"),
      ];
      for (const change of changes)
        await expect(change()).rejects.toMatchObject({ code: "MESH_JOURNAL_DISK" });
    } finally {
      limitFiles("unlimited");
    }
    await until("the journal", () => mesh.journal.status().state === "running");
    await mesh.add("site", "bern");
    expect(namesOf(mesh)).toEqual(["site-bern/hub", "site-oslo/hub"]);
  }
  await using mesh = await start(dataDir);
  expect(namesOf(mesh)).toEqual(["site-bern/hub", "site-oslo/hub"]);
});

test("an isolated member gets its arguments", async () => {
  const module = fileURLToPath(new URL("../agents/arguments-agent.mjs", import.meta.url));
  const agent = { module, isolation: "process", allowWithoutNamespaces: true, turnMs: 60_000 };
  await using mesh = await start(undefined, {
    tree: { site: { agents: { plugin: { max: 2, agent } } } },
  });
  await mesh.add("site/plugin", "A", new Map([["limit", 8]]));
  expect(await call(mesh, "plugin-A", {})).toEqual(new Map([["limit", 8]]));
});

test("several nodes refuse max", async () => {
  await expect(start(undefined, { nodes: { join: "nats://127.0.0.1:1" } })).rejects.toThrow(
    "a tree with max runs on a single node",
  );
});

test("declared agents become members, also if none has stored a state", async () => {
  const dataDir = temporaryDirectory();
  await (await start(dataDir, { tree: { site: { agents: { sensor: ["a", "b"] } } } })).stop();
  await using mesh = await start(dataDir, { tree: { site: { agents: { sensor: { max: 5 } } } } });
  expect(namesOf(mesh)).toEqual(["site/sensor-a", "site/sensor-b"]);
});

test("a site's earlier messages may give work to its other agents before it is removed", async () => {
  await using mesh = await start(temporaryDirectory());
  let alarms = 0;
  mesh.on("emit", () => void alarms++);
  await mesh.add("site", "oslo");
  await mesh.add("site-oslo/sensor", "A");
  const alarm = { workMs: 20, alarm: true };
  for (let n = 0; n < 10; n++)
    mesh.tell("sensor-A", { workMs: 5, pass: "site-oslo/hub", message: alarm });
  await mesh.remove("site-oslo");
  expect(mesh.deadLetters.list()).toEqual([]);
  await until("every alarm", () => alarms === 10);
});

test("a key is free for an add that follows the removal of its site", async () => {
  await using mesh = await start(temporaryDirectory());
  for (const site of ["oslo", "rome"]) await mesh.add("site", site);
  await mesh.add("site-oslo/sensor", "A");
  await Promise.all([mesh.remove("site-oslo"), mesh.add("site-rome/sensor", "A")]);
  expect(namesOf(mesh)).toEqual(["site-rome/hub", "site-rome/sensor-A"]);
});

test("a member's init runs once, also if it has had no turn before a restart", async () => {
  const dataDir = temporaryDirectory();
  {
    await using mesh = await start(dataDir);
    await mesh.add("site", "oslo");
    await mesh.add("site-oslo/sensor", "A", { greets: "site-oslo/hub" });
  }
  await using mesh = await start(dataDir);
  await read(mesh, "sensor-A");
  expect((await read(mesh, "site-oslo/hub")).seen).toEqual(["hello"]);
});

const ONLY_SENSORS = { tree: { site: { agents: { sensor: { max: 2 } } } } };

test("an add that a stop cuts off leaves no member", async () => {
  const dataDir = temporaryDirectory();
  const first = await start(dataDir, ONLY_SENSORS);
  const adding = first.add("site/sensor", "A", { initMs: 50_000 }).catch((error) => error);
  await until("the member's start", () => namesOf(first).length === 1);
  await first.stop({ deadlineMs: 100 });
  expect(await adding).toMatchObject({ code: "MESH_STOPPED" });
  await using mesh = await start(dataDir, ONLY_SENSORS);
  expect(namesOf(mesh)).toEqual([]);
});

test("a mesh whose only member cannot start starts, so that it can be removed", async () => {
  const dataDir = temporaryDirectory();
  const breaksWith = join(temporaryDirectory(), "broken");
  {
    await using mesh = await start(dataDir, ONLY_SENSORS);
    await mesh.add("site/sensor", "A", { breaksWith });
    await mesh.restart("sensor-A", { keepState: false });
  }
  writeFileSync(breaksWith, "");
  await using mesh = await start(dataDir, ONLY_SENSORS);
  await until("its failure", () => mesh.incidents().some(({ isStartFailure }) => isStartFailure));
  expect(await mesh.remove("sensor-A")).toBe(true);
});
