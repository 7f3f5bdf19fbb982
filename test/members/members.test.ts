// Agents join and leave a running tree.
import { describe, expect, test } from "vitest";
import { defineAgent, defineKind, ready } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const stored = { snapshot: (state) => state, restore: (state) => state };

const sensor = defineAgent({
  async init(ctx) {
    if (ctx.args?.initMs) await ctx.timers.sleep(ctx.args.initMs);
    if (ctx.args?.asks) await ctx.ask(ctx.args.asks, "read");
    if (ctx.args?.tells) await ctx.tell(ctx.args.tells, "hello", { durable: true });
    if (ctx.args?.isBroken) throw new RangeError("no such probe");
    return { seen: [] };
  },
  async receive(state, message, ctx) {
    if (message === "read") return ready(state.seen);
    if (message === "args") return ready(ctx.args);
    if (message === "crash") throw new Error("crash");
    if (message?.workMs) await ctx.timers.sleep(message.workMs);
    if (message?.tell) ctx.tell(message.tell, message.message, message.options);
    else state.seen.push(message);
  },
  act: (_, message, ctx) => void ctx.tell(message.to, "at T"),
  stopped: (state, ctx) => ctx.emit("stopped", { seen: state.seen.length, args: ctx.args }),
  ...stored,
});

const hub = defineAgent({
  init: () => ({ seen: [] }),
  async receive(state, message, ctx) {
    if (message === "read") return ready(state.seen);
    if (message === "args") return ready(ctx.args);
    if (message === "sensors") return ready(ctx.findAll(sensor));
    if (message?.workMs) return void (await ctx.timers.sleep(message.workMs));
    if (message?.watch) return void ctx.watch(message.watch);
    if (message?.tell) return void ctx.tell(message.tell, message.message, message.options);
    if (message === "reply") ctx.tell(ctx.envelope.sender, "reply");
    state.seen.push(message);
  },
  act: (_, message, ctx) => void ctx.tell(message.to, "at T"),
  signal: (state, signal) => void state.seen.push(signal),
  ...stored,
});

const SITES = { site: { max: 2, agents: { hub: 1, sensor: { max: 2 } } } };
const ONE_PLACE = { site: { agents: { sensor: { max: 1 } } }, office: { agents: { hub: 1 } } };

async function start(tree = SITES, options = {}) {
  const mesh = await testMesh({
    agent: { hub, sensor },
    tree,
    workers: 2,
    log: "silent",
    ...options,
  });
  const events = [];
  mesh.on("emit", ({ agent, value }) => void events.push([agent, value]));
  const ask = async (name, message = "read") => (await mesh.ask(name, message)).value;
  const names = (selection = "all") =>
    mesh
      .select(selection)
      .map((ref) => mesh.address(ref))
      .sort();
  const letters = () =>
    mesh.deadLetters
      .list()
      .map(({ target, message }) => [target, message])
      .reverse();
  return { mesh, ask, names, letters, events };
}

