// An operation that waits for its T can be listed, joined and cancelled, and a restart changes nothing.
import { describe, expect, test } from "vitest";
import { defineAgent, defineKind, ready } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const MINUTE = 60_000;
const TREE = { feeder: { clusters: 2, agents: { meter: 1, charger: 4 } } };

/** Two feeders. `acts` has every call of a charger's `act`, also one that a crash undoes. */
async function plant({ prepareMs = () => 0, actMs = () => 0, ...options } = {}) {
  const acts = [];
  const charger = defineAgent({
    capabilities: ["charge"],
    init: () => ({ events: [] }),
    receive(state, event, ctx) {
      if (event === "crash") throw new Error("crashed");
      const ms = prepareMs(ctx.name, event);
      return ms === 0 ? ready(state.events) : ctx.timers.sleep(ms).then(() => ready());
    },
    act(state, event, ctx) {
      const { redelivered, operation, originId } = ctx.envelope;
      acts.push({ name: ctx.name, event, redelivered, id: operation.id, originId });
      state.events.push(event);
      const ms = actMs(ctx.name, event);
      if (ms > 0) return ctx.timers.sleep(ms);
    },
    snapshot: (state) => state,
    restore: (state) => state,
  });
  const meter = defineAgent({ init: () => ({}), receive: () => ready() });
  const mesh = await testMesh({ agent: { charger, meter }, tree: TREE, log: "silent", ...options });
  const shed = (operation = {}, more = {}) => {
    const result = mesh.cascade(
      { id: "shed", payload: "shed", at: "in 10m", ...operation },
      { select: "charger", ...more },
    );
    result.catch(() => {});
    return result;
  };
  return { mesh, acts, shed };
}

const codeOf = (promise) => promise.catch(({ code }) => code);

describe("the list", () => {
  test("is in the order of T, and loses an operation when it ends", async () => {
    const { mesh, shed } = await plant();
    const arrivalMs = Math.round(mesh.wallMs) + 20 * MINUTE;
    shed({ id: "late", at: arrivalMs });
    const early = shed({ id: undefined, verb: "observe" });
    await mesh.advance(MINUTE);
    const [first, second] = mesh.operations.list();
    expect(first).toMatchObject({ verb: "observe", isStored: false });
    expect(second).toEqual({
      ...{ id: "late", kind: "cascade", verb: "sync", arrivalMs, state: "waiting", isStored: true },
      ...{ selected: 8, ready: 0, conflict: 0, skipped: 0, acted: 0 },
      ...{ select: "charger", message: "'shed'" },
    });
    await mesh.advance(10 * MINUTE);
    expect((await early).operationId).toBe(first.id);
    expect(mesh.operations.list().map(({ id }) => id)).toEqual(["late"]);
  });

  test("has a call of all, which can be cancelled", async () => {
    const lamp = defineKind({
      state: () => ({ on: false }),
      actions: { set: (ctx, on) => (ctx.state.on = on), read: (ctx) => ctx.state.on },
    });
    const mesh = await testMesh({ kinds: { lamp }, log: "silent" });
    await mesh.get("lamp", "a").set(false);
    const result = codeOf(mesh.all("lamp", { at: "in 30s" }).set(true));
    await mesh.advance(1000);
    const [{ id, call }] = mesh.operations.list();
    expect(call).toEqual({ kind: "lamp", action: "set" });
    expect(await mesh.operations.cancel(id)).toEqual({ id, acted: 0 });
    await mesh.advance(MINUTE);
    expect([await result, await mesh.get("lamp", "a").read()]).toEqual(["MESH_CANCELLED", false]);
  });
});

