// Named agents on a machine whose wall clock is set while the mesh runs, in virtual time.
import { expect, test } from "vitest";
import { defineAgent, defineKind } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
const clocks = (ctx) => ({ nowMs: ctx.clock.nowMs(), dateMs: ctx.clock.dateMs() });
let effects = 0;

const door = defineKind({
  state: () => ({ guestUntilMs: 0, opened: 0 }),
  allow: (ctx) => ctx.clock.nowMs() < ctx.state.guestUntilMs,
  actions: {
    invite: (ctx, untilMs) => (ctx.state.guestUntilMs = untilMs),
    open: (ctx) => ++ctx.state.opened,
    inAction: clocks,
    inRead: { read: clocks },
    async jam(ctx) {
      await ctx.step("motor", () => ++effects);
      throw new Error("jammed");
    },
  },
});
const start = () => testMesh({ kinds: { door }, log: "silent" });

test("`dateMs` follows a step everywhere, and `nowMs` only in rules and reads", async () => {
  const mesh = await start();
  const front = mesh.get("door", "front");
  const { dateMs: bootMs } = await front.inAction();
  await front.invite(bootMs + DAY_MS);
  const guest = mesh.get("door", "front", { user: { id: "guest" } });
  expect(await guest.open()).toBe(1);

  mesh.stepWallClock(3 * DAY_MS);
  const days = ({ nowMs, dateMs }) =>
    [nowMs, dateMs].map((ms) => Math.round((ms - bootMs) / DAY_MS));
  expect(days(await front.inAction())).toEqual([0, 3]);
  expect(days(await front.inRead())).toEqual([3, 3]);
  await expect(guest.open()).rejects.toMatchObject({ code: "MESH_FORBIDDEN" });
});

test.each([30, -30])("a key lasts its time, though the clock is set by %d days", async (days) => {
  const mesh = await start();
  const open = (idempotencyKey) => mesh.get("door", "front", { idempotencyKey }).open();
  expect(await open("first")).toBe(1);
  mesh.stepWallClock(days * DAY_MS);
  // Another key's call deletes the results that have expired.
  expect([await open("second"), await open("first")]).toEqual([2, 1]);
  await mesh.advance(3 * DAY_MS);
  expect(await open("first")).toBe(3);
});

test("a step forward keeps a failed run for its time, and it is deleted afterwards", async () => {
  const mesh = await start();
  const jam = () => mesh.get("door", "back", { idempotencyKey: "k" }).jam();
  await expect(jam()).rejects.toThrow("jammed");
  const [{ expiresMs, startedMs }] = await mesh.named.runs.list();

  mesh.stepWallClock(400 * DAY_MS);
  await mesh.advance(HOUR_MS / 2);
  expect(await mesh.named.runs.list()).toHaveLength(1);
  await mesh.advance(expiresMs - startedMs + 2 * HOUR_MS);
  expect(await mesh.named.runs.list()).toEqual([]);
  expect(await mesh.named.stored("door")).toEqual([]);
});

test("a step forward does not make a question overdue", async () => {
  const mesh = await start();
  const { itemId } = await mesh.inbox.open({ text: "Open the door?", withinMs: HOUR_MS });
  mesh.stepWallClock(3 * DAY_MS);
  await mesh.advance(HOUR_MS / 2);
  expect((await mesh.inbox.show(itemId)).overdue).toBe(false);
  await mesh.advance(HOUR_MS);
  expect((await mesh.inbox.show(itemId)).overdue).toBe(true);
});

test("a cascade that is resumed with a stale date acts at the date of its T", async () => {
  let acts = 0;
  const agent = defineAgent({ init: () => ({}), receive() {}, act: () => void acts++ });
  const topology = { sectors: 1, clustersPerSector: 1, agentsPerCluster: 3 };
  const mesh = await testMesh({ agent, topology, log: "silent" });
  mesh.cascade({ payload: "go", at: "in 15m" }).catch(() => {});
  await mesh.advance(1000);
  mesh.stepWallClock(-30 * DAY_MS);
  await mesh.crash();
  await mesh.advance(60_000);
  mesh.stepWallClock(30 * DAY_MS);
  await mesh.advance(10 * 60_000);
  expect(acts).toBe(0);
  await mesh.advance(5 * 60_000);
  expect(acts).toBe(3);
});
