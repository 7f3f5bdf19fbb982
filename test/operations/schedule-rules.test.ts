// What the random histories of schedules leave out: devices, named agents, listeners, payloads, limits and refusals. In virtual time.
import { describe, expect, test } from "vitest";
import { defineAgent, defineKind, ready } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;
const START = Date.UTC(2030, 0, 1);
const pump = defineAgent({
  init: () => [],
  receive: (acts) => ready(acts),
  act: (acts, payload) => void acts.push(payload),
  snapshot: (acts) => acts,
  restore: (acts) => acts,
});
const treeOf = (pumps) => ({ line: { agents: { pump: pumps } } });

/** A test changes `schedules` before a restart, as a release does. */
async function plant(schedules, options = {}) {
  const mesh = await testMesh({
    agent: { pump },
    tree: treeOf(2),
    schedules,
    workers: 1,
    log: "silent",
    ...options,
  });
  const listen = () => {
    const ends = [];
    mesh.on("operationEnded", (event) => ends.push(event));
    return ends;
  };
  const actsOf = async (name = "line/pump-1") => (await mesh.ask(name, "read")).value;
  const incidents = () => mesh.incidents().map(({ error }) => error);
  return { mesh, listen, actsOf, incidents };
}

/** A schedule with these times, in minutes after the start. */
const at =
  (...minutes) =>
  (after) =>
    minutes.map((minute) => new Date(START + minute * MINUTE)).find((date) => date > after) ?? null;

describe("a device that was told 00:06", () => {
  const dose = (minute, litres) => ({
    at: at(1, minute, 30),
    select: "doser:*",
    payload: ["doser", "dose", litres],
  });

  async function pool() {
    const schedules = { dose: dose(6, 500) };
    const kinds = { site: defineKind({ actions: { ping() {} } }) };
    const { mesh, listen } = await plant(schedules, { kinds, remoteKinds: { doser: {} } });
    const doses = [];
    const act = (_, litres) =>
      void doses.push(`${Math.round((mesh.nowMs - START) / MINUTE)}: ${litres}`);
    const device = await mesh.join({
      kind: "doser",
      key: "pool",
      actions: { dose: { prepare: (_, litres) => litres, act } },
    });
    await mesh.advance(3 * MINUTE);
    const until = (minute) => mesh.advance(START + minute * MINUTE - mesh.nowMs);
    return { mesh, schedules, device, doses, until, ends: listen() };
  }

  test.each([
    ["moves the time", dose(7, 500), ["7: 500"]],
    ["moves it earlier", dose(5, 500), ["5: 500"]],
    ["changes the payload", dose(6, 5), ["6: 5"]],
    ["changes nothing", dose(6, 500), ["6: 500"]],
    ["removes the schedule", undefined, []],
  ])("follows a release that %s, with or without a new tree", async (_, next, expected) => {
    for (const restart of ["crash", "tree"]) {
      const { mesh, schedules, doses, until, ends } = await pool();
      if (next === undefined) delete schedules.dose;
      else schedules.dose = next;
      await (restart === "crash" ? mesh.crash() : mesh.redeploy({ tree: treeOf(3) }));
      await until(10);
      expect(doses.slice(1)).toEqual(expected);
      expect(ends.map(({ result }) => result?.ready)).toEqual(expected.map(() => 1));
    }
  });

  test("may have acted if the mesh was down at T, and returns without the schedule", async () => {
    const { mesh, schedules, doses, until, ends } = await pool();
    await until(5.9);
    delete schedules.dose;
    await mesh.crash({ downMs: MINUTE });
    await until(10);
    expect(doses).toEqual(["1: 500", "6: 500"]);
    expect(ends.map(({ error }) => error?.code)).toEqual(["MESH_CALL_UNCERTAIN"]);
  });

  test("hears of a cancellation when it returns after a restart", async () => {
    const { mesh, device, doses, until } = await pool();
    device.cut();
    await mesh.operations.cancel("dose@2030-01-01T00:06:00.000Z");
    await mesh.crash();
    device.restore();
    await until(10);
    expect(doses).toEqual(["1: 500"]);
  });

  test("hears of the withdrawal when it returns, also after a further restart", async () => {
    const { mesh, schedules, device, doses, until } = await pool();
    device.cut();
    delete schedules.dose;
    await mesh.crash();
    await until(4);
    await mesh.crash();
    device.restore();
    await until(10);
    expect(doses).toEqual(["1: 500"]);
  });

  test.each([6.5, 8])(
    "acts only at the old time if it is offline until minute %d",
    async (minute) => {
      const { mesh, schedules, device, doses, until } = await pool();
      device.cut();
      schedules.dose = dose(7, 500);
      await mesh.crash();
      await until(minute);
      device.restore();
      await until(31);
      expect(doses).toEqual(["1: 500", "6: 500", "30: 500"]);
    },
  );
});