describe("a call with the id of an open operation", () => {
  test.each(["wave", "parallel", "priority-first"])(
    "gets its result after a restart (%s)",
    async (strategy) => {
      const { mesh, acts, shed } = await plant();
      const at = new Date(mesh.wallMs + 10 * MINUTE);
      shed({ at, payload: { kw: 0, why: "peak" } }, { strategy, select: ["charger", "meter"] });
      await mesh.advance(MINUTE);
      await mesh.crash();
      const again = { at: at.toISOString(), payload: { why: "peak", kw: 0 } };
      const results = [1, 2].map(() => shed(again, { strategy, select: ["meter", "charger"] }));
      await mesh.advance(10 * MINUTE);
      for (const result of await Promise.all(results))
        expect(result).toMatchObject({
          operationId: "shed",
          status: "SUCCESS",
          strategy,
          ready: 10,
        });
      expect(acts).toHaveLength(8);
      expect(acts.filter(({ id, redelivered }) => id !== "shed" || redelivered)).toEqual([]);
    },
  );

  test("is judged by its quorum, also after a restart", async () => {
    const { mesh, shed } = await plant();
    shed({}, { quorum: 1, quorumOf: "selected" });
    await mesh.advance(MINUTE);
    await mesh.crash();
    mesh.route.avoid("feeder-1/charger-1");
    const result = shed({ at: "in 1s" }, { quorum: 1, quorumOf: "selected" });
    await mesh.advance(10 * MINUTE);
    expect(await result).toMatchObject({ status: "PARTIAL", ready: 7, skipped: 1 });
  });

  test.each([
    ["aheadMs", { aheadMs: 100 }, {}],
    ["priority", { priority: 3 }, {}],
    ["hold", { hold: false }, {}],
    ["strategy", {}, { strategy: "parallel" }],
    ["windowMs", {}, { windowMs: MINUTE }],
    ["quorumOf", {}, { quorumOf: "selected" }],
    ["maxConflictRate", {}, { maxConflictRate: 0 }],
    ["answers", {}, { answers: true }],
  ])("is refused if its %s differs, also after a restart", async (name, operation, options) => {
    const { mesh, shed } = await plant();
    shed();
    await mesh.advance(MINUTE);
    await mesh.crash();
    await expect(shed(operation, options)).rejects.toThrow(`has another ${name}; cancel it first`);
  });

  test("may spell out the defaults, and gets its own progress", async () => {
    const { shed } = await plant();
    const first = shed();
    const onProgress = ({ ready }) => {
      if (ready === 8) throw new Error("seen");
    };
    const options = { windowMs: 500, quorum: 0.95, strategy: "wave", onProgress };
    await expect(shed({ priority: 1, hold: true }, options)).rejects.toThrow("seen");
    expect((await first).ready).toBe(8);
  });

  test("is refused if it asks for something else", async () => {
    const { mesh, acts, shed } = await plant();
    const at = mesh.wallMs + 10 * MINUTE;
    const payload = { kw: 0 };
    shed({ at, payload });
    await mesh.advance(1);
    payload.kw = 5;
    const same = { at, payload: { kw: 0 } };
    await expect(shed({ at, payload })).rejects.toThrow("has another payload; cancel it first");
    await expect(shed({ ...same, at: at + 1000 })).rejects.toThrow("has its T at");
    await expect(shed({ ...same, verb: "act" })).rejects.toThrow("has the verb sync");
    await expect(shed(same, { select: "feeder-1" })).rejects.toThrow("another selection");
    const scattered = mesh.scatterGather({ id: "shed", ...same }, { select: "charger" });
    expect(await codeOf(scattered)).toBe("MESH_OPERATION_EXISTS");
    await mesh.advance(11 * MINUTE);
    expect(acts).toHaveLength(8);
  });

  test("starts another once that has ended, with another originId", async () => {
    const { mesh, acts, shed } = await plant();
    for (const payload of ["monday", "tuesday"]) await shed({ payload, at: "in 1s" });
    expect(new Set(acts.map(({ originId }) => originId)).size).toBe(2);
    // A plan that is issued again after its T.
    const past = shed({ at: mesh.wallMs - 1000 }, { windowMs: 10 * MINUTE });
    await expect(past).rejects.toThrow("has passed, and no operation shed waits or runs");
    expect(await codeOf(past)).toBe("MESH_NOBODY_IN_TIME");
    expect(mesh.live.endedOperations()).toHaveLength(2);
    expect(acts).toHaveLength(16);
  });

  test.each(["", "two words", "a\u001b[2J", "x".repeat(129), 7])("%j is no id", async (id) => {
    const { shed } = await plant();
    await expect(shed({ id })).rejects.toThrow("id: expected a text of 1 to 128 characters");
  });
});

