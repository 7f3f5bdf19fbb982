// An operator's repairs that could lose data: a reset and its undo, and a replay of many dead letters.
import { readdirSync, readFileSync, utimesSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { commandLine, newDirectory, openMesh } from "../support/embedded.ts";

const kinds = new URL("../agents/balance-kinds.mjs", import.meta.url);
const KEYS = ["ada", "bob", "cy"];
vi.setConfig({ testTimeout: 120_000 });

const start = (dataDir, options) => openMesh({ kinds, dataDir, maxActive: 64, ...options });
const balances = (mesh) => Promise.all(KEYS.map((key) => mesh.get("account", key).add(0)));

/** Three accounts of 100. */
async function setUp() {
  const dataDir = newDirectory();
  const mesh = await start(dataDir);
  for (const key of KEYS) await mesh.get("account", key).open(key, 100);
  const copies = () =>
    readdirSync(join(dataDir, "resets")).map((name) => join(dataDir, "resets", name));
  return { dataDir, mesh, copies, run: (line, options) => commandLine(dataDir, line, options) };
}

test("a reset asks at a terminal, but not in a script", async () => {
  const { mesh, run } = await setUp();
  const declined = await run("restart 'account:*' --reset", { isTTY: true, input: "n\n" });
  expect(declined).toMatchObject({ code: 1, stderr: expect.stringContaining("--reset") });
  expect(await run("restart 'account:*'", { isTTY: true })).toMatchObject({ code: 0 });
  expect(await balances(mesh)).toEqual([100, 100, 100]);
  await run("restart account:ada --reset", { isTTY: true, input: "y\n" });
  await run("restart account:bob --reset --yes", { isTTY: true });
  await run("restart account:cy --reset");
  expect(await balances(mesh)).toEqual([0, 0, 0]);
});

test("after a restart of the app, undo restores the agents that were only read, and names a changed one", async () => {
  const { dataDir, mesh, run } = await setUp();
  await run("restart 'account:*' --reset");
  expect(await balances(mesh)).toEqual([0, 0, 0]);
  await mesh.get("account", "bob").add(7);
  await mesh.stop();
  const next = await start(dataDir);
  expect((await run("undo")).stdout).toMatch(/1 agent has changed.*\n {2}account:bob\n/);
  expect(await balances(next)).toEqual([100, 7, 100]);
  expect(await next.get("account", "ada").address()).toBe("ada's street");
  expect((await next.inspect("account:ada")).named.schedule).toMatchObject([{ action: "add" }]);
  expect((await run("undo")).code).toBe(1);
});

test.each([false, true])(
  "undo skips a changed agent and keeps keys, and --restore overwrites it (app restarted: %s)",
  async (restarts) => {
    let { dataDir, mesh, run } = await setUp();
    const pay = (key) => mesh.get("account", key, { idempotencyKey: "payment" }).add(10);
    for (const key of KEYS) await pay(key);
    const { resetId } = JSON.parse((await run("restart 'account:*' --reset --json")).stdout);
    await pay("ada");
    await mesh.get("account", "bob").add(7);
    if (restarts) {
      await mesh.stop();
      mesh = await start(dataDir);
    }
    expect((await run("undo")).stdout).toMatch(/1 agent has changed.*\n {2}account:bob\n/);
    for (const key of KEYS) await pay(key);
    expect(await balances(mesh)).toEqual([110, 7, 110]);
    expect(await run(`restart account:bob --restore ${resetId}`)).toMatchObject({ code: 0 });
    await pay("bob");
    expect(await balances(mesh)).toEqual([110, 110, 110]);
  },
);

test("the copy has every call that was answered before the reset", async () => {
  const { dataDir, mesh } = await setUp();
  let [last, isReset] = [100, false];
  const calling = (async () => {
    while (!isReset) {
      const balance = await mesh
        .get("account", "ada")
        .add(1)
        .catch(() => last);
      isReset = balance < last;
      if (!isReset) last = balance;
    }
  })();
  const { resetId } = await mesh.restart("account:ada", { keepState: false });
  await calling;
  const [line] = readFileSync(join(dataDir, "resets", `${resetId}.jsonl`), "utf8").split("\n");
  expect(JSON.parse(line).state.balance).toBe(last);
});

test("undo names a reset that a later change hides, and a copy ends after a day", async () => {
  const { dataDir, mesh, run, copies } = await setUp();
  await run("restart 'account:*' --reset");
  await run("ask account:ada add 0");
  await mesh.stop();
  const next = await start(dataDir);
  const [, restore] = /restart 'account:\*' --restore (\S+)/.exec((await run("undo")).stderr);
  expect(await next.restart("account:ada", { restore })).toEqual({
    restarted: 1,
    statesRestored: 1,
  });
  const yesterday = new Date(Date.now() - 25 * 3_600_000);
  for (const path of copies()) utimesSync(path, yesterday, yesterday);
  await expect(next.restart("account:*", { restore })).rejects.toMatchObject({
    code: "MESH_NO_RESET",
  });
  expect(copies()).toEqual([]);
});

test("destroy erases the copies: by name, by condition, and in a stopped directory", async () => {
  const { dataDir, mesh, run, copies } = await setUp();
  await mesh.get("account", "dee").open("dee", 1);
  const { resetId } = await mesh.restart("account:*", { keepState: false });
  await mesh.named.destroy("account:ada");
  await mesh.named.destroy("account", { where: { owner: "bob" } });
  await expect(mesh.restart("account:bob", { restore: resetId })).rejects.toThrow(/no states/);
  await mesh.stop();
  expect(await run("destroy account --where owner=dee --yes")).toMatchObject({ code: 0 });
  expect(
    copies()
      .map((path) => readFileSync(path, "utf8"))
      .join(),
  ).not.toMatch(/ada|bob|dee/);
  const next = await start(dataDir);
  await next.restart("account:*", { restore: resetId });
  expect(await balances(next)).toEqual([0, 0, 100]);
});

test("an agent is not reset if its copy cannot be written", async () => {
  const { dataDir, mesh } = await setUp();
  writeFileSync(join(dataDir, "resets"), "");
  await expect(mesh.restart("account:ada", { keepState: false })).rejects.toThrow(
    /was not reset.*resets/,
  );
  expect(await balances(mesh)).toEqual([100, 100, 100]);
});

test("a replay of many letters leaves out calls that timed out or were aborted, unless their reason is named", async () => {
  const { mesh } = await setUp();
  const ada = (options) => mesh.get("account", "ada", options);
  const abort = new AbortController();
  const slow = ada().wait(1_500);
  const aborted = ada({ signal: abort.signal }).add(2);
  await expect(ada({ timeoutMs: 100 }).add(1)).rejects.toMatchObject({ code: "MESH_TIMEOUT" });
  abort.abort();
  await expect(aborted).rejects.toThrow();
  await slow;
  await expect
    .poll(() => mesh.deadLetters.list())
    .toMatchObject([{ callerGaveUp: true }, { callerGaveUp: true }]);
  expect(await mesh.deadLetters.replayAll({ target: "account:*" })).toEqual({
    replayed: 0,
    remaining: 0,
    leftOut: 2,
  });
  expect(await ada().add(0)).toBe(100);
  expect(await mesh.deadLetters.replayAll({ reason: "expired" })).toEqual({
    replayed: 2,
    remaining: 0,
  });
  expect(await ada().add(0)).toBe(103);
});

test("a backups.to that cannot be written is reported at the start, and in health", async () => {
  const [dataDir, file] = [newDirectory(), join(newDirectory(), "file")];
  writeFileSync(file, "");
  const warn = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
  onTestFinished(() => warn.mockRestore());
  await start(dataDir, { backups: { to: join(file, "backups") } });
  await expect
    .poll(() => warn.mock.calls)
    .toContainEqual([expect.stringContaining(file), { code: "MESH_BACKUPS_UNWRITABLE" }]);
  const { stdout } = await commandLine(dataDir, "health");
  expect(stdout).toMatch(/backups\.to: /);
  expect(stdout).not.toContain("backup failed");
});