describe("add", () => {
  test("gives a member its own arguments, and a declared agent those of its site", async () => {
    const { mesh, ask } = await start();
    const args = { limits: new Map([["high", 8]]) };
    await mesh.add("site", "oslo", { town: "Oslo" });
    const adding = mesh.add("site-oslo/sensor", "A", args);
    args.limits.clear();
    expect(await adding).toEqual({ name: "site-oslo/sensor-A", added: true });
    await mesh.add("site-oslo/sensor", "B");
    for (const restart of [() => {}, () => mesh.crashWorker("sensor-A"), () => mesh.crash()]) {
      await restart();
      expect(await ask("sensor-A", "args")).toEqual({ limits: new Map([["high", 8]]) });
      expect(await ask("site-oslo/sensor-B", "args")).toBeUndefined();
      expect(await ask("site-oslo/hub", "args")).toEqual({ town: "Oslo" });
    }
  });

  test("limits the arguments of each member, and not of a cluster", async () => {
    const { mesh, ask } = await start({ site: { agents: { sensor: { max: 20 } } } });
    const args = "x".repeat(16_000);
    for (let i = 0; i < 19; i++) await mesh.add("site/sensor", `S${i}`, args);
    await expect(mesh.add("site/sensor", "large", args + args)).rejects.toThrow(
      "args: expected at most 16384 bytes, got 32003",
    );
    await mesh.crash();
    expect(await ask("sensor-S18", "args")).toBe(args);
    expect(mesh.select("sensor")).toHaveLength(19);
  });

  test.each([
    [
      ["depot", "a"],
      "part: expected a group with max, or a cluster's role with max: site, site-KEY/sensor",
    ],
    [["sensor", "a"], "part: expected a group with max"],
    [["site-oslo/hub", "a"], "part: expected a group with max"],
    [["site-bern/sensor", "a"], "add site-bern to the group site first"],
    [["site-oslo/sensor", 7], "key: expected a key as text"],
    [["site-oslo/sensor", ""], "key: expected a key of at most 64 characters"],
    [["site-oslo/sensor", "a:b"], "key: expected a key of at most 64 characters"],
    [[undefined, "a"], "part: expected"],
    [["site-oslo/sensor", "a", { call() {} }], "args.call"],
  ])("refuses %j", async (call, text) => {
    const { mesh, names } = await start();
    await mesh.add("site", "oslo");
    await expect(mesh.add(...call)).rejects.toThrow(text);
    expect(names()).toEqual(["site-oslo/hub"]);
  });

  test("refuses a key that would read as something else", async () => {
    const mesh = await testMesh({
      agent: { sensor, "sensor-big": sensor },
      tree: {
        sensor: { max: 2, agents: { sensor: { max: 2 } } },
        hall: { agents: { "sensor-big": 1 } },
      },
    });
    await mesh.add("sensor", "a");
    await expect(mesh.add("sensor-a/sensor", "big-1")).rejects.toThrow("reads as sensor-big");
    await expect(mesh.add("sensor-a/sensor", "a")).rejects.toMatchObject({
      code: "MESH_KEY_TAKEN",
    });
  });

  test("needs a tree with max", async () => {
    const { mesh } = await start({ office: { agents: { hub: 1 } } });
    await expect(mesh.add("office/hub", "a")).rejects.toThrow(
      "members need a group or a role with max",
    );
  });

  test.each([
    ["throws", { isBroken: true }, "no such probe"],
    ["throws after a wait", { isBroken: true, initMs: 3000 }, "no such probe"],
    ["takes over a minute", { initMs: 600_000 }, "has not ended after 60000 ms"],
  ])("leaves nothing behind if init %s", async (_, args, text) => {
    const tree = { site: { strategy: "one-for-all", agents: { hub: 1, sensor: { max: 1 } } } };
    const { mesh, ask, names, events } = await start(tree);
    const error = await mesh.add("site/sensor", "A", args).catch((thrown) => thrown);
    expect(error).toMatchObject({
      code: "MESH_START_FAILED",
      message: expect.stringContaining(text),
    });
    expect(error.cause instanceof RangeError).toBe(args.isBroken === true);
    expect([names(), events, mesh.status().restarts.agents]).toEqual([["site/hub"], [], 0]);
    await mesh.crash();
    expect(names()).toEqual(["site/hub"]);
    expect(await mesh.add("site/sensor", "A")).toMatchObject({ added: true });
    expect(await ask("sensor-A", "args")).toBeUndefined();
  });

  test("leaves no site behind if one of its agents fails to start", async () => {
    const { mesh, names } = await start({ site: { max: 1, agents: { hub: 1, sensor: 2 } } });
    await expect(mesh.add("site", "oslo", { isBroken: true })).rejects.toThrow("no such probe");
    await mesh.crash();
    expect(names()).toEqual([]);
    await mesh.add("site", "rome");
    expect(names()).toEqual(["site-rome/hub", "site-rome/sensor-1", "site-rome/sensor-2"]);
  });

  test("leaves nothing behind if a worker's memory is full", async () => {
    const tree = { site: { agents: { sensor: { max: 1000 } } } };
    const { mesh, ask } = await start(tree, { custodyBytes: 4 * 1024 ** 2 });
    const args = "x".repeat(16_000);
    const adds = Array.from({ length: 400 }, (_, i) => mesh.add("site/sensor", `S${i}`, args));
    const refused = (await Promise.allSettled(adds)).flatMap(({ reason }) => reason?.code ?? []);
    expect(new Set(refused)).toEqual(new Set(["MESH_CUSTODY_FULL"]));
    expect(mesh.select("sensor")).toHaveLength(400 - refused.length);
    await mesh.remove("sensor-S0");
    await mesh.add("site/sensor", "S399", args);
    expect(await ask("sensor-S399", "args")).toBe(args);
  });

  test("spreads sites over the workers", async () => {
    const { mesh } = await start({ site: { max: 100, agents: { hub: 1 } } });
    for (const key of ["a", "b", "c"]) await mesh.add("site", key);
    await mesh.crash();
    await mesh.add("site", "d");
    expect(mesh.status().workers.map(({ agents }) => agents.total ?? agents)).toEqual([2, 2]);
  });

  test("gives a site its group's policy", async () => {
    const { mesh, names } = await start({ site: { ...SITES.site, strategy: "one-for-all" } });
    await mesh.add("site", "oslo");
    await mesh.add("site-oslo/sensor", "A");
    await mesh.ask("sensor-A", "crash").catch(() => {});
    await mesh.advance(1000);
    expect(mesh.status().restarts.agents).toBe(2);
    expect(names()).toEqual(["site-oslo/hub", "site-oslo/sensor-A"]);
  });

  test.each([{ initMs: 20 }, { asks: "office/hub" }, { tells: "office/hub" }])(
    "an init that waits for the mesh (%j) also ends at a later start",
    async (args) => {
      const { mesh, ask } = await start(ONE_PLACE);
      await mesh.add("site/sensor", "A", args);
      await mesh.crashWorker("sensor-A");
      await mesh.crash();
      expect(await ask("sensor-A", "args")).toEqual(args);
    },
  );

  test("a slow init delays no other member", async () => {
    const { mesh } = await start();
    await Promise.all([mesh.add("site", "oslo"), mesh.add("site", "rome")]);
    const startMs = mesh.nowMs;
    const slow = mesh.add("site-oslo/sensor", "A", { initMs: 30_000 });
    await mesh.add("site-oslo/sensor", "B");
    await mesh.remove("site-rome");
    expect(mesh.nowMs - startMs).toBeLessThan(30_000);
    expect(await slow).toMatchObject({ added: true });
  });
});