describe("a cancellation", () => {
  test("rejects every caller, frees the id, and outlasts a crash", async () => {
    const { mesh, acts, shed } = await plant();
    const callers = [shed(), shed()];
    await mesh.advance(MINUTE);
    expect(await mesh.operations.cancel("shed")).toEqual({ id: "shed", acted: 0 });
    expect(await Promise.all(callers.map(codeOf))).toEqual(["MESH_CANCELLED", "MESH_CANCELLED"]);
    expect(await codeOf(mesh.operations.cancel("shed"))).toBe("MESH_UNKNOWN_OPERATION");
    await mesh.crash();
    expect(mesh.operations.list()).toEqual([]);
    await mesh.advance(11 * MINUTE);
    expect(acts).toEqual([]);
  });

  test("by a signal is on disk when its caller rejects", async () => {
    const { mesh, acts, shed } = await plant();
    const controller = new AbortController();
    const callers = [shed(), shed({}, { signal: controller.signal })];
    await mesh.advance(MINUTE);
    controller.abort("the peak is over");
    await expect(callers[1]).rejects.toBe("the peak is over");
    expect(await codeOf(callers[0])).toBe("MESH_CANCELLED");
    await mesh.crash();
    await mesh.advance(11 * MINUTE);
    expect(acts).toEqual([]);
  });

  test("after T counts the acts that have begun, and no other begins", async () => {
    const { mesh, acts, shed } = await plant({
      prepareMs: (name) => (name.startsWith("feeder-2") ? 5000 : 0),
      actMs: (name) => (name.endsWith("-1") ? 5000 : 0),
    });
    shed({ at: "in 1s" }, { windowMs: MINUTE });
    await mesh.advance(2000);
    expect(await mesh.operations.cancel("shed")).toEqual({ id: "shed", acted: 4 });
    await mesh.advance(MINUTE);
    expect(acts).toHaveLength(4);
  });

  test("just before T stops agents that are READY", async () => {
    const { mesh, acts, shed } = await plant();
    shed({ at: "in 1s" });
    await mesh.advance(995);
    expect((await mesh.operations.cancel("shed")).acted).toBe(0);
    await mesh.advance(MINUTE);
    expect(acts).toEqual([]);
  });

  test("does not count agents that were READY on a worker that has died", async () => {
    const { mesh, acts, shed } = await plant();
    shed({ at: "in 1s" });
    await mesh.advance(995);
    const cancelled = mesh.operations.cancel("shed");
    await mesh.crashWorker();
    expect([(await cancelled).acted, acts]).toEqual([0, []]);
  });

  test("by id, just after one by a signal, finds that it has ended", async () => {
    const { mesh, shed } = await plant({ prepareMs: (name) => (name.endsWith("-1") ? 5000 : 0) });
    const controller = new AbortController();
    shed({ at: "in 1s" }, { windowMs: MINUTE, signal: controller.signal });
    await mesh.advance(2000);
    controller.abort();
    expect(await codeOf(mesh.operations.cancel("shed"))).toBe("MESH_UNKNOWN_OPERATION");
  });

  test("works in a frozen mesh", async () => {
    const { mesh, acts, shed } = await plant();
    shed();
    await mesh.advance(MINUTE);
    await mesh.freeze();
    await mesh.operations.cancel("shed");
    await mesh.thaw();
    await mesh.advance(11 * MINUTE);
    expect(acts).toEqual([]);
  });

  test("can be followed at once by a new plan under the same id", async () => {
    const { mesh, acts, shed } = await plant();
    shed();
    await mesh.advance(MINUTE);
    void mesh.operations.cancel("shed");
    expect((await shed({ payload: "half", at: "in 2s" })).ready).toBe(8);
    await mesh.advance(11 * MINUTE);
    expect(acts.map(({ event }) => event)).toEqual(Array(8).fill("half"));
  });
});

