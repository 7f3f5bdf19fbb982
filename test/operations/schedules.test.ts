// Records, catching up and schedules, in virtual time.
import { describe, expect, test } from "vitest";
import { defineAgent, defineKind, ready } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;
const TREE = { street: { clusters: 2, agents: { lamp: 2 } } };

/** Two streets. `eventsOf` reads the events in a lamp's stored state. */
async function town(options = {}) {
  const lamp = defineAgent({
    init: () => [],
    receive(events, message, ctx) {
      if (message === "hang") return ctx.timers.sleep(25_000).then(() => ready());
      if (message === "crash") throw new Error("crashed");
      return ready(events);
    },
    act: (events, event) => void events.push(event),
    snapshot: (events) => events,
    restore: (events) => events,
  });
  const mesh = await testMesh({ agent: { lamp }, tree: TREE, log: "silent", ...options });
  const ended = [];
  mesh.on("operationEnded", (event) => ended.push(event));
  const eventsOf = async (name = "street-1/lamp-1") => (await mesh.ask(name, "read")).value;
  const issue = (id, at, more = {}) =>
    mesh.cascade({ id, payload: id, at }, more).catch(({ code }) => code);
  return { mesh, lamp, ended, eventsOf, issue };
}

/** A mesh for devices. `opened` has the keys of those that have acted. */
async function valves(options = {}) {
  const site = defineKind({ actions: { ping() {} } });
  const remoteKinds = { valve: {} };
  const mesh = await testMesh({ kinds: { site }, remoteKinds, log: "silent", ...options });
  const opened = [];
  const join = (key) =>
    mesh.join({ kind: "valve", key, actions: { open: () => void opened.push(key) } });
  return { mesh, opened, join };
}