describe("calls that are not awaited", () => {
  test("take effect in order", async () => {
    const { mesh, names } = await start();
    const results = await Promise.all([
      mesh.add("site", "oslo"),
      mesh.add("site-oslo/sensor", "A"),
      mesh.remove("sensor-A"),
      mesh.remove("sensor-A"),
      mesh.add("site-oslo/sensor", "A"),
      mesh.add("site", "rome"),
      mesh.add("site-rome/sensor", "B"),
      mesh.remove("site-rome"),
    ]);
    expect(results.map((each) => each.added ?? each)).toEqual([
      true,
      true,
      true,
      false,
      true,
      true,
      true,
      true,
    ]);
    await mesh.crash();
    expect(names()).toEqual(["site-oslo/hub", "site-oslo/sensor-A"]);
  });

  test("stay in order behind thousands, whose slow starts overlap", async () => {
    const { mesh, names } = await start({
      site: { clusters: 3, agents: { sensor: { max: 1000 } } },
    });
    const startMs = mesh.nowMs;
    const slow = Array.from({ length: 2000 }, (_, i) =>
      mesh.add(`site-${1 + (i % 2)}/sensor`, `S${i}`, { initMs: 30_000 }),
    );
    const last = [
      mesh.add("site-3/sensor", "A"),
      mesh.remove("sensor-A"),
      mesh.add("site-3/sensor", "A"),
    ];
    expect(await Promise.all(last)).toMatchObject([{ added: true }, true, { added: true }]);
    expect(mesh.nowMs - startMs).toBeLessThan(30_000);
    await Promise.all(slow);
    expect(names()).toHaveLength(2001);
  });

  test("wait for the place that a removal frees", async () => {
    const { mesh, names } = await start(ONE_PLACE);
    await mesh.add("site/sensor", "A");
    await Promise.all([mesh.remove("sensor-A"), mesh.add("site/sensor", "B")]);
    expect(names("sensor")).toEqual(["site/sensor-B"]);
  });

  test("end before a stop does", async () => {
    const { mesh, names } = await start(ONE_PLACE);
    const adding = mesh.add("site/sensor", "A", { initMs: 500 });
    await mesh.redeploy();
    expect([await adding, names("sensor")]).toEqual([
      { name: "site/sensor-A", added: true },
      ["site/sensor-A"],
    ]);
    await mesh.stop();
    await expect(mesh.remove("sensor-A")).rejects.toMatchObject({ code: "MESH_STOPPED" });
  });
});