describe("an agent's state at its send decides", () => {
  const namesOf = (acts) => new Set(acts.map(({ name }) => name.split("/")[0]));

  test.each(["in 3s", "in 10m"])("for a route (%s)", async (at) => {
    const { mesh, acts, shed } = await plant();
    mesh.route.avoid("feeder-2");
    const result = shed({ at });
    await mesh.advance(1000);
    mesh.route.allow("feeder-2");
    mesh.route.avoid("feeder-1");
    await mesh.advance(10 * MINUTE);
    expect(await result).toMatchObject({ selected: 8, ready: 4, skippedBy: { avoided: 4 } });
    expect(namesOf(acts)).toEqual(new Set(["feeder-2"]));
  });

  test("for the route of a selected capability", async () => {
    const { mesh, acts, shed } = await plant();
    const result = shed({}, { select: "charge" });
    await mesh.advance(MINUTE);
    for (const { agentClass } of mesh.agents())
      mesh.route.avoid(agentClass, { capability: "charge" });
    await mesh.advance(10 * MINUTE);
    await expect(result).rejects.toMatchObject({ code: "MESH_NOBODY", skippedBy: { avoided: 8 } });
    expect(acts).toEqual([]);
  });

  test.each(["in 3s", "in 10m"])("for a quarantine (%s)", async (at) => {
    const { mesh, shed } = await plant();
    const name = "feeder-1/charger-1";
    while (mesh.status().agents.quarantined === 0) {
      mesh.tell(name, "crash");
      await mesh.advance(1000);
    }
    const result = shed({ at });
    await mesh.advance(1000);
    await mesh.restart(name);
    await mesh.advance(10 * MINUTE);
    expect(await result).toMatchObject({ ready: 8, skipped: 0 });
  });

  test("and a restart keeps the routes", async () => {
    const { mesh, acts, shed } = await plant();
    mesh.route.avoid("feeder-1/charger-1");
    shed();
    await mesh.advance(MINUTE);
    mesh.route.avoid("feeder-2", { reason: "a crew is at work" });
    for (const _ of [1, 2]) {
      await mesh.advance(MINUTE);
      await mesh.crash();
    }
    expect(mesh.route.list()).toHaveLength(2);
    await mesh.advance(10 * MINUTE);
    expect(acts.map(({ name }) => name).sort()).toEqual(
      [2, 3, 4].map((n) => `feeder-1/charger-${n}`),
    );
  });

  test("and a stop keeps a route of its last moment", async () => {
    const { mesh, shed } = await plant();
    shed();
    await mesh.advance(0);
    mesh.route.avoid("feeder-2");
    await mesh.redeploy();
    expect(mesh.route.list()).toMatchObject([{ target: "feeder-2" }]);
  });

  test("and a restart does not bring back the routes of an earlier operation", async () => {
    const { mesh, shed } = await plant();
    mesh.route.avoid("feeder-2");
    await shed({ at: "in 1s" });
    mesh.route.allow("feeder-2");
    shed();
    await mesh.advance(MINUTE);
    await mesh.crash();
    expect(mesh.route.list()).toEqual([]);
  });
});

test.each([
  [MINUTE, 0],
  [60 * MINUTE, 8],
])(
  "a step forward of the clock just after T delays no act, and counts against a window of %i ms",
  async (windowMs, count) => {
    const { mesh, acts, shed } = await plant({ prepareMs: () => 100, workers: 1 });
    const at = Math.ceil(mesh.wallMs) + 10 * MINUTE;
    shed({ at }, { windowMs });
    await mesh.advance(at - mesh.wallMs);
    expect(acts).toEqual([]);
    // The next worker sets the timer for T again, and the step comes before that has fired.
    await mesh.crashWorker();
    mesh.stepWallClock(3 * MINUTE);
    await mesh.advance(150);
    expect(acts).toHaveLength(count);
    await mesh.advance(MINUTE);
    expect(acts).toHaveLength(count);
  },
);

