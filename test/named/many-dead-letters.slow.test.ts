// Named agents' dead letters beyond the limit in memory, on virtual time and with the store in memory.
import { expect, test } from "vitest";
import { deadLettersCommand } from "../../console/catalog/observe/dead-letter-commands.ts";
import { failedRunLines } from "../../console/reports/failed-runs.ts";
import { fullLetterLines } from "../../console/reports/full-letters.ts";
import { createStyle } from "../../console/terminal/style.ts";
import { defineKind, refuse, signal } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const DAY_MS = 86_400_000;
/** It fits into a message, and `COUNT` of them are more than stay in memory. */
const TEXT = "x".repeat(60_000);
const COUNT = 700;
const upTo = (count) => Array.from({ length: count }, (_, i) => i);

async function start() {
  const world = { isDown: true, filed: [] };
  const file = (ctx, value) => {
    if (world.isDown) throw refuse("DOWN", "the database is down");
    world.filed.push(ctx.caller.user === undefined ? value : [value, ctx.caller.user]);
  };
  const archive = defineKind({
    signals: { approved: signal() },
    actions: {
      file,
      fileLater: (ctx, value, text) => void ctx.schedule.after(1000, "file", value, text),
      async review(ctx, value) {
        await ctx.sleep(5000);
        await ctx.step("file", () => file(ctx, value));
        world.filed.push((await ctx.receive("approved")).length);
      },
    },
  });
  const mesh = await testMesh({ kinds: { archive }, log: "silent" });
  const oneWay = (key, options = {}) => mesh.get("archive", key, { oneWay: true, ...options });
  const flood = async (key, count = COUNT) => {
    for (const number of upTo(count)) await oneWay(key).file(number, TEXT);
    await mesh.advance(2000);
  };
  const repair = async (filter = {}) => {
    world.isDown = false;
    const counts = await mesh.deadLetters.replayAll(filter);
    await mesh.advance(10_000);
    return counts;
  };
  const print = async (args) =>
    deadLettersCommand.render(await deadLettersCommand.run({ mesh }, args), createStyle(false));
  const list = () => mesh.deadLetters.list({ limit: Number.POSITIVE_INFINITY }).toReversed();
  const storedRecords = async () => (await mesh.named.store.counts())["#calls.arguments"] ?? 0;
  return { mesh, world, oneWay, flood, repair, print, list, storedRecords };
}

test("they are listed after a crash, and replayed once, in order, with their exact values and user", async () => {
  const { mesh, world, oneWay, flood, repair, print, list, storedRecords } = await start();
  const value = { at: new Date(5), sum: 7n, tags: new Map([[1, Uint8Array.of(2)]]) };
  await oneWay("a", { user: "ada" }).file(value, TEXT);
  await oneWay("a").file("small");
  await flood("a", 1200);
  await mesh.crash();
  expect(list()).toHaveLength(1202);
  expect(list()[0]).toMatchObject({ message: ["archive:a", "file"], hasLargeArguments: true });
  expect(await print({ limit: 1202 })).toContain("with arguments in the store");
  expect(await print({ action: "summary" })).toMatch(
    /1,202 failed calls .* \d{3} of them in the store/,
  );
  expect(fullLetterLines(mesh)).toMatchObject([{ grade: "attention" }]);

  expect(await mesh.deadLetters.replayAll()).toEqual({ replayed: 1202, remaining: 0 });
  await mesh.advance(2000);
  expect(list()).toHaveLength(1202);
  expect(await repair()).toEqual({ replayed: 1202, remaining: 0 });
  await mesh.crash();
  expect(world.filed).toEqual([[value, "ada"], "small", ...upTo(1200)]);
  expect([list(), await storedRecords(), fullLetterLines(mesh)]).toEqual([[], 0, []]);
});