describe("remove", () => {
  test("gives earlier messages of any priority 5 s, and makes the rest dead letters", async () => {
    const { mesh, letters, events } = await start(ONE_PLACE);
    await mesh.add("site/sensor", "A", { town: "Oslo" });
    mesh.tell("sensor-A", { workMs: 1000 });
    mesh.tell("sensor-A", { workMs: 1000 }, { priority: 0 });
    expect(await mesh.remove("sensor-A")).toBe(true);
    await mesh.add("site/sensor", "B");
    for (const nth of [1, 2, 3, 4]) mesh.tell("sensor-B", { workMs: 2000, nth });
    await mesh.remove("site/sensor-B");
    await mesh.settle();
    expect(events).toEqual([
      ["site/sensor-A", { seen: 2, args: { town: "Oslo" } }],
      ["site/sensor-B", { seen: 2, args: undefined }],
    ]);
    expect(letters().map(([target, { nth }]) => [target, nth])).toEqual([
      ["site/sensor-B", 3],
      ["site/sensor-B", 4],
    ]);
  });

  test("takes a site's members along", async () => {
    const { mesh, ask, names } = await start();
    await mesh.add("site", "oslo");
    await mesh.add("site-oslo/sensor", "A");
    await mesh.ask("sensor-A", 1);
    await mesh.ask("site-oslo/hub", 2);
    await mesh.remove("site-oslo");
    expect(() => mesh.tell("sensor-A", 1)).toThrow('no actor "sensor-A"');
    await mesh.crash();
    await Promise.all([mesh.add("site", "rome"), mesh.add("site", "oslo")]);
    await mesh.add("site-rome/sensor", "A");
    expect(names()).toEqual(["site-oslo/hub", "site-rome/hub", "site-rome/sensor-A"]);
    for (const name of names()) expect(await ask(name)).toEqual([]);
    expect(await ask("site-oslo/hub", "sensors")).toEqual([]);
  });

  test.each(["site-oslo/hub", "hub", "sensor", "site", "snesor-A", "sector-1", "depot/sensor-A"])(
    "refuses %s",
    async (name) => {
      const { mesh } = await start();
      await mesh.add("site", "oslo");
      await expect(mesh.remove(name)).rejects.toMatchObject({
        code: "MESH_INVALID_OPTION",
        field: "name",
      });
    },
  );

  test("leaves a namesake in another site alone", async () => {
    const { mesh, names } = await start();
    for (const key of ["oslo", "rome"]) await mesh.add("site", key);
    await mesh.add("site-oslo/sensor", "A");
    for (const name of ["site-rome/sensor-A", "site-bern/sensor-A", "site-bern", "sensor-B"])
      expect(await mesh.remove(name)).toBe(false);
    expect(names("sensor")).toEqual(["site-oslo/sensor-A"]);
  });
});