describe("operations whose T has passed at a restart", () => {
  const WINDOW = { windowMs: 60 * MINUTE };

  test("act in the order of their T at each agent, and a slow agent delays no other", async () => {
    const { mesh, acts, shed } = await plant({
      prepareMs: (name, event) => (event === "shed" && name.endsWith("-1") ? 20_000 : 0),
    });
    shed({ id: "release", payload: "release", at: "in 20m", priority: 3 }, WINDOW);
    shed({ priority: 0 }, WINDOW);
    await mesh.advance(MINUTE);
    // The clock passes both times, and the process ends before it notices.
    mesh.stepWallClock(30 * MINUTE);
    await mesh.crash();
    await mesh.advance(1000);
    expect(acts).toHaveLength(12);
    // They have no T any more, but keep their order.
    await mesh.crash();
    await mesh.advance(MINUTE);
    for (const ref of mesh.select("charger"))
      expect((await mesh.ask(ref, "read")).value).toEqual(["shed", "release"]);
    expect(acts.every(({ redelivered }) => redelivered)).toBe(true);
  });

  test("delay an agent that is READY for a later T, which then acts once", async () => {
    const { mesh, shed } = await plant({
      prepareMs: (name, event) => (event === "shed" && name.endsWith("-1") ? 30 : 0),
      actMs: () => 200,
    });
    const { wallMs } = mesh;
    shed({ id: "release", payload: "release", at: wallMs + 1000, aheadMs: 100 }, WINDOW);
    await mesh.advance(901);
    const name = "feeder-1/charger-1";
    shed({ at: wallMs + 950 }, { ...WINDOW, select: name });
    await mesh.advance(0);
    await mesh.crash({ downMs: 96 });
    await mesh.advance(MINUTE);
    expect((await mesh.ask(name, "read")).value).toEqual(["shed", "release"]);
  });

  test.each(["wave", "priority-first"])(
    "do not include a call after its T (%s)",
    async (strategy) => {
      const { mesh, acts, shed } = await plant();
      shed({ at: mesh.wallMs - 1000 }, { ...WINDOW, strategy });
      await mesh.redeploy();
      await mesh.advance(MINUTE);
      expect(acts).toEqual([]);
    },
  );

  test("leave out the agents that they had skipped", async () => {
    const { mesh, acts, shed } = await plant({
      prepareMs: (name) => (name === "feeder-2/charger-1" ? 20_000 : 0),
    });
    mesh.route.avoid("feeder-1");
    shed({ at: "in 1s" }, WINDOW);
    await mesh.advance(5000);
    mesh.route.allow("feeder-1");
    await mesh.advance(5000);
    await mesh.crash();
    const result = shed({}, WINDOW);
    await mesh.advance(MINUTE);
    expect(await result).toMatchObject({ selected: 8, ready: 4, skipped: 4 });
    expect(acts).toHaveLength(4);
  });
});

describe("a priority-first cascade", () => {
  // The feeder acts first.
  const agents = (name) => ({ charger: { count: 2, class: name } });
  const tree = {
    feeder: { agents: agents("CLASS_C_PERSISTENT") },
    depot: { agents: agents("CLASS_A_EDGE") },
  };
  const BY_CLASS = { strategy: "priority-first", windowMs: 60 * MINUTE };
  const slowDepot = (name, event) => (name.startsWith("depot") && event === "shed" ? 5000 : 0);

  test("runs no class after its window, and then blocks no change of the tree", async () => {
    const { mesh, acts, shed } = await plant({ tree });
    shed({}, { strategy: "priority-first" });
    await mesh.advance(MINUTE);
    await mesh.crash({ downMs: 60 * MINUTE });
    await mesh.advance(MINUTE);
    expect(acts).toEqual([]);
    expect(mesh.operations.list()).toEqual([]);
    await mesh.redeploy({ tree: { depot: tree.depot }, treeChanges: { removed: ["feeder"] } });
  });

  test.each([1, 2])("ends before a later overdue operation (%i crashes)", async (crashes) => {
    const { mesh, shed } = await plant({ tree, prepareMs: slowDepot });
    shed({}, BY_CLASS);
    shed({ id: "release", payload: "release", at: "in 11m" }, { windowMs: 60 * MINUTE });
    await mesh.advance(MINUTE);
    for (let i = 0; i < crashes; i++) {
      await mesh.crash({ downMs: 15 * MINUTE });
      await mesh.advance(1000);
    }
    await mesh.advance(MINUTE);
    for (const ref of mesh.select("charger"))
      expect((await mesh.ask(ref, "read")).value).toEqual(["shed", "release"]);
  });

  test.each(["result", "cancel"])("counts the classes before a restart (%s)", async (how) => {
    const { mesh, shed } = await plant({ tree, prepareMs: slowDepot });
    shed({}, BY_CLASS);
    await mesh.advance(10 * MINUTE + 1000);
    await mesh.crash();
    if (how === "cancel") expect((await mesh.operations.cancel("shed")).acted).toBe(2);
    else expect(await shed({}, BY_CLASS)).toMatchObject({ selected: 4, ready: 4, coverage: 1 });
  });

  test("keeps a route that changes between two classes", async () => {
    const { mesh, acts, shed } = await plant({ tree });
    shed({ at: "in 3s" }, BY_CLASS);
    await mesh.advance(1000);
    await mesh.mode.set("DEGRADED_MODERATE");
    await mesh.advance(5000);
    mesh.route.avoid("depot");
    await mesh.redeploy();
    await mesh.advance(MINUTE);
    expect(acts.map(({ name }) => name.split("/")[0])).toEqual(["feeder", "feeder"]);
  });

  test("skips a class whose agents are all avoided", async () => {
    const { mesh, shed } = await plant({ tree });
    mesh.route.avoid("depot");
    expect(await shed({ at: undefined }, BY_CLASS)).toMatchObject({ ready: 2, skipped: 2 });
  });
});

