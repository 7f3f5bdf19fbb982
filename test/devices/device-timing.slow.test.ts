// Real clients on simulated links, in virtual time: outages, sleeps, clock steps, aborts and restarts.
import { expect, onTestFinished, test } from "vitest";
import { defineKind } from "../../base/api/named/kind.ts";
import { simulatedFleet } from "../support/simulated-fleet.ts";

const TOLERANCE_MS = 10;
const kinds = { unused: defineKind({ state: () => ({}), actions: { nothing() {} } }) };

/** Joins lamps, which note the true times of their steps. `released` cannot be told ahead. */
async function fleetOf(...keys) {
  const fleet = await simulatedFleet({ kinds });
  const { mesh, world } = fleet;
  onTestFinished(() => mesh.stop({ deadlineMs: 0 }));
  const lamps = {};
  for (const key of keys) {
    const [prepares, acts] = [[], []];
    const flash = {
      prepare: () => void prepares.push(world.nowMs),
      act: () => void acts.push(world.nowMs),
    };
    const lamp = fleet.add(key, { flash }, { isReleased: key === "released" });
    lamps[key] = Object.assign(lamp, { prepares, acts });
  }
  await mesh.advance(5000);
  return { ...fleet, lamps };
}

/** Starts a call. Its `result` or `error` is there once the time for that has passed. */
function flash(mesh, options) {
  const call = {};
  mesh
    .all("lamp", options)
    .flash()
    .then(
      (result) => Object.assign(call, { result }),
      (error) => Object.assign(call, { error }),
    );
  return call;
}

function expectOneAct({ acts }, atMs) {
  expect(acts).toHaveLength(1);
  expect(Math.abs(acts[0] - atMs)).toBeLessThan(TOLERANCE_MS);
}

test("a device is told at once, prepares shortly before T, and acts without its link", async () => {
  const { mesh, world, lamps } = await fleetOf("cut", "released");
  for (let i = 0; i < 5; i++) await mesh.all("lamp", { at: "in 1s" }).flash();
  for (const lamp of Object.values(lamps)) lamp.acts.length = lamp.prepares.length = 0;
  const atMs = world.nowMs + 12_000;
  const call = flash(mesh, { at: "in 12s" });
  await mesh.advance(1000);
  lamps.cut.cut(30_000, true);
  await mesh.advance(20_000);
  for (const lamp of Object.values(lamps)) {
    expectOneAct(lamp, atMs);
    expect(atMs - lamp.prepares[0]).toBeLessThan(2000);
  }
  expect(call.result).toMatchObject({ selected: 2, ready: 1, transit: 1 });
});

test.for([
  ["date", 20_000, 10_000],
  ["date", -20_000, 50_000],
  ["delay", 20_000, 30_000],
  ["delay", -20_000, 30_000],
])("a %s 30 s ahead, after a step of %i ms, comes after %i ms", async ([type, stepMs, ms]) => {
  const { mesh, world, lamps } = await fleetOf("a", "released");
  const startMs = world.nowMs;
  const call = flash(mesh, { at: type === "date" ? mesh.wallMs + 30_000 : "in 30s" });
  await mesh.advance(2000);
  mesh.stepWallClock(stepMs);
  await mesh.advance(55_000);
  for (const lamp of Object.values(lamps)) expectOneAct(lamp, startMs + ms);
  expect(call.result).toMatchObject({ status: "SUCCESS", ready: 2 });
});

test("nothing acts on a date whose window the clock has jumped past", async () => {
  const { mesh, lamps } = await fleetOf("a", "released");
  const call = flash(mesh, { at: mesh.wallMs + 30_000 });
  await mesh.advance(2000);
  mesh.stepWallClock(60_000);
  await mesh.advance(2000);
  expect(call.result).toMatchObject({ selected: 2, ready: 0 });
  await mesh.advance(60_000);
  expect([lamps.a.acts, lamps.released.acts]).toEqual([[], []]);
});

test("a date is kept although the mesh sleeps before it", async () => {
  const { mesh, world, lamps } = await fleetOf("a", "released");
  const atMs = world.nowMs + 30_000;
  const call = flash(mesh, { at: mesh.wallMs + 30_000 });
  await mesh.advance(2000);
  await world.sleepMesh(10_000);
  await mesh.advance(40_000);
  for (const lamp of Object.values(lamps)) expectOneAct(lamp, atMs);
  expect(call.result.ready).toBe(2);
});

