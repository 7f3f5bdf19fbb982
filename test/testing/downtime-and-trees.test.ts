// A test mesh can be down for a time, and can change its tree.
import { describe, expect, test } from "vitest";
import { defineAgent, defineKind, ready } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const MINUTE = 60_000;

const meter = defineAgent({
  durable: true,
  init: () => [],
  receive(state, message) {
    if (typeof message === "number") state.push(message);
    return ready(state);
  },
  act: (state, message) => void state.push(message),
  snapshot: (state) => state,
  restore: (state) => state,
});

const treeOf = (agents, clusters = 2) => ({ line: { clusters, agents } });

async function plant(options = {}) {
  const mesh = await testMesh({
    agent: { meter },
    tree: treeOf({ meter: 2 }),
    log: "silent",
    ...options,
  });
  const read = async (name = "line-2/meter-2") => (await mesh.ask(name, "read")).value;
  const plan = (at, windowMs = 500) =>
    mesh.cascade({ id: "shed", payload: "shed", at }, { windowMs }).catch(({ code }) => code);
  await mesh.ask("line-2/meter-2", 7);
  return { mesh, read, plan };
}

describe("crash with downMs", () => {
  test.each([
    [5 * MINUTE, [7, "shed"]],
    [MINUTE, [7]],
  ])("lets a T pass, and a window of %i ms decides", async (windowMs, state) => {
    const { mesh, read, plan } = await plant();
    plan("in 1m", windowMs);
    await mesh.advance(1000);
    const { wallMs, nowMs } = mesh;
    await mesh.crash({ downMs: 3 * MINUTE });
    expect([mesh.wallMs - wallMs, mesh.nowMs - nowMs]).toEqual([3 * MINUTE, 3 * MINUTE]);
    await mesh.settle();
    expect(await read()).toEqual(state);
  });

  test.each([{ downMs: -1 }, { downMs: "1h" }, { down: 5 }, 5])("refuses %j", async (options) => {
    const { mesh, read } = await plant();
    await expect(mesh.crash(options)).rejects.toMatchObject({ code: "MESH_INVALID_OPTION" });
    expect(await read()).toEqual([7]);
  });
});

test("crashWorker leaves no agent offline, also if the main thread is stalled", async () => {
  for (let seed = 1; seed <= 10; seed++) {
    const { mesh, read } = await plant({ seed, faults: "crashes" });
    for (let i = 0; i < 10; i++) {
      mesh.tell("line-1/meter-1", i);
      await mesh.advance(0);
      await mesh.crashWorker();
    }
    await mesh.endFaults();
    expect([mesh.status().agents.offline, await read()]).toEqual([0, [7]]);
  }
});

describe("settle", () => {
  test.each([
    ["in 30s", undefined, [7, "shed"]],
    ["in 1h", undefined, [7]],
    ["in 1h", 120 * MINUTE, [7, "shed"]],
  ])("with a T %s and the timeout %s", async (at, timeoutMs, state) => {
    const { mesh, read, plan } = await plant();
    const { nowMs } = mesh;
    plan(at);
    await mesh.settle(timeoutMs);
    expect(mesh.nowMs > nowMs).toBe(state.length === 2);
    expect(await read()).toEqual(state);
  });
});

describe("redeploy with a tree", () => {
  test("a waiting operation and an agent that catches up follow their keys", async () => {
    const mesh = await testMesh({
      agent: { meter },
      tree: treeOf({ meter: ["a", "b", "c", "d"] }, 1),
      log: "silent",
    });
    const select = ["line/meter-b", "line/meter-d"];
    mesh.cascade({ payload: "late", at: "in 1h" }, { select }).catch(() => {});
    mesh.route.avoid("line/meter-c");
    await mesh.cascade({ payload: "early", at: "in 1s" }, { catchUp: true, windowMs: 10 * MINUTE });
    const keys = ["d", "new", "a", "c"];
    await mesh.redeploy({
      tree: treeOf({ meter: keys }, 1),
      treeChanges: { removed: ["line/meter-b"] },
    });
    mesh.route.allow("line/meter-c");
    await mesh.advance(61 * MINUTE);
    const states = await Promise.all(keys.map((key) => mesh.ask(`line/meter-${key}`, "read")));
    expect(states.map(({ value }) => value)).toEqual([["early", "late"], [], ["early"], ["early"]]);
  });

  test("keeps states and refs through growth, a rename and a crash", async () => {
    const { mesh, read } = await plant();
    const [ref] = mesh.select("line-2/meter-2");
    await mesh.redeploy({ tree: treeOf({ meter: 3 }, 3) });
    expect(mesh.refs).toEqual(mesh.select("meter"));
    for (const agent of [...mesh.refs, "line-3/meter-3"]) await mesh.crashWorker(agent);
    expect([await read(), await read("line-3/meter-3")]).toEqual([[7], []]);
    await mesh.redeploy({
      agent: { gauge: meter },
      tree: treeOf({ gauge: 3 }, 3),
      treeChanges: { renamed: { meter: "gauge" } },
    });
    await mesh.crash();
    await mesh.redeploy({ tree: treeOf({ gauge: 3 }, 3) });
    expect([await read("line-2/gauge-2"), await read(ref)]).toEqual([[7], [7]]);
  });

  test("keeps named agents", async () => {
    const lamp = defineKind({ state: () => ({ n: 0 }), actions: { add: (ctx) => ++ctx.state.n } });
    const { mesh, read } = await plant({ kinds: { lamp } });
    await mesh.get("lamp", "porch").add();
    await mesh.redeploy({ tree: treeOf({ meter: 3 }, 3) });
    expect([await read(), await mesh.get("lamp", "porch").add()]).toEqual([[7], 2]);
  });

  test("deletes a state only if it is listed", async () => {
    const { mesh, read } = await plant();
    const tree = treeOf({ meter: 2 }, 1);
    await expect(mesh.redeploy({ tree })).rejects.toThrow("treeChanges: { removed:");
    await mesh.redeploy();
    expect(await read()).toEqual([7]);
    await mesh.redeploy({ tree, treeChanges: { removed: ["line-2"] } });
    await mesh.redeploy({ tree: treeOf({ meter: 2 }) });
    expect(await read()).toEqual([]);
  });

  test("lets an operation that has begun, and has no acts, wait again", async () => {
    const { mesh } = await plant();
    const tree = treeOf({ meter: 3 });
    // One that may ask people begins at its call.
    const options = { strategy: "priority-first", peopleTimeoutMs: MINUTE };
    mesh.cascade({ id: "shed", payload: "shed", at: "in 1h" }, options).catch(() => {});
    await mesh.advance(1000);
    await mesh.redeploy({ tree });
    expect(mesh.operations.list()).toMatchObject([{ id: "shed", state: "waiting" }]);
    expect(mesh.select("meter")).toHaveLength(6);
  });

  test.each([{ tree: {} }, { treeChanges: { removed: "line-2" } }])(
    "refuses %j before it stops",
    async (next) => {
      const { mesh, read } = await plant();
      await expect(mesh.redeploy(next)).rejects.toMatchObject({ code: "MESH_INVALID_OPTION" });
      expect(await read()).toEqual([7]);
    },
  );

  test("is refused for a mesh without a tree", async () => {
    const mesh = await testMesh({ agent: meter });
    await expect(mesh.redeploy({ tree: treeOf({ meter: 2 }) })).rejects.toThrow("without a tree");
  });
});