test("a message that waits out a freeze does not delay the next T", async () => {
  const { mesh, shed } = await plant({ prepareMs: (_, event) => (event === "slow" ? 2000 : 0) });
  for (const ref of mesh.select("charger")) mesh.tell(ref, "slow");
  shed({ at: "in 1s" }, { windowMs: 5000 });
  await mesh.advance(1500);
  await mesh.freeze("feeder-1");
  await mesh.advance(60 * MINUTE);
  await mesh.thaw();
  await mesh.advance(1000);
  const { availableMs } = await mesh.forecast({ payload: "shed" }, { select: "charger" });
  expect(availableMs).toBeLessThan(MINUTE);
});

describe("a route", () => {
  test("lasts through crashes and a change of the tree, until it is allowed", async () => {
    const { mesh } = await plant();
    mesh.route.avoid("feeder-2", { reason: "a crew is at work" });
    const routes = mesh.route.list();
    await mesh.advance(MINUTE);
    await mesh.crash();
    await mesh.redeploy({ tree: { feeder: { ...TREE.feeder, clusters: 3 } } });
    await mesh.advance(MINUTE);
    await mesh.crash();
    expect(mesh.route.list()).toEqual(routes);
    mesh.route.allow("feeder-2");
    await mesh.redeploy();
    expect(mesh.route.list()).toEqual([]);
  });

  test("lasts also if there are more than one message could hold", async () => {
    const tree = { feeder: { clusters: 4, agents: { meter: 1, charger: 100 } } };
    const { mesh } = await plant({ tree, maxPayloadBytes: 4096 });
    for (let n = 0; n < 400; n++)
      mesh.route.avoid(`feeder-${1 + (n % 4)}/charger-${1 + (n >> 2)}`, { reason: "a crew" });
    await mesh.redeploy();
    expect(mesh.route.list()).toHaveLength(400);
  });
});

describe("the default quorum", () => {
  test("counts agents that are down or behind a breaker, but not those that are set aside", async () => {
    const { mesh, shed } = await plant();
    const statusOf = async (options) => (await shed({ at: "in 1s" }, options)).status;
    mesh.route.avoid("feeder-2");
    expect(await statusOf({})).toBe("SUCCESS");
    mesh.route.allow("feeder-2");
    await mesh.circuits.trip("feeder-2");
    expect(await statusOf({})).toBe("PARTIAL");
    await mesh.circuits.reset("feeder-2");
    while (mesh.status().agents.quarantined === 0) {
      mesh.tell("feeder-1/charger-1", "crash");
      await mesh.advance(1000);
    }
    const forecast = await mesh.forecast({ payload: "shed" }, { select: "charger" });
    expect(forecast.quorumProbability).toBe(0);
    const result = await shed({ at: "in 1s" });
    expect(result).toMatchObject({ status: "PARTIAL", ready: 7, quorumMs: undefined });
    expect(await statusOf({ quorumOf: "addressed" })).toBe("SUCCESS");
  });
});

describe("select", () => {
  test.each([
    ["feeder-2/charger", 4],
    ["feeder/meter", 2],
    [["feeder-1", "feeder-2/charger", "feeder-1/meter"], 9],
    [["meter", "charge"], 10],
  ])("%j selects %i agents", async (select, count) => {
    const { mesh, shed } = await plant();
    expect(mesh.select(select)).toHaveLength(count);
    expect((await mesh.forecast({ payload: 1 }, { select })).selected).toBe(count);
    expect((await mesh.broadcast("hello", { select })).ready).toBe(count);
    expect((await shed({ at: "in 1s" }, { select })).ready).toBe(count);
  });

  test.each([[[]], [["feeder-1", 2]], [["feeder-1", "feeder-3"]], ["feeder-1/pump"]])(
    "%j is refused, and no agent acts",
    async (select) => {
      const { acts, shed } = await plant();
      expect(await codeOf(shed({ at: "in 1s" }, { select }))).toBe("MESH_INVALID_OPTION");
      expect(acts).toEqual([]);
    },
  );
});