describe("named agents", () => {
  const site = defineKind({
    state: () => ({ defrosts: 0 }),
    idleMs: MINUTE,
    actions: { defrost: (ctx, by = 1) => (ctx.state.defrosts += by) },
  });

  async function sites(select, options = {}) {
    const schedules = { defrost: { cron: "0 3 * * *", select, payload: ["site", "defrost"] } };
    const { mesh, listen } = await plant(schedules, { kinds: { site }, ...options });
    const keys = ["a", "b", "c"];
    for (const key of keys) await mesh.get("site", key).defrost(10);
    const counts = () => Promise.all(keys.map((key) => mesh.get("site", key).defrost(0)));
    return { mesh, counts, ends: listen() };
  }

  test.each([
    ["site:*", [11, 11, 11]],
    [
      ["site:a", "site:c"],
      [11, 10, 11],
    ],
  ])("of %j act although they are idle", async (select, expected) => {
    const { mesh, counts, ends } = await sites(select);
    await mesh.advance(4 * HOUR);
    expect(await counts()).toEqual(expected);
    expect(ends).toMatchObject([
      { result: { status: "SUCCESS", selected: expected.filter((n) => n > 10).length } },
    ]);
  });

  test.each([
    ["a crash", (mesh) => mesh.crash()],
    ["a crash with downtime", (mesh) => mesh.crash({ downMs: HOUR })],
    ["a new tree", (mesh) => mesh.redeploy({ tree: treeOf(3) })],
    [
      "a freeze and a crash",
      (mesh) =>
        mesh
          .freeze()
          .then(() => mesh.advance(HOUR))
          .then(() => mesh.crash()),
    ],
    [
      "a freeze",
      (mesh) =>
        mesh
          .freeze()
          .then(() => mesh.advance(HOUR))
          .then(() => mesh.thaw()),
    ],
  ])("act once after %s shortly before T", async (_, interrupt) => {
    for (const leadMs of [15_000, 1000]) {
      const { mesh, counts, ends } = await sites("site:*");
      await mesh.advance(START + 3 * HOUR - leadMs - mesh.nowMs);
      await interrupt(mesh);
      await mesh.advance(HOUR);
      expect([await counts(), ends.map(({ result }) => result?.ready)]).toEqual([
        [11, 11, 11],
        [3],
      ]);
    }
  });

  test("that are created shortly before T take part", async () => {
    const { mesh, ends } = await sites("site:*");
    await mesh.advance(START + 3 * HOUR - 5000 - mesh.nowMs);
    await mesh.get("site", "new").defrost(10);
    await mesh.advance(MINUTE);
    expect([await mesh.get("site", "new").defrost(0), ends[0].result.ready]).toEqual([11, 4]);
  });

  test("get a call of all that a backup has paused", async () => {
    const { mesh, counts } = await sites("site:*");
    const calls = [];
    mesh.on(
      "state",
      (state) => state === "frozen" && calls.push(mesh.all("site", { at: "in 1s" }).defrost()),
    );
    await Promise.all([mesh.all("site").defrost(), mesh.liveCut()]);
    expect(await Promise.all(calls)).toMatchObject([{ ready: 3 }]);
    expect(await counts()).toEqual([12, 12, 12]);
  });

  test.each(["site:*", "pump"])(
    "or fixed ones miss %s if a freeze from just before T outlasts the window",
    async (select) => {
      const { mesh, ends } = await sites(select);
      await mesh.advance(START + 3 * HOUR - 1000 - mesh.nowMs);
      await mesh.freeze();
      await mesh.advance(DAY + HOUR);
      await mesh.thaw();
      await mesh.advance(MINUTE);
      expect(ends.map(({ error, result }) => error?.code ?? result.status)).toEqual([
        "MESH_NOBODY_IN_TIME",
        "SUCCESS",
      ]);
    },
  );

  test("catch up although they have become idle", async () => {
    const { mesh, counts } = await sites("site:*");
    await mesh.route.avoid("site:b");
    await mesh.advance(4 * HOUR);
    await mesh.route.allow("site:b");
    await mesh.advance(15_000);
    expect(mesh.operations.list()).toMatchObject([{ state: "waiting" }]);
    expect(await counts()).toEqual([11, 11, 11]);
  });

  test("cannot act ahead, which refuses the start", async () => {
    const schedules = {
      defrost: { cron: "0 3 * * *", select: "site:*", payload: ["site", "defrost"], aheadMs: 100 },
    };
    await expect(plant(schedules, { kinds: { site } })).rejects.toThrow(
      "schedules.defrost.aheadMs",
    );
  });

  test("that do not fit in maxActive make the occurrence a miss", async () => {
    const { mesh, ends } = await sites("site:*", { maxActive: 8 });
    for (let n = 0; n < 100; n++) await mesh.get("site", `s${n}`).defrost();
    await mesh.advance(4 * HOUR);
    expect(ends).toMatchObject([{ error: { code: "MESH_TOO_MANY_AGENTS" } }]);
    expect(mesh.operations.schedules()[0].last.miss).toContain("maxActive");
  });

  test("of a waiting all act once after a new tree 15 s before T", async () => {
    const { mesh, counts } = await sites("site:a");
    mesh
      .all("site", { at: "in 1h" })
      .defrost()
      .catch(() => {});
    await mesh.advance(HOUR - 15_000);
    await mesh.redeploy({ tree: treeOf(3) });
    await mesh.advance(MINUTE);
    expect(await counts()).toEqual([11, 11, 11]);
  });
});