describe("a record", () => {
  test("waits out an emergency and a freeze, and due ones begin in the order of T", async () => {
    const { mesh, eventsOf, issue } = await town();
    const window = { windowMs: HOUR };
    const results = [issue("dim", "in 20m", window), issue("on", "in 10m", window)];
    const lapsed = issue("brief", "in 15m");
    await mesh.advance(10 * MINUTE - 1000);
    await mesh.mode.set("EMERGENCY");
    await mesh.advance(12 * MINUTE);
    await mesh.freeze();
    await mesh.mode.set("FULL");
    await mesh.advance(MINUTE);
    await mesh.thaw();
    expect(await Promise.all(results)).toMatchObject([{ ready: 4 }, { ready: 4 }]);
    expect([await lapsed, await eventsOf()]).toEqual(["MESH_NOBODY_IN_TIME", ["on", "dim"]]);
  });

  test("is remembered with its date, unless a signal has ended it", async () => {
    const { mesh, eventsOf, issue } = await town();
    const at = mesh.wallMs + HOUR;
    const shutdown = new AbortController();
    const late = { catchUp: true, windowMs: DAY };
    issue("ran", at, late);
    issue("cancelled", at);
    issue("aborted", at + 1, { signal: shutdown.signal });
    await mesh.operations.cancel("cancelled");
    shutdown.abort();
    await mesh.redeploy();
    expect(await issue("cancelled", at)).toBe("MESH_CANCELLED");
    expect(await issue("aborted", at + 1)).toMatchObject({ ready: 4 });
    await mesh.crash({ downMs: HOUR });
    expect(await issue("ran", at, late)).toBe("MESH_NOBODY_IN_TIME");
    expect(await issue("cancelled", at)).toBe("MESH_CANCELLED");
    expect(await issue("new", at, late)).toMatchObject({ ready: 4 });
    expect((await eventsOf()).sort()).toEqual(["aborted", "new", "ran"]);
  });

  test("follows a renamed role, and selects the agents of the new tree", async () => {
    const { mesh, lamp, ended, issue } = await town();
    issue("dusk", "in 1h", { select: ["street-1/lamp", "street-2/lamp-1"] });
    await mesh.advance(MINUTE);
    const tree = { street: { clusters: 2, agents: { light: 3 } } };
    await mesh.redeploy({
      agent: { light: lamp },
      tree,
      treeChanges: { renamed: { lamp: "light" } },
    });
    await mesh.advance(HOUR);
    expect(ended).toMatchObject([{ id: "dusk", result: { selected: 4, ready: 4 } }]);
  });

  test("that is due within the deadline of a stop acts before it", async () => {
    const { mesh, issue } = await town();
    const result = issue("dusk", "in 4s");
    await mesh.stop({ deadlineMs: 10_000 });
    expect(await result).toMatchObject({ ready: 4 });
  });

  test("shows in dry runs, and in the history if it is cancelled or misses its window", async () => {
    const { mesh, issue } = await town();
    issue("cancelled", "in 1h", { select: "street-1" });
    issue("missed", "in 2h");
    await mesh.advance(MINUTE);
    const countIn = (street) => mesh.live.operationsOf(mesh.select(street)).count;
    expect([countIn("street-1"), countIn("street-2")]).toEqual([2, 1]);
    await mesh.operations.cancel("cancelled");
    await mesh.freeze();
    await mesh.advance(3 * HOUR);
    expect(await mesh.traces.history()).toMatchObject([
      { operationId: "missed", end: "timeout", skipped: 4 },
      { operationId: "cancelled", end: "aborted", acted: 0 },
    ]);
  });

  test("gets a new id after a restart at the same moment", async () => {
    const { mesh, eventsOf } = await town();
    for (const payload of ["on", "off"]) {
      await mesh.redeploy();
      mesh.cascade({ payload, at: "in 1h" }).catch(() => {});
    }
    await mesh.advance(2 * HOUR);
    expect(await eventsOf()).toEqual(["on", "off"]);
  });

  test("that a stop lets act does not overtake an earlier occurrence", async () => {
    const { mesh, eventsOf, issue } = await town({
      schedules: { on: { cron: "1 * * * *", payload: "on" } },
    });
    await mesh.advance(MINUTE - 4000);
    issue("off", "in 8s");
    await mesh.redeploy();
    await mesh.advance(MINUTE);
    expect(await eventsOf()).toEqual(["on", "off"]);
  });

  test("is checked at the call", async () => {
    const { mesh, issue } = await town();
    for (const options of [{ select: "lamb" }, { strategy: "wav" }, { quorum: 2 }])
      expect(await issue("dusk", "in 1h", options)).toBe("MESH_INVALID_OPTION");
    expect(await issue("dusk", "now", { catchUp: true })).toBe("MESH_INVALID_OPTION");
    const large = mesh.cascade({ payload: "x".repeat(2 ** 21), at: "in 1h" });
    await expect(large).rejects.toMatchObject({ code: "MESH_PAYLOAD_TOO_LARGE" });
    expect(mesh.operations.list()).toEqual([]);
  });

  test("is refused beyond the limit", async () => {
    const { mesh, issue } = await town();
    for (let n = 0; n < 10_000; n++) void mesh.cascade({ payload: n, at: "in 1h" });
    expect(await issue("more", "in 1h")).toBe("MESH_TOO_MANY_OPERATIONS");
  });

  test.each(["crash", "freeze"])(
    "of all reaches its agents after a %s just before T",
    async (how) => {
      const lamp = defineKind({
        state: () => ({ count: 0 }),
        actions: { add: (ctx, by) => (ctx.state.count += by) },
      });
      const mesh = await testMesh({ kinds: { lamp }, log: "silent" });
      await mesh.get("lamp", "a").add(1);
      void mesh.all("lamp", { at: "in 1h", windowMs: HOUR }).add(10);
      await mesh.advance(HOUR - 5000);
      await mesh[how]();
      await mesh.advance(10 * MINUTE);
      if (how === "freeze") await mesh.thaw();
      await mesh.advance(MINUTE);
      expect(await mesh.get("lamp", "a").add(0)).toBe(11);
    },
  );
});