test.each([
  ["at the call, takes part", 0, 9, { ready: 2, skipped: 0 }],
  ["a minute before T, takes part", 8, 9.5, { ready: 2, skipped: 0 }],
  ["at its send, is skipped", 8, 20, { ready: 1, skipped: 1, skippedBy: { offline: 1 } }],
])("a remote agent that is offline %s", async (_, fromMinute, toMinute, expected) => {
  let acts = 0;
  const pump = defineAgent({
    init: () => ({}),
    receive(_, { presence }, ctx) {
      if (presence !== undefined) ctx.remote.setPresence(presence);
      return ready();
    },
    act: () => void acts++,
  });
  const tree = { line: { agents: { pump: 2 } } };
  const mesh = await testMesh({ agent: { pump }, tree, log: "silent" });
  if (fromMinute === 0) await mesh.ask("line/pump-1", { presence: "absent" });
  const result = mesh.cascade({ payload: {}, at: "in 10m" });
  await mesh.advance(fromMinute * MINUTE);
  await mesh.ask("line/pump-1", { presence: "absent" });
  await mesh.advance((toMinute - fromMinute) * MINUTE);
  await mesh.ask("line/pump-1", { presence: "present" });
  expect(await result).toMatchObject(expected);
  expect(acts).toBe(expected.ready);
});

test.each([0, 500])(
  "a freeze that ends long before T moves no act (aheadMs: %d)",
  async (aheadMs) => {
    const { mesh, shed } = await plant();
    const result = shed({ aheadMs });
    await mesh.advance(MINUTE);
    await mesh.freeze();
    await mesh.advance(5 * MINUTE);
    await mesh.thaw();
    expect(await result).toMatchObject({ status: "SUCCESS", ready: 8 });
  },
);

test("a wave does not expect to reach an avoided cluster", async () => {
  const { mesh, shed } = await plant();
  mesh.route.avoid("feeder-1");
  expect((await shed()).clusters).toMatchObject({ expected: 1, reached: 1 });
});

describe("a device that has been told T", () => {
  async function lamp() {
    const note = defineKind({ state: () => ({}), actions: { read: () => 1 } });
    const remoteKinds = { lamp: { impedanceClass: "CLASS_A_EDGE" } };
    const mesh = await testMesh({ kinds: { note }, remoteKinds, log: "silent" });
    const flashes = [];
    const actions = { flash: () => void flashes.push(mesh.nowMs) };
    const link = await mesh.join({ kind: "lamp", key: "a", latencyMs: 1, actions });
    // A device that has been measured gets its turn shortly before T.
    for (let i = 0; i < 8; i++) await mesh.all("lamp", { at: "in 5s" }).flash();
    flashes.length = 0;
    const result = mesh.all("lamp", { at: "in 10s", windowMs: 5_000 }).flash();
    await mesh.advance(1_000);
    return { mesh, link, flashes, result };
  }

  test("is READY if it is frozen over T, and thawed within the window", async () => {
    const { mesh, flashes, result } = await lamp();
    await mesh.freeze("lamp:a");
    await mesh.advance(10_000);
    await mesh.thaw("lamp:a");
    expect(await result).toMatchObject({ ready: 1, skipped: 0 });
    expect(flashes).toHaveLength(1);
  });

  test("does not count as skipped if it is avoided while offline, because it acts", async () => {
    const { mesh, link, flashes, result } = await lamp();
    link.cut();
    mesh.route.avoid("CLASS_A_EDGE");
    expect(await result).toMatchObject({ transit: 1, skipped: 0 });
    expect(flashes).toHaveLength(1);
  });
});

test("a test mesh's time passes while the test awaits `resume`, also a second one", async () => {
  let prepareMs = MINUTE;
  const { acts, shed } = await plant({
    prepareMs: (name) => (name.endsWith("charger-1") ? prepareMs : 0),
  });
  const first = await shed({ at: "in 1s" });
  const second = await first.resume();
  expect([first.ready, second.ready]).toEqual([6, 0]);
  prepareMs = 5;
  expect((await second.resume()).ready).toBe(2);
  expect(acts).toHaveLength(8);
});