test("a device that wakes before T acts at T, and one that wakes after the expiry does not act", async () => {
  const { mesh, world, lamps } = await fleetOf("nap", "night", "set");
  const atMs = world.nowMs + 10_000;
  const call = flash(mesh, { at: "in 10s" });
  await mesh.advance(1000);
  lamps.nap.sleep(4000);
  lamps.night.sleep(20_000);
  lamps.night.cut(60_000, true);
  lamps.set.stepWallClock(3_600_000);
  await mesh.advance(90_000);
  expectOneAct(lamps.nap, atMs);
  expectOneAct(lamps.set, atMs);
  expect(lamps.night.acts).toEqual([]);
  expect(call.result).toMatchObject({ selected: 3, ready: 2, transit: 1 });
});

test("an abort names the devices that it has not reached", async () => {
  const { mesh, world, lamps } = await fleetOf("online", "back", "gone");
  const reports = [];
  mesh.on("aborted", (report) => reports.push(report));
  const abort = new AbortController();
  const atMs = world.nowMs + 30_000;
  const call = flash(mesh, { at: "in 30s", signal: abort.signal });
  await mesh.advance(1000);
  lamps.back.cut(5000, true);
  lamps.gone.cut(60_000, false);
  abort.abort("no longer wanted");
  await mesh.advance(40_000);
  expect(call.error).toBe("no longer wanted");
  expect(reports).toMatchObject([
    { reason: "no longer wanted", unreached: ["lamp:back", "lamp:gone"], isComplete: true },
  ]);
  expect([lamps.online.acts, lamps.back.acts]).toEqual([[], []]);
  expectOneAct(lamps.gone, atMs);
});

test.for(["an outage", "a restart of the mesh", "more than idleMs"])(
  "after %s, an enrolled device takes part if it returns before T, and is skipped otherwise",
  async (cause) => {
    const { mesh, world, lamps } = await fleetOf("back", "gone");
    const awayMs = cause === "more than idleMs" ? 700_000 : 1000;
    lamps.back.cut(awayMs + 3000, true);
    lamps.gone.cut(awayMs + 600_000, true);
    if (cause === "a restart of the mesh") await mesh.crash();
    await mesh.advance(awayMs);
    const now = await mesh.all("lamp", { at: "now" }).flash();
    expect(now).toMatchObject({ selected: 2, skippedBy: { offline: 2 }, coverage: 0 });
    expect(now.status).not.toBe("SUCCESS");
    const atMs = world.nowMs + 30_000;
    const result = await mesh.all("lamp", { at: "in 30s" }).flash();
    expect(result).toMatchObject({ selected: 2, ready: 1, skippedBy: { offline: 1 } });
    expect(result.outcomes.get("gone")).toEqual({ status: "skipped", reason: "offline" });
    expectOneAct(lamps.back, atMs);
  },
);

test("a device takes part during congestion if T leaves time, and in short calls afterwards", async () => {
  const { mesh, lamps } = await fleetOf("a", "b");
  for (let i = 0; i < 20; i++) await mesh.all("lamp", { at: "in 6s" }).flash();
  lamps.a.congestion = { up: 800, down: 800 };
  for (let i = 0; i < 5; i++) await mesh.all("lamp", { at: "in 4s" }).flash();
  const planned = flash(mesh, { at: "in 22s" });
  await mesh.advance(1000);
  lamps.a.congestion = { up: 0, down: 0 };
  await mesh.advance(22_000);
  expect(planned.result.ready).toBe(2);
  expect(await mesh.all("lamp", { at: "in 300ms" }).flash()).toMatchObject({ ready: 2 });
});

test("a device that may skip READY acts at T, and its wait is not learned as a delay", async () => {
  const { mesh, world, add } = await fleetOf();
  const acts = [];
  const lamp = add("plain", { flash: () => acts.push(world.nowMs) });
  lamp.alter = (text) => text.replace('"type":"message"', '$&,"skipReady":true');
  await mesh.advance(5000);
  const leads = [];
  for (let round = 1; round <= 12; round++) {
    const startMs = world.nowMs;
    const result = await mesh.all("lamp", { at: "earliest-quorum", windowMs: 2000 }).flash();
    expect(result.values.get("plain")).toBe(round);
    expect(Math.abs(result.outcomes.get("plain").lateMs)).toBeLessThan(TOLERANCE_MS);
    leads.push(acts.at(-1) - startMs);
  }
  expect(leads.at(-1)).toBeLessThan(1.1 * leads[0]);
});