describe("the next owner of a place", () => {
  async function replace(mesh, key = "A") {
    await mesh.remove("sensor-A");
    await mesh.add("site/sensor", key);
  }

  test("has a new ref, also after a crash without any member", async () => {
    const { mesh } = await start(ONE_PLACE);
    const refs = new Set();
    for (let round = 0; round < 3; round++) {
      await mesh.add("site/sensor", "A");
      const ref = mesh.ref("sensor-A");
      await mesh.crash();
      expect(mesh.refs).toContain(ref);
      await mesh.remove("sensor-A");
      expect(() => mesh.address(ref)).toThrow("a member that has not been removed");
      await mesh.crash();
      refs.add(ref);
    }
    expect(refs.size).toBe(3);
  });

  test("gets nothing that is sent to the earlier ref", async () => {
    const { mesh, ask, letters } = await start(ONE_PLACE);
    await mesh.add("site/sensor", "A");
    const ref = mesh.ref("sensor-A");
    await replace(mesh);
    mesh.tell(ref, 1);
    await mesh.tell(ref, "durable", { durable: true });
    await mesh.ask("office/hub", { tell: ref, message: 3 });
    await expect(mesh.ask(ref, "ask")).rejects.toMatchObject({ code: "MESH_UNDELIVERABLE" });
    await mesh.settle();
    expect(letters()).toEqual([1, "durable", 3, "ask"].map((each) => ["site/sensor-A", each]));
    await mesh.remove("sensor-A");
    for (const target of ["site/sensor-A", "sensor-A", "sensor", "site", "site/sensor"])
      expect(mesh.deadLetters.list({ target })).toHaveLength(4);
    await mesh.add("site/sensor", "A");
    await mesh.crash();
    expect(letters()).toContainEqual(["removed-member", "durable"]);
    expect(await mesh.deadLetters.replayAll()).toMatchObject({ replayed: 0 });
    expect(await ask("sensor-A")).toEqual([]);
  });

  test("gets no replay of an earlier dead letter, but its own", async () => {
    const { mesh, ask } = await start(ONE_PLACE);
    await mesh.add("site/sensor", "A");
    await mesh.tell("sensor-A", "crash", { durable: true });
    await mesh.settle();
    await mesh.crash();
    expect(await mesh.deadLetters.replayAll()).toMatchObject({ replayed: 1 });
    await mesh.advance(1000);
    await replace(mesh);
    for (const restart of [() => {}, () => mesh.crash(), () => mesh.redeploy()]) {
      await restart();
      expect(mesh.deadLetters.list()).toHaveLength(1);
      expect(await mesh.deadLetters.replayAll()).toMatchObject({ replayed: 0 });
    }
    expect(await ask("sensor-A")).toEqual([]);
  });

  test("gets no tell that waited for T", async () => {
    const { mesh, ask, letters } = await start(ONE_PLACE);
    await mesh.add("site/sensor", "A");
    const operation = { payload: { to: "sensor-A" }, at: "in 10s", aheadMs: 5000 };
    const cascade = mesh.cascade(operation, { select: "hub" });
    await mesh.advance(7000);
    await replace(mesh);
    expect(await cascade).toMatchObject({ status: "SUCCESS" });
    await mesh.settle();
    expect([await ask("sensor-A"), letters()]).toEqual([[], [["site/sensor-A", "at T"]]]);
  });

  test("gets no reply to a message of the earlier one", async () => {
    const { mesh, ask } = await start(ONE_PLACE);
    await mesh.add("site/sensor", "A");
    await mesh.tell("office/hub", { workMs: 60_000 }, { durable: true });
    const toHub = { tell: "office/hub", message: "reply", options: { durable: true } };
    await mesh.ask("sensor-A", toHub);
    await replace(mesh);
    await mesh.ask("sensor-A", toHub);
    await mesh.crash();
    await mesh.advance(61_000);
    expect([await ask("office/hub"), await ask("sensor-A")]).toEqual([
      ["reply", "reply"],
      ["reply"],
    ]);
  });

  test("is not the agent of an earlier watch", async () => {
    const { mesh, ask } = await start(ONE_PLACE);
    await mesh.add("site/sensor", "A");
    const ref = mesh.ref("sensor-A");
    await replace(mesh);
    await mesh.ask("office/hub", { watch: ref });
    await mesh.settle();
    expect(await ask("office/hub")).toEqual([
      { type: "terminated", actor: ref, reason: "stopped" },
    ]);
  });

  test("gets no tell of an action that began before", async () => {
    const courier = defineKind({
      state: () => ({}),
      actions: {
        async send(ctx, target) {
          ctx.tell(target, "late");
          await ctx.sleep(1000);
        },
      },
    });
    const { mesh, ask, letters } = await start(ONE_PLACE, { kinds: { courier } });
    await mesh.add("site/sensor", "A");
    const sending = mesh.get("courier", "c").send("sensor-A");
    await mesh.advance(100);
    await replace(mesh);
    await sending;
    await mesh.settle();
    expect([await ask("sensor-A"), letters()]).toEqual([[], [["site/sensor-A", "late"]]]);
  });
});