describe("catchUp", () => {
  const LATE = { catchUp: true, windowMs: HOUR };

  test("gives an agent each open event once and in order, also across a crash", async () => {
    const { mesh, eventsOf, issue } = await town();
    mesh.route.avoid("street-1");
    await issue("brief", "in 1m", { ...LATE, windowMs: MINUTE });
    const on = await issue("on", "in 1m", LATE);
    await issue("off", "in 1m", LATE);
    await issue("dim", "in 1m", LATE);
    await expect(on.resume()).rejects.toMatchObject({ code: "MESH_UNSUPPORTED" });
    expect(await mesh.operations.cancel("off")).toEqual({ id: "off", acted: 2 });
    await mesh.crash();
    const listed = { state: "running", selected: 4, acted: 2, missing: 2 };
    expect(mesh.operations.list()).toMatchObject([listed, listed]);
    mesh.route.allow("street-1");
    await mesh.advance(1000);
    await mesh.crash();
    await mesh.advance(MINUTE);
    expect([await eventsOf(), mesh.operations.list()]).toEqual([["on", "dim"], []]);
  });

  test("has a result although no agent is available", async () => {
    const { mesh, eventsOf, issue } = await town();
    mesh.route.avoid("street-1");
    const result = await issue("on", "in 1m", { ...LATE, select: "street-1" });
    expect(result).toMatchObject({ status: "PARTIAL", ready: 0, skipped: 2 });
    mesh.route.allow("street-1");
    await mesh.advance(1000);
    expect(await eventsOf()).toEqual(["on"]);
  });

  test("keeps the order for an agent that returns just before a later act", async () => {
    const { mesh, eventsOf, issue } = await town();
    mesh.route.avoid("street-1");
    await issue("on", "in 1m", LATE);
    issue("dim", "in 1m", LATE);
    await mesh.advance(MINUTE - 20);
    mesh.route.allow("street-1");
    await mesh.advance(5000);
    expect(await eventsOf()).toEqual(["on", "dim"]);
  });

  test.each([false, true])(
    "does not wait for a device that stays silent (crash: %s)",
    async (crashes) => {
      const { mesh, opened, join } = await valves();
      const silent = await join("silent");
      await (await join("south")).close();
      const options = { catchUp: true, windowMs: 10 * MINUTE, select: "valve:*" };
      void mesh.cascade({ payload: ["valve", "open"], at: "in 1m" }, options).catch(() => {});
      await mesh.advance(5000);
      silent.cut();
      if (crashes) await mesh.crash();
      await mesh.advance(2 * MINUTE);
      expect(mesh.operations.list()).toMatchObject([{ state: "running", acted: 0 }]);
      await join("south");
      await mesh.advance(5000);
      expect(opened).toEqual(["silent", "south"]);
      if (crashes) await mesh.crash();
      await mesh.advance(10 * MINUTE);
      expect([opened, mesh.operations.list()]).toEqual([["silent", "south"], []]);
    },
  );

  test("does not wait for a slow agent of the same sector, and acts once through a crash", async () => {
    const { mesh, eventsOf, issue } = await town();
    mesh.route.avoid("street-1/lamp-1");
    mesh.tell("street-1/lamp-2", "hang");
    issue("on", "in 10s", LATE);
    await mesh.advance(15_000);
    mesh.route.allow("street-1/lamp-1");
    await mesh.advance(3000);
    expect(mesh.operations.list()).toMatchObject([{ id: "on", missing: 0 }]);
    await mesh.crash();
    await mesh.advance(2 * HOUR);
    expect([await eventsOf(), await eventsOf("street-1/lamp-2")]).toEqual([["on"], ["on"]]);
  });

  test("reaches a device that was offline at T", async () => {
    const { mesh, opened, join } = await valves();
    await join("north");
    await (await join("south")).close();
    await mesh.advance(5 * MINUTE);
    const result = await mesh.cascade(
      { payload: ["valve", "open"], at: "in 1m" },
      { ...LATE, select: "valve:*" },
    );
    expect(result).toMatchObject({ ready: 1, skippedBy: { offline: 1 } });
    await mesh.crash();
    await mesh.advance(MINUTE);
    await join("south");
    await mesh.advance(MINUTE);
    expect(opened).toEqual(["north", "south"]);
  });
});

