// The timer of `ctx.timers.idle` on real threads: reloads, backups and starts from a frozen file.
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { readCut } from "../../dist/index.js";
import { newDirectory, openMesh } from "../support/embedded.ts";
import { agentModule, call, pause } from "../support/mesh.ts";

const SENSOR = "site/sensor";
const HOUR = 3_600_000;

function writeModule(file: string, { restoredHours = 0, throws = false } = {}): void {
  const source = readFileSync(agentModule("idle-timer"), "utf8")
    .replace("../../dist/index.js", new URL("../../dist/index.js", import.meta.url).href)
    .replace("RESTORED_MS = 0", `RESTORED_MS = ${restoredHours * HOUR}`)
    .replace("THROWS = false", `THROWS = ${throws}`);
  writeFileSync(file, source);
}

const hoursOf = ({ belongings }) => belongings.map(({ leftMs }) => Math.round(leftMs / HOUR));

async function start(version = {}, options = {}) {
  const directory = newDirectory();
  const agent = join(directory, "sensor.mjs");
  writeModule(agent, version);
  const mesh = await openMesh({ agent, tree: { site: { agents: { sensor: 1 } } }, ...options });
  let freezes = 0;
  async function cut() {
    const file = join(directory, `${freezes++}.mesh`);
    await mesh.freeze("all", { file });
    await mesh.thaw();
    return await readCut(file);
  }
  return {
    mesh,
    cut,
    reading: (delayMs) => call(mesh, SENSOR, { type: "reading", delayMs }),
    silences: () => call(mesh, SENSOR, { type: "report" }),
    /** The hours that each timer has left. */
    timers: async () => hoursOf(await cut()),
    async reload(next) {
      writeModule(agent, next);
      return (await mesh.reload(undefined, { windowMs: 0 }))[0].outcome;
    },
  };
}

test("fires once", async () => {
  const t = await start();
  await t.reading(HOUR);
  await t.reading(2 * HOUR);
  expect(await t.reading(20)).toBe(0);
  await expect.poll(t.silences).toBe(1);
  expect(await t.timers()).toEqual([]);
});

test("a reload keeps it, unless a restore that succeeds starts another", async () => {
  const t = await start();
  await t.reading(HOUR);
  await t.reading(2 * HOUR);
  expect(await t.reload({})).toBe("reloaded");
  expect(await t.timers()).toEqual([2]);
  expect(await t.reload({ restoredHours: 4, throws: true })).not.toBe("reloaded");
  expect(await t.timers()).toEqual([2]);
  expect(await t.reload({ restoredHours: 5 })).toBe("reloaded");
  expect(await t.timers()).toEqual([5]);
  await t.reading(3 * HOUR);
  expect(await t.timers()).toEqual([3]);
});

test("a start from a frozen file continues it, until a call replaces it", async () => {
  const first = await start();
  await first.reading(HOUR);
  await first.reading(2 * HOUR);
  const second = await start({}, { from: await first.cut() });
  expect(await second.timers()).toEqual([2]);
  const third = await start({}, { from: await second.cut() });
  await third.reading(3 * HOUR);
  expect(await third.timers()).toEqual([3]);

  const restored = await start({ restoredHours: 5 }, { from: await first.cut() });
  expect(await restored.timers()).toEqual([5]);
});

test("an earlier freeze does not shorten the stored time of a one-shot timer", async () => {
  const t = await start();
  const beganMs = performance.now();
  await t.reading(HOUR);
  await call(t.mesh, SENSOR, { type: "remind", delayMs: HOUR });
  await t.mesh.freeze("all", { file: false });
  await pause(1000);
  await t.mesh.thaw();
  const { belongings } = await t.cut();
  const ranMs = performance.now() - beganMs - 990;
  expect(belongings).toHaveLength(2);
  for (const { leftMs } of belongings) expect(leftMs).toBeGreaterThan(HOUR - ranMs);
});

test("a backup has its postponed time", async () => {
  const t = await start({}, { dataDir: newDirectory() });
  await t.reading(HOUR);
  await t.reading(2 * HOUR);
  const { backup } = await t.mesh.backup();
  expect(hoursOf(await readCut(join(backup.path, "state.mesh")))).toEqual([2]);
  expect(await t.timers()).toEqual([2]);
});