describe("misses", () => {
  const hourly = { dose: { cron: "0 * * * *", windowMs: MINUTE, payload: "dose" } };

  test("wait for the app's first listener, also through a stop, and come once", async () => {
    const { mesh, listen } = await plant(hourly);
    await mesh.crash({ downMs: 2.5 * HOUR });
    await mesh.redeploy();
    await mesh.advance(30_000);
    const ends = listen();
    await mesh.advance(1);
    await mesh.redeploy();
    await mesh.advance(2 * MINUTE);
    expect(ends.map(({ id, error }) => [id, error.code])).toEqual(
      ["01", "02"].map((hour) => [`dose@2030-01-01T${hour}:00:00.000Z`, "MESH_NOBODY_IN_TIME"]),
    );
  });

  test("and results wait for a listener only for a minute", async () => {
    const { mesh, listen } = await plant({ dose: { cron: "0 * * * *", payload: "dose" } });
    await mesh.crash({ downMs: 1.5 * HOUR });
    await mesh.advance(5000);
    await mesh.redeploy();
    const ends = [];
    const stop = mesh.on("operationEnded", (event) => ends.push(event));
    await mesh.advance(1);
    stop();
    expect(ends).toMatchObject([{ result: { status: "SUCCESS", ready: 2 } }]);
    await mesh.crash({ downMs: HOUR });
    await mesh.advance(2 * MINUTE);
    const late = listen();
    await mesh.advance(MINUTE);
    expect(late).toEqual([]);
  });

  test.each([
    [10 * DAY, "0 * * * *", "missed 240 occurrences"],
    [400 * DAY, "0 * * * * *", "missed over"],
  ])("of %d ms at %s get 100 events and one incident", async (downMs, cron, text) => {
    const { mesh, listen, incidents } = await plant({
      dose: { cron, windowMs: 10_000, payload: "dose" },
    });
    const ends = listen();
    await mesh.crash({ downMs: downMs + 30_000 });
    await mesh.advance(1000);
    const gapMs = ends[1].arrivalMs - ends[0].arrivalMs;
    expect(ends.map(({ arrivalMs }) => arrivalMs)).toEqual(
      Array.from({ length: 100 }, (_, i) => START + downMs - (99 - i) * gapMs),
    );
    expect(incidents()).toEqual([expect.stringContaining(text)]);
  });

  test("include an occurrence whose agents stay skipped for its whole window", async () => {
    const { mesh, listen, incidents } = await plant({
      dose: { cron: "0 * * * *", payload: "dose" },
    });
    const ends = listen();
    await mesh.route.avoid("line");
    await mesh.advance(2.5 * HOUR);
    expect(ends).toMatchObject([{ result: { skipped: 2 } }, { result: { skipped: 2 } }]);
    expect(incidents()).toEqual([expect.stringContaining("dose@2030-01-01T01:00")]);
    expect(mesh.operations.schedules()[0].last.miss).toContain("skipped");
    await mesh.route.allow("line");
    await mesh.advance(HOUR);
    expect([incidents().length, mesh.operations.schedules()[0].last.miss]).toEqual([1, undefined]);
  });

  test("are the schedule's last outcome, through a restart and until the next result", async () => {
    const { mesh } = await plant(hourly);
    const lastOf = () => mesh.operations.schedules()[0].last;
    expect(mesh.operations.schedules()).toEqual([{ name: "dose" }]);
    await mesh.crash({ downMs: 1.5 * HOUR });
    await mesh.operations.cancel("dose@2030-01-01T02:00:00.000Z");
    await mesh.redeploy();
    expect(lastOf()).toMatchObject({
      arrivalMs: START + HOUR,
      miss: expect.stringContaining("window"),
    });
    await mesh.advance(2 * HOUR);
    await mesh.crash();
    const result = { status: "SUCCESS", ready: 2, selected: 2 };
    expect(lastOf()).toEqual({
      id: "dose@2030-01-01T03:00:00.000Z",
      arrivalMs: START + 3 * HOUR,
      result,
    });
  });
});