describe("a schedule", () => {
  const daily = (payload) => ({ dim: { cron: "0 18 * * *", timeZone: "Europe/Oslo", payload } });

  test("runs every day, lists its next occurrence, and cancelling cancels only that", async () => {
    const { mesh, ended, eventsOf } = await town({ schedules: daily((at) => at.getUTCDate()) });
    await mesh.advance(DAY);
    expect(mesh.operations.list()).toMatchObject([{ id: "dim@2030-01-02T17:00:00.000Z" }]);
    await mesh.operations.cancel("dim@2030-01-02T17:00:00.000Z");
    await mesh.crash();
    await mesh.advance(3 * DAY);
    expect(await eventsOf()).toEqual([1, 3, 4]);
    expect(
      ended.map(({ schedule, result, error }) => [schedule, result?.ready ?? error.code]),
    ).toEqual([4, "MESH_CANCELLED", 4, 4].map((outcome) => ["dim", outcome]));
  });

  test.each([
    ["moves it", [17, 18.5, 20], [17, 20, 41, 42.5, 44]],
    ["removes it", [17, 20], [17, 20, 41, 44]],
  ])(
    "a cancelled occurrence does not act, and no other is lost, if a release %s",
    async (_, released, expected) => {
      const START = Date.UTC(2030, 0, 1);
      let hours = [17, 18, 20];
      const dates = () =>
        [...hours, ...hours.map((hour) => hour + 24)].map((hour) => new Date(START + hour * HOUR));
      const at = (after) => dates().find((date) => date > after) ?? null;
      const { mesh, eventsOf } = await town({
        schedules: { dim: { at, payload: (date) => (date - START) / HOUR } },
      });
      await mesh.advance(17.5 * HOUR);
      await mesh.operations.cancel("dim@2030-01-01T18:00:00.000Z");
      hours = released;
      await mesh.crash();
      await mesh.advance(MINUTE);
      await mesh.crash();
      await mesh.advance(2 * DAY);
      expect(await eventsOf()).toEqual(expected);
    },
  );

  test.each([
    ["0 18 * * *", "2030-01-30T18:00:00.000Z"],
    ["* * * * *", "2030-01-31T00:00:00.000Z"],
  ])(
    "%s runs only its latest occurrence after downtime, and none from before it",
    async (cron, latest) => {
      const { mesh, eventsOf } = await town({
        schedules: { dim: { cron, payload: (at) => at.toISOString() } },
      });
      await mesh.advance(1000);
      await mesh.crash({ downMs: 30 * DAY });
      await mesh.advance(1000);
      await mesh.crash();
      await mesh.advance(1000);
      expect(await eventsOf()).toEqual([latest]);
    },
  );

  test("reaches each device once each time, through a restart and an outage of one", async () => {
    const schedules = {
      open: { cron: "1-59/4 * * * *", payload: ["valve", "open"], select: "valve:*" },
    };
    const { mesh, opened, join } = await valves({ schedules });
    await join("north");
    const south = await join("south");
    await mesh.advance(2 * MINUTE);
    await mesh.crash();
    await mesh.advance(2 * MINUTE);
    south.cut();
    await mesh.advance(2 * MINUTE);
    south.restore();
    await mesh.advance(4 * MINUTE);
    expect(opened.sort().join()).toBe("north,north,north,south,south,south");
  });

  test("whose at throws is an incident, and is asked again after an hour", async () => {
    let isKnown = false;
    const at = (after) => {
      if (!isKnown) throw new Error("no almanac");
      return new Date((Math.floor(after / DAY) + 1) * DAY);
    };
    const { mesh, eventsOf } = await town({
      schedules: { sun: { at, payload: "on" } },
      strict: false,
    });
    expect(JSON.stringify(mesh.incidents())).toContain("no almanac");
    isKnown = true;
    await mesh.advance(DAY + MINUTE);
    expect(await eventsOf()).toEqual(["on"]);
  });

  test.each([
    [{ cron: "0 25 * * *" }, "schedules.dim.cron"],
    [{ timeZone: "Oslo" }, "schedules.dim.timeZone"],
    [{ at: () => null }, "schedules.dim.at"],
    [{ selct: "lamp" }, "select"],
    [{ select: "lamb" }, "lamb"],
  ])("refuses the start with %j", async (wrong, text) => {
    await expect(town({ schedules: { dim: { ...daily(1).dim, ...wrong } } })).rejects.toThrow(text);
  });
});

test("a device that is avoided after it was told T does not act", async () => {
  const { mesh, opened, join } = await valves();
  for (const key of ["north", "south"]) await join(key);
  const call = mesh.all("valve", { at: "in 10m" }).open();
  await mesh.advance(MINUTE);
  mesh.route.avoid("valve:north");
  await mesh.advance(10 * MINUTE);
  expect([(await call).ready, opened]).toEqual([1, ["south"]]);
});

test("lamps that have crashed once open no breaker", async () => {
  const { mesh, issue } = await town({ tree: { street: { agents: { lamp: 10 } } } });
  for (let n = 1; n <= 6; n++) mesh.tell(`street/lamp-${n}`, "crash");
  await mesh.advance(2000);
  expect(await issue("on", "in 1s")).toMatchObject({ ready: 10 });
});

test("resume leaves out the agents that a later operation has reached", async () => {
  const { mesh, eventsOf, issue } = await town();
  mesh.route.avoid("street-1");
  const on = await issue("on", "in 1s");
  mesh.route.allow("street-1");
  await issue("off", "in 1s", { select: "street-1/lamp-1" });
  expect(await on.resume()).toMatchObject({ selected: 1, ready: 1 });
  expect([await eventsOf(), await eventsOf("street-1/lamp-2")]).toEqual([["off"], ["on"]]);
});

test("a test mesh's time pauses although a callback issues the next event", async () => {
  const { mesh } = await town();
  const plan = () => void mesh.cascade({ payload: "on", at: "in 1 day" }).then(plan, () => {});
  plan();
  await mesh.advance(2.5 * DAY);
  const { wallMs } = mesh;
  await new Promise((resolve) => setTimeout(resolve, 100));
  expect(mesh.wallMs).toBe(wallMs);
});