describe("a release", () => {
  async function fleet() {
    const started = await start();
    const { mesh } = started;
    for (const key of ["oslo", "rome"]) await mesh.add("site", key, key);
    for (const key of ["gone", "A"]) await mesh.add("site-rome/sensor", key, key);
    const gone = mesh.ref("sensor-gone");
    await mesh.remove("sensor-gone");
    await mesh.ask("sensor-A", 7);
    return { ...started, gone, ref: mesh.ref("sensor-A") };
  }

  test("keeps members through a rename and other maxima, and adds declared agents", async () => {
    const { mesh, ask, names, ref, gone } = await fleet();
    await mesh.redeploy({
      agent: { hub, probe: sensor },
      tree: { depot: { max: 5, agents: { probe: { max: 1 }, hub: 2 } } },
      treeChanges: { renamed: { site: "depot", sensor: "probe" } },
    });
    await mesh.crash();
    const hubs = ["depot-oslo/hub-1", "depot-oslo/hub-2", "depot-rome/hub-1", "depot-rome/hub-2"];
    expect(names()).toEqual([...hubs, "depot-rome/probe-A"]);
    expect([await ask(ref), await ask("probe-A", "args")]).toEqual([[7], "A"]);
    expect(await ask("depot-oslo/hub-2", "args")).toBe("oslo");
    await mesh.add("depot-oslo/probe", "B");
    expect(new Set([...mesh.refs, gone]).size).toBe(7);
  });

  test.each([
    [{ max: 1, agents: SITES.site.agents }, "tree.site.max is 1, but 2 members"],
    [{ max: 2, agents: { hub: 1 } }, 'treeChanges: { removed: ["sensor"] }'],
  ])("is refused if members would have no place in %j", async (site, text) => {
    const { mesh, ask } = await fleet();
    await expect(mesh.redeploy({ tree: { site } })).rejects.toThrow(text);
    await mesh.redeploy();
    expect(await ask("sensor-A")).toEqual([7]);
  });

  test("refuses too small a max of a role, also with removed", async () => {
    const { mesh } = await fleet();
    await mesh.add("site-rome/sensor", "B");
    const tree = { site: { max: 2, agents: { hub: 1, sensor: { max: 1 } } } };
    await expect(mesh.redeploy({ tree, treeChanges: { removed: ["sensor"] } })).rejects.toThrow(
      "tree.site.agents.sensor.max is 1, but site-rome has 2",
    );
  });

  test("makes declared agents members, with their states, refs and waiting messages", async () => {
    const { mesh, ask, names } = await start({
      line: { clusters: 2, agents: { hub: 1, sensor: ["a", "b"] } },
    });
    const ref = mesh.ref("line-2/sensor-b");
    await mesh.tell(ref, { workMs: 600_000 }, { durable: true });
    await mesh.tell(ref, 7, { durable: true });
    await mesh.redeploy({ tree: { line: { max: 3, agents: { hub: 1, sensor: { max: 3 } } } } });
    await mesh.crash();
    await mesh.advance(601_000);
    expect([mesh.ref("line-2/sensor-b"), await ask(ref)]).toEqual([ref, [{ workMs: 600_000 }, 7]]);
    expect(() => mesh.tell("sensor-b", 1)).toThrow("one of line-1/sensor-b, line-2/sensor-b");
    await expect(mesh.remove("sensor-b")).rejects.toThrow(
      "one of line-1/sensor-b, line-2/sensor-b",
    );
    expect(await mesh.add("line-2/sensor", "b")).toMatchObject({ added: false });
    await mesh.remove("line-1");
    expect(mesh.ref("sensor-b")).toBe(ref);
    await mesh.remove("sensor-b");
    await expect(mesh.ask(ref, 1)).rejects.toMatchObject({ code: "MESH_UNDELIVERABLE" });
    expect(names()).toEqual(["line-2/hub", "line-2/sensor-a"]);
  });

  test("can declare members again, and gives no later member an earlier ref", async () => {
    const { mesh, ask } = await start(ONE_PLACE);
    await mesh.add("site/sensor", "gone");
    const gone = mesh.ref("sensor-gone");
    await mesh.remove("sensor-gone");
    await mesh.add("site/sensor", "A");
    await mesh.ask("sensor-A", 7);
    const ref = mesh.ref("sensor-A");
    await mesh.redeploy({ tree: { ...ONE_PLACE, site: { agents: { sensor: ["B", "A"] } } } });
    expect([mesh.ref("site/sensor-A"), await ask(ref)]).toEqual([ref, [7]]);
    await mesh.redeploy({ tree: { ...ONE_PLACE, site: { agents: { sensor: { max: 3 } } } } });
    await mesh.add("site/sensor", "C");
    expect([await ask(ref), new Set([...mesh.refs, gone]).size]).toEqual([[7], 5]);
  });

  test("gives a waiting cascade to those who are members when it begins", async () => {
    const { mesh, ask } = await fleet();
    mesh
      .cascade({ payload: { to: "site-rome/hub" }, at: "in 1h" }, { select: "sensor" })
      .catch(() => {});
    await mesh.advance(1000);
    await mesh.redeploy({ tree: { site: { max: 3, agents: { hub: 1, sensor: { max: 3 } } } } });
    await mesh.add("site-oslo/sensor", "B");
    await mesh.advance(3_600_000);
    expect(await ask("site-rome/hub")).toEqual(["at T", "at T"]);
  });
});