describe("a payload", () => {
  test("is made once, shortly before T, and may be async", async () => {
    const leads = [];
    const payload = async (date) => leads.push(date - mesh.wallMs);
    const { mesh, actsOf } = await plant({ dose: { cron: "0 * * * *", payload } });
    await mesh.advance(2.5 * HOUR);
    expect(await actsOf()).toEqual([1, 2]);
    expect(Math.max(...leads)).toBeLessThan(MINUTE + 5000);
  });

  test.each([
    ["throws", () => JSON.parse("{"), "JSON"],
    ["rejects", () => Promise.reject(new Error("no table")), "no table"],
    ["never settles", () => new Promise(() => {}), "did not settle"],
    ["cannot be sent", () => ({ scene: new URL("file:///evening") }), "scene"],
    ["is too large", () => "x".repeat(2 ** 21), "bytes"],
  ])("that %s makes only its T a miss", async (_, fail, text) => {
    const payload = (date) => (date.getUTCMinutes() === 5 ? fail() : date.getUTCMinutes());
    const { mesh, listen, actsOf, incidents } = await plant({
      dose: { cron: "*/5 * * * *", payload },
    });
    const ends = listen();
    await mesh.advance(16 * MINUTE);
    expect(await actsOf()).toEqual([10, 15]);
    expect(ends.map(({ error }) => error?.message)).toEqual([
      expect.stringContaining(text),
      undefined,
      undefined,
    ]);
    expect(incidents()).toEqual([expect.stringContaining("dose@2030-01-01T00:05")]);
  });

  test("that is still open at a stop or a cancellation sends nothing", async () => {
    const resolvers = [];
    const payload = () => new Promise((resolve) => resolvers.push(resolve));
    const { mesh, listen, actsOf } = await plant({ dose: { cron: "0 * * * *", payload } });
    const ends = listen();
    await mesh.advance(HOUR + 100);
    await mesh.redeploy();
    await mesh.advance(100);
    expect(await mesh.operations.cancel("dose@2030-01-01T01:00:00.000Z")).toMatchObject({
      acted: 0,
    });
    for (const resolve of resolvers) resolve("late");
    await mesh.advance(MINUTE);
    expect([await actsOf(), ends.map(({ error }) => error.code)]).toEqual([[], ["MESH_CANCELLED"]]);
  });
});