test("so are a scheduled call, a run and the signal that it has not received", async () => {
  const { mesh, world, oneWay, flood, repair, list } = await start();
  await mesh.get("archive", "timer").fileLater("scheduled", TEXT);
  await oneWay("run").review("reviewed", TEXT);
  await mesh.advance(1000);
  await mesh.get("archive", "run").approved("y".repeat(2000));
  await mesh.advance(DAY_MS / 24);
  await flood("a");
  await mesh.crash();
  expect(list().filter(({ target }) => target !== "archive:a")).toEqual(
    expect.arrayContaining([
      expect.objectContaining({ target: "archive:timer", hasLargeArguments: true }),
      expect.objectContaining({ run: expect.any(String), hasLargeArguments: true }),
      expect.objectContaining({ signalRun: expect.any(String), hasLargeArguments: true }),
    ]),
  );
  expect(await failedRunLines(mesh)).toHaveLength(1);
  await repair({ target: "archive:timer" });
  await repair({ target: "archive:run" });
  expect(world.filed).toEqual(["scheduled", "reviewed", 2000]);
});

test("their arguments do not expire, and neither do those that are too large for a message", async () => {
  const { mesh, world, oneWay, flood, repair } = await start();
  await oneWay("a").file("large", TEXT.repeat(20));
  await flood("a");
  for (const _ of upTo(2)) {
    mesh.stepWallClock(20 * DAY_MS);
    await mesh.crash();
    await mesh.advance(2000);
  }
  await mesh.advance(DAY_MS / 12);
  // Storing large arguments starts a sweep.
  await oneWay("b").file("sweep", TEXT.repeat(20));
  await mesh.advance(2000);
  await repair({ target: "archive:a" });
  expect(world.filed).toEqual(["large", ...upTo(COUNT)]);
});

test("discard and destroy delete them with their arguments, but discard leaves a failed run", async () => {
  const { mesh, oneWay, flood, print, list, storedRecords } = await start();
  await oneWay("run").review("reviewed");
  await mesh.advance(10_000);
  for (const key of ["a", "b", "c"]) await flood(key);
  for (const filter of [undefined, {}, { id: undefined }, { all: true, target: "archive:a" }])
    await expect(mesh.deadLetters.discard(filter)).rejects.toMatchObject({
      code: "MESH_INVALID_OPTION",
    });
  expect(await print({ action: "discard", id: list()[1].id })).toBe("1 dead letter discarded");
  expect(await mesh.deadLetters.discard({ target: "archive:a" })).toEqual({
    discarded: COUNT - 1,
    remaining: 0,
  });
  await mesh.named.destroy("archive:b");
  expect(await print({ action: "discard", all: true })).toMatch(
    /^700 dead letters discarded; 1 kept/,
  );
  await mesh.advance(1000);
  await mesh.crash();
  expect([list().map(({ target }) => target), await storedRecords()]).toEqual([["archive:run"], 0]);
});

test("at their limit, only agents with letters refuse one-way calls, and none that was accepted is lost", async () => {
  const { mesh, world, oneWay, repair } = await start();
  await oneWay("run").review("reviewed");
  await mesh.advance(10_000);
  let accepted = 0;
  const fill = async () => {
    for (; accepted < 10_000; accepted++) await oneWay("a").file(accepted, TEXT);
  };
  await expect(fill()).rejects.toMatchObject({
    code: "MESH_UNDELIVERABLE",
    message: expect.stringContaining("the dead letters are full"),
  });
  await mesh.advance(2000);
  expect(fullLetterLines(mesh)).toMatchObject([{ grade: "critical" }]);
  expect(mesh.incidents()).toContainEqual(expect.objectContaining({ subject: "dead-letters" }));

  world.isDown = false;
  await oneWay("b").file("other");
  await mesh.named.runs.cancel(
    "archive:run",
    mesh.deadLetters.list({ target: "archive:run" })[0].run,
  );
  await mesh.get("archive", "a").file("awaited");
  await repair({ target: "archive:a" });
  await oneWay("a").file("again");
  await mesh.advance(1000);
  expect(world.filed).toEqual(["other", "awaited", ...upTo(accepted), "again"]);
}, 120_000);