test.each(["site-oslo", "site-oslo/sensor", "sensor-A"])(
  "a schedule may select %s before it is added",
  async (select) => {
    const schedules = { hourly: { cron: "0 * * * *", select, payload: { to: "site-oslo/hub" } } };
    const { mesh, ask } = await start(SITES, { schedules });
    await mesh.advance(3_660_000);
    expect(mesh.incidents()).toMatchObject([{ error: expect.stringContaining("hourly") }]);
    await mesh.add("site", "oslo");
    await mesh.add("site-oslo/sensor", "A");
    await mesh.advance(3_600_000);
    expect(await ask("site-oslo/hub")).toContain("at T");
    await mesh.remove("site-oslo");
    await mesh.redeploy();
  },
);

test("heal takes a key with capital letters", async () => {
  const { mesh } = await start(ONE_PLACE);
  await mesh.add("site/sensor", "SN7");
  await expect(mesh.heal("site/sensor-SN7")).resolves.toMatchObject({ target: "site/sensor-SN7" });
});

test.each([
  [{ max: 2, clusters: 2, agents: { hub: 1 } }, "tree.site.clusters: expected no clusters"],
  [{ max: 0, agents: { hub: 1 } }, "tree.site.max: expected"],
  [{ max: null, agents: { hub: 1 } }, "tree.site.max: expected"],
  [{ agents: { hub: { max: 2, keys: ["a"] } } }, "tree.site.agents.hub.keys: expected no keys"],
  [{ agents: { hub: { max: 1.5 } } }, "tree.site.agents.hub.max: expected"],
  [{ agents: { hub: { max: 1001 } } }, "at most 1000 agents in a cluster"],
])("the group %j is refused", async (site, text) => {
  await expect(start({ site })).rejects.toThrow(text);
});

test("after an add, a crash does not repeat the member's init", async () => {
  const drawing = defineAgent({
    init: (ctx) => ({ bornMs: ctx.clock.nowMs() }),
    receive: (state) => ready(state.bornMs),
    ...stored,
  });
  const mesh = await testMesh({ agent: { hub, sensor: drawing }, tree: ONE_PLACE });
  await mesh.add("site/sensor", "A");
  const addedMs = mesh.nowMs;
  await mesh.crash();
  expect((await mesh.ask("sensor-A", "born")).value).toBeLessThanOrEqual(addedMs);
});

test.each([0, 50])(
  "what an init of %d ms has told is stored with the member's first state",
  async (initMs) => {
    const greeting = defineAgent({
      init(ctx) {
        ctx.tell("office/hub", "hello");
        return initMs === 0 ? {} : ctx.timers.sleep(initMs).then(() => ({}));
      },
      receive() {},
      ...stored,
    });
    const mesh = await testMesh({ agent: { hub, sensor: greeting }, tree: ONE_PLACE });
    mesh.tell("office/hub", { workMs: 60_000 }, { volatile: true });
    await mesh.add("site/sensor", "A");
    await mesh.crash();
    expect((await mesh.ask("office/hub", "read")).value).toEqual(["hello"]);
  },
);