test.each([
  [{ dose: { at: (after) => after.getTime() + HOUR, payload: 1 } }, "schedules.dose.at"],
  [{ dose: { at: async (after) => new Date(after.getTime() + HOUR), payload: 1 } }, "not async"],
  [{ dose: { at: (after) => after, payload: 1 } }, "a Date after"],
  [
    { dose: { cron: "0 * * * *", payload: { scene: new URL("file:///evening") } } },
    "schedules.dose.payload",
  ],
  [new Map([["dose", { cron: "0 * * * *", payload: 1 }]]), "schedules by name"],
  [Promise.resolve({}), "schedules by name"],
])("a schedule that can never run refuses the start (%#)", async (schedules, text) => {
  await expect(plant(schedules)).rejects.toMatchObject({
    code: "MESH_INVALID_OPTION",
    message: expect.stringContaining(text),
  });
});

test("an at with a random delay runs once each time, also across restarts", async () => {
  let calls = 0;
  const jittered = (after) =>
    new Date((Math.floor(after / HOUR) + 1) * HOUR + (++calls % 7) * MINUTE);
  const { mesh, actsOf } = await plant({
    dose: { at: jittered, payload: (date) => date.getUTCHours() },
  });
  await mesh.advance(2.5 * HOUR);
  await mesh.crash();
  await mesh.advance(HOUR);
  await mesh.crash({ downMs: HOUR });
  await mesh.advance(HOUR);
  expect(await actsOf()).toEqual([1, 2, 3, 4, 5]);
});

test("an hourly time runs in both repeated hours of autumn", async () => {
  const dose = {
    cron: "30 * * * *",
    timeZone: "Europe/Oslo",
    payload: (date) => date.getUTCHours(),
  };
  const { mesh, actsOf } = await plant({ dose }, { startMs: Date.parse("2030-10-27T00:00:00Z") });
  await mesh.advance(3 * HOUR);
  expect(await actsOf()).toEqual([0, 1, 2]);
});

test.each([
  ["act", pump.act],
  ["receive", undefined],
])("an occurrence that some agents have had through %s refuses a changed tree", async (_, act) => {
  const receive = (_, message, ctx) => (message === "hang" ? ctx.timers.sleep(25_000) : ready());
  const agent = { pump: defineAgent({ ...pump, receive, act }) };
  const { mesh } = await plant({ dose: { cron: "0 * * * *", payload: "dose" } }, { agent });
  await mesh.advance(HOUR - 1000);
  mesh.tell("line/pump-2", "hang");
  await mesh.advance(3000);
  await expect(mesh.redeploy({ tree: treeOf(3) })).rejects.toThrow("an operation is unfinished");
});

test("a stop lets an occurrence that is due end, so the tree can change", async () => {
  const { mesh, listen, actsOf } = await plant({ dose: { cron: "0 * * * *", payload: "dose" } });
  const ends = listen();
  await mesh.advance(HOUR - 1000);
  await mesh.redeploy({ tree: treeOf(3) });
  await mesh.advance(MINUTE);
  expect([await actsOf(), ends.map(({ result }) => result?.ready)]).toEqual([["dose"], [2]]);
});

