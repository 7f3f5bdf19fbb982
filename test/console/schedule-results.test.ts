// Schedules in `operations`, `health` and the metrics, in virtual time.
import { expect, test } from "vitest";
import { operationsCommand } from "../../console/catalog/operations-command.ts";
import { complete } from "../../console/command/completion.ts";
import { healthOf } from "../../console/reports/health.ts";
import { familiesText } from "../../console/reports/metrics-text.ts";
import { scheduleFamilies } from "../../console/reports/tree-metrics.ts";
import { createStyle } from "../../console/terminal/style.ts";
import { defineAgent, ready } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
const PLAIN = createStyle(false);
const DIM = { cron: "0 22 * * *", windowMs: HOUR_MS, payload: "dim" };
const FIRST_T = "2030-01-01T22:00:00.000Z";
const lamp = defineAgent({ init: () => ({}), receive: () => ready() });
const once = (after) => (after < new Date(FIRST_T) ? new Date(FIRST_T) : null);

async function town(schedules) {
  const tree = { street: { agents: { lamp: 3 } } };
  const mesh = await testMesh({ agent: { lamp }, tree, schedules, log: "silent" });
  const run = (args = {}) => operationsCommand.run({ mesh }, args);
  const page = async (style = PLAIN) => operationsCommand.render(await run(), style);
  const health = async () =>
    (await healthOf(mesh, mesh.wallMs)).lines.filter(({ name }) => name.endsWith("schedules"));
  const failing = () =>
    /^mesh_schedule_failing\{.*\} (\d)$/m.exec(familiesText(scheduleFamilies(mesh)))[1];
  return { mesh, run, page, health, failing };
}

test("a schedule's last result is in the row of its next occurrence, or in a separate row", async () => {
  const { mesh, run, page } = await town({ dim: DIM, opening: { at: once, payload: "on" } });
  expect(await page()).toMatch(/STORED +LAST\ndim@.* none yet\nopening@.* none yet$/);
  await mesh.advance(DAY_MS);
  mesh.cascade({ id: "shed", payload: "shed", at: "in 1h" }).catch(() => {});
  await mesh.advance(1000);
  const result = `${FIRST_T} SUCCESS, 3 of 3 READY`;
  expect((await page()).split("\n").slice(1)).toEqual([
    expect.stringMatching(/^shed .* –$/),
    expect.stringMatching(`^dim@2030-01-02T22:00:00.000Z .* waiting .* ${result}$`),
    expect.stringMatching(`^opening +schedule +– +none .* ${result}$`),
  ]);
  const last = {
    arrivalMs: Date.parse(FIRST_T),
    result: { status: "SUCCESS", ready: 3, selected: 3 },
  };
  expect(await run()).toMatchObject({
    operations: [{ id: "shed" }, { schedule: "dim" }],
    schedules: [
      { name: "dim", last },
      { name: "opening", last },
    ],
  });
});

test("an occurrence that catches up leaves the result to the next one's row", async () => {
  const { mesh, page } = await town({ dim: { ...DIM, windowMs: 12 * HOUR_MS } });
  mesh.route.avoid("street/lamp-2");
  await mesh.advance(DAY_MS);
  expect(await page()).toMatch(/\ndim@2030-01-01.* –\ndim@2030-01-02.* 2 of 3 READY$/);
});

test("a narrow terminal has the result below the row, and a wide one in it", async () => {
  const { mesh, page } = await town({ dim: DIM });
  await mesh.advance(DAY_MS);
  const [, row, below] = (await page({ ...PLAIN, width: 80 })).split("\n");
  expect([row.slice(0, 4), row.length]).toEqual(["dim@", 80]);
  expect(below).toBe(`  last: ${FIRST_T} SUCCESS, 3 of 3 READY`);
  expect(await page({ ...createStyle(true), width: 200 })).toMatch(/LAST.*\ndim@.*READY$/);
});

test("the error of a payload is escaped and cut, and whole in the data", async () => {
  const message = `\x1b[2Jno price\nok  forged ${"x".repeat(300)} end`;
  const payload = () => Promise.reject(new Error(message));
  const { mesh, run, page, health } = await town({ dim: { ...DIM, payload } });
  await mesh.advance(DAY_MS);
  for (const text of [(await page()).split("\n").at(-1), (await health())[0].found]) {
    expect(text).toMatch(/ missed: .*\[2Jno price.*x…$/);
    expect(text).not.toContain("\x1b");
    expect(text.split("missed: ")[1]).toHaveLength(120);
  }
  expect((await run()).schedules[0].last.miss).toContain(message);
});

test("a miss is reported across restarts and a cancellation, until a later occurrence has run", async () => {
  const { mesh, page, health, failing } = await town({ dim: DIM });
  expect([await health(), failing()]).toMatchObject([[{ grade: "ok" }], "0"]);
  await mesh.crash({ downMs: DAY_MS });
  await mesh.advance(1000);
  const miss = `${FIRST_T} missed: the window ended`;
  const reported = [
    [{ grade: "attention", found: expect.stringContaining(`dim at ${miss}`) }],
    "1",
  ];
  expect(await page()).toContain(miss);
  expect([await health(), failing()]).toMatchObject(reported);
  await mesh.crash();
  await mesh.advance(1000);
  await mesh.operations.cancel("dim@2030-01-02T22:00:00.000Z");
  await mesh.advance(DAY_MS);
  expect([await health(), failing()]).toMatchObject(reported);
  await mesh.advance(DAY_MS);
  expect([await health(), failing()]).toMatchObject([[{ grade: "ok" }], "0"]);
});

test("a schedule that a wrong clock has silenced is critical until its reset, and then runs", async () => {
  const { mesh, run, page, health, failing } = await town({ dim: DIM });
  mesh.stepWallClock(30 * DAY_MS);
  await mesh.advance(DAY_MS);
  mesh.stepWallClock(-30 * DAY_MS);
  await mesh.crash();
  await mesh.advance(1000);
  const silent = { grade: "critical", cure: "operations reset dim" };
  expect([await health(), failing()]).toMatchObject([[{ grade: "ok" }, silent], "1"]);
  expect(await page()).toContain("silent until 2030-01-31T22:00:00.000Z");
  expect(await run({ action: "reset", id: "dim" })).toEqual({ reset: "dim" });
  expect([await health(), failing()]).toMatchObject([[{ grade: "ok" }], "0"]);
  await mesh.advance(DAY_MS);
  expect(await page()).toContain("2030-01-02T22:00:00.000Z SUCCESS");
});

test("health names three of many misses, and has no line without schedules", async () => {
  const { mesh, health } = await town(Object.fromEntries([..."abcde"].map((name) => [name, DIM])));
  await mesh.crash({ downMs: DAY_MS });
  await mesh.advance(1000);
  expect((await health())[0].found).toMatch(/^a at .*; b at .*; c at [^;]*; and 2 more$/);
  expect(await (await town({})).health()).toEqual([]);
});

test("Tab completes reset", () => {
  expect(complete("operations r", [operationsCommand], {})).toEqual([["reset "], "r"]);
});