test.each([
  [-1000, [], "MESH_CANCELLED", 0],
  [2000, ["dose"], "MESH_CALL_UNCERTAIN", 1],
])(
  "a schedule is removed after a crash at T + %i ms",
  async (crashMs, acts, code, incidentCount) => {
    const slow = defineAgent({ ...pump, act: (_acts, _payload, ctx) => ctx.timers.sleep(5000) });
    const schedules = { dose: { at: at(1), payload: "dose" } };
    const tree = { line: { agents: { pump: 1, slow: 1 } } };
    const { mesh, listen, actsOf, incidents } = await plant(schedules, {
      agent: { pump, slow },
      tree,
    });
    const ends = listen();
    await mesh.advance(MINUTE + crashMs);
    delete schedules.dose;
    await mesh.crash({ downMs: 2000 });
    await mesh.advance(MINUTE);
    expect([await actsOf("line/pump"), ends.map(({ error }) => error.code)]).toEqual([
      acts,
      [code],
    ]);
    expect(incidents()).toHaveLength(incidentCount);
  },
);

test("a removed schedule stops catching up", async () => {
  const schedules = { dose: { cron: "0 * * * *", payload: "dose" } };
  const { mesh, actsOf } = await plant(schedules);
  await mesh.route.avoid("line/pump-2");
  await mesh.advance(1.25 * HOUR);
  delete schedules.dose;
  await mesh.redeploy();
  await mesh.route.allow("line/pump-2");
  await mesh.advance(MINUTE);
  expect([await actsOf("line/pump-2"), mesh.operations.list()]).toEqual([[], []]);
});

test("a cancelled occurrence leaves the window of the one before open, also through a crash", async () => {
  const { mesh, actsOf } = await plant({
    dose: { cron: "0 * * * *", payload: (date) => date.getUTCHours() },
  });
  await mesh.route.avoid("line/pump-2");
  await mesh.advance(1.25 * HOUR);
  await mesh.operations.cancel("dose@2030-01-01T02:00:00.000Z");
  await mesh.crash({ downMs: HOUR });
  await mesh.route.allow("line/pump-2");
  await mesh.advance(MINUTE);
  expect(await actsOf("line/pump-2")).toEqual([1]);
});

test("a schedule that a wrong clock has let run ahead is an incident, and a reset continues it", async () => {
  const { mesh, actsOf, incidents } = await plant({
    dose: { cron: "0 6 * * *", payload: (date) => date.getUTCDate() },
  });
  const refusal = { code: "MESH_INVALID_OPTION" };
  await expect(mesh.operations.resetSchedule("dose")).rejects.toMatchObject(refusal);
  await expect(mesh.operations.resetSchedule("dim")).rejects.toMatchObject(refusal);
  for (const stepMs of [3.5 * DAY, -3.5 * DAY]) {
    mesh.stepWallClock(stepMs);
    await mesh.advance(MINUTE);
  }
  await mesh.redeploy();
  await mesh.advance(1000);
  expect(incidents()).toEqual([expect.stringContaining("operations reset dose")]);
  expect(mesh.operations.schedules()).toMatchObject([{ silentUntilMs: START + 3.25 * DAY }]);
  await mesh.operations.resetSchedule("dose");
  await mesh.crash();
  await mesh.advance(5 * DAY);
  expect(await actsOf()).toEqual([4, 1, 2, 3, 4, 5]);
  expect(mesh.operations.schedules()[0].silentUntilMs).toBeUndefined();
});

test("a backup refuses no cascade, and a freeze does", async () => {
  const { mesh, actsOf } = await plant({});
  let isBackedUp = false;
  const calls = [];
  const issue = (at) =>
    mesh.cascade({ payload: at, at }).then(
      ({ ready }) => ready,
      ({ code }) => code,
    );
  mesh.on(
    "state",
    (state) => state === "frozen" && !isBackedUp && calls.push(issue("in 1s"), issue("in 1h")),
  );
  await mesh.liveCut();
  isBackedUp = true;
  expect([await Promise.all(calls), await actsOf()]).toEqual([
    [2, 2],
    ["in 1s", "in 1h"],
  ]);
  await mesh.freeze();
  expect([await issue("now"), await issue("in 1h")]).toEqual(["MESH_FROZEN", "MESH_FROZEN"]);
});
