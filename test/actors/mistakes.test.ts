// What a user is told about common mistakes, in virtual time.
import { expect, test } from "vitest";
import { defineAgent, defineKind, ready } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const start = (valve, more = {}) =>
  testMesh({
    agent: { valve: defineAgent({ init: () => ({}), receive: () => ready(), ...valve }) },
    tree: { office: { agents: { valve: 2 } } },
    log: "silent",
    ...more,
  });

test("ctx.log takes its arguments as pino does", async () => {
  const receive = (_, __, { log }) => {
    log.warn("paper is low");
    log.warn("%d sheets in %s", 3, "tray");
    log.error(new RangeError("jam"));
    log.error(new Error("jam"), "cannot print");
    log.warn({ sheets: 3 });
    log.warn({ sheets: 3 }, "100%");
    log.warn({ id: 7 }, "order", { card: "secret" });
    log.warn("%d%%s of", 50, "secret");
    log.error(new Error("jam"), "in %s", "tray", "secret");
    log.warn("%cin %s", "color: red", "tray");
  };
  const mesh = await start({ receive }, { log: "warn" });
  await mesh.ask("office/valve-1", "print");
  const actor = "office/valve-1";
  const err = { type: "RangeError", message: "jam", stack: expect.stringContaining("jam") };
  expect(mesh.logs().map(({ message, fields }) => [message, fields])).toEqual([
    ["paper is low", { actor }],
    ["3 sheets in tray", { actor }],
    ["jam", { actor, err }],
    ["cannot print", { actor, err: { ...err, type: "Error" } }],
    ["", { actor, sheets: 3 }],
    ["100%", { actor, sheets: 3 }],
    ["order", { actor, id: 7 }],
    ["50%s of", { actor }],
    ["in tray", { actor, err: { ...err, type: "Error" } }],
    ["in tray", { actor }],
  ]);
});

test.each([
  [{ action() {} }, "act"],
  [{ durabel: true }, "durable"],
  [{ cleanUp() {} }, "cleanup"],
  [{ stoped() {} }, "stopped"],
  [{ onSignal() {} }, "signal"],
])("a behavior with %o is refused, and the error names %s", async (members, meant) => {
  const [name] = Object.keys(members);
  const refusal = `unknown member "${name}"; did you mean "${meant}"?`;
  expect(() => start(members)).toThrow(refusal);
  const valve = { init: () => ({}), receive: (_, message) => ready(message.action), ...members };
  await expect(start({}, { agent: { valve } })).rejects.toThrow(refusal);
  const mesh = await start({ receive: (_, __, ctx) => void ctx.spawn(valve) });
  await expect(mesh.ask("office/valve-1", "spawn")).rejects.toThrow(refusal);
});

test("a behavior may have helpers and constants", async () => {
  const mesh = await start({
    receive() {
      return this.action();
    },
    action: () => ready(1),
    restock() {},
    add() {},
    weight: 3,
    probe() {},
    probes() {},
  });
  expect(await mesh.ask("office/valve-1", "get")).toEqual(ready(1));
});

test("the search for misspelled hooks runs no getter, and reads its code", () => {
  class Clerk {
    get limit() {
      throw new Error(`not configured: ${this.action()}`);
    }
    action() {}
    stoped() {}
  }
  expect(() => defineAgent(new Clerk())).toThrow('"stoped"');
});

const VALVE = "office/valve-1";
const NESTED = Array.from({ length: 20_000 }).reduce((inner) => [inner], VALVE);
const SHED = { payload: 1, at: "in 1s" };

test.each([
  [(mesh) => mesh.cascade({ ...SHED, select: VALVE }), '"select"; move it to the second argument'],
  [(mesh) => mesh.scatterGather(SHED, { at: "in 9m" }), '"at"; move it to the first argument'],
  [(mesh) => mesh.cascade({ payload: 1, at: null }), "at: expected a Date"],
  [(mesh) => mesh.cascade({ payload: 1, at: 1e18 }), "at: expected a time"],
  [(mesh) => mesh.cascade(SHED, { select: NESTED }), "select: expected a name"],
  [(mesh) => mesh.ask(VALVE, 1, { timeoutMs: 1e18 }), "timeoutMs: expected ms"],
  [(mesh) => mesh.ask(VALVE, 1, { signal: new AbortController() }), "expected an AbortSignal"],
  [(mesh) => mesh.heal(null), "address: expected a string"],
  [async (mesh) => mesh.all("lamp", { at: null }).on(), "at: expected a Date"],
  [async (mesh) => mesh.all("lamp", { wher: {} }).on(), 'did you mean "where"?'],
  [async (mesh) => mesh.get("lamp", "a", { timeout: 1 }).on(), 'did you mean "timeoutMs"?'],
  [(mesh) => mesh.cascade(SHED, { select: null }), "select: expected a name"],
  [(mesh) => mesh.cascade(SHED, [VALVE]), "expected an object"],
  [(mesh) => mesh.cascade(SHED, Object.create({ selct: VALVE })), 'did you mean "select"?'],
  [(mesh) => mesh.broadcast(1, { selct: VALVE }), 'did you mean "select"?'],
  [(mesh) => mesh.ask(VALVE, 1, { timeout: 100 }), 'did you mean "timeoutMs"?'],
  [(mesh) => mesh.ask({ selct: VALVE }, 1), 'did you mean "select"?'],
  [(mesh) => mesh.tell(VALVE, 1, { durabel: true }), 'did you mean "durable"?'],
  [(mesh) => mesh.delegate(1, { select: "valve" }), 'did you mean "to"?'],
  [(mesh) => mesh.heal(VALVE, { dryrun: true }), 'did you mean "dryRun"?'],
  [(mesh) => mesh.heal(VALVE, { dryRun: "yes" }), "dryRun: expected true or false"],
  [(mesh) => mesh.restart(VALVE, { keep: false }), 'did you mean "keepState"?'],
  [(mesh) => mesh.scale.remove(1, { witin: "office" }), 'did you mean "within"?'],
  [(mesh) => mesh.route.avoid(VALVE, { capabilty: "a" }), 'did you mean "capability"?'],
  [(mesh) => mesh.deadLetters.replayAll({ taget: VALVE }), 'did you mean "target"?'],
  [(mesh) => mesh.agents({ stat: "active" }), 'did you mean "state"?'],
  [(mesh) => mesh.stop({ deadline: 0 }), 'did you mean "deadlineMs"?'],
  [(mesh) => mesh.inbox.open({ kind: "a", text: "b", within: 5 }), 'did you mean "withinMs"?'],
  [(mesh) => mesh.named.runs.list({ stauts: "failed" }), 'did you mean "status"?'],
  [(mesh) => mesh.named.stored("lamp", { limt: 5 }), 'did you mean "limit"?'],
  [(mesh) => mesh.named.ranking({ by: "calls", kinds: "lamp" }), 'did you mean "kind"?'],
  [(mesh) => mesh.named.browse("lamp:a", { tabel: "notes" }), 'did you mean "table"?'],
  [(mesh) => mesh.redeploy({ agents: {} }), 'did you mean "agent"?'],
  [(mesh) => mesh.on("incidents", () => {}), 'unknown event "incidents"; did you mean "incident"?'],
  [(mesh) => mesh.inbox.on("open", () => {}), 'did you mean "opened"?'],
  [(mesh) => mesh.on("alarm", () => {}), "alert"],
  [() => start({}, { mailbox: { maxMessage: 1 } }), 'did you mean "maxMessages"?'],
])("%s is refused before any agent hears of it", async (call, text) => {
  let heard = 0;
  const lamp = defineKind({ state: () => ({}), actions: { on: () => void heard++ } });
  const mesh = await start({ receive: () => void heard++ }, { kinds: { lamp } });
  await expect(async () => call(mesh)).rejects.toMatchObject({
    code: "MESH_INVALID_OPTION",
    message: expect.stringContaining(text),
  });
  await mesh.advance(600_000);
  expect(heard).toBe(0);
});

test("an agent's misspelled option is refused", async () => {
  const mesh = await start({ receive: (_, __, ctx) => void ctx.tell(ctx.self, 1, { ttl: 5 }) });
  await expect(mesh.ask(VALVE, 1)).rejects.toThrow(
    'ctx.tell: unknown option "ttl"; did you mean "ttlMs"?',
  );
});

test("options may be inherited or getters", async () => {
  const acted = [];
  const mesh = await start({ act: (_, __, ctx) => void acted.push(ctx.name) });
  class Shedding {
    #reports = 0;
    get select() {
      return VALVE;
    }
    onProgress() {
      this.#reports++;
    }
    reports() {
      return this.#reports;
    }
  }
  const options = new Shedding();
  const startMs = mesh.nowMs;
  await mesh.cascade(Object.create(SHED), options);
  expect(acted).toEqual([VALVE]);
  expect(mesh.nowMs - startMs).toBeGreaterThanOrEqual(1000);
  expect(options.reports()).toBeGreaterThan(0);
});

test("a snapshot or restore that returns nothing does not replace what is stored", async () => {
  const counter = {
    init: () => ({ count: 0 }),
    receive: (state) => ready(++state.count),
    snapshot: (state) => state,
    restore: (stored) => stored,
  };
  const forgetful = await start({ ...counter, snapshot: (state) => void state });
  await expect(forgetful.ask(VALVE, 1)).rejects.toThrow("snapshot() returned undefined");
  const mesh = await start(counter);
  await mesh.ask(VALVE, 1);
  const broken = { valve: { ...counter, restore() {} } };
  await expect(mesh.redeploy({ agent: broken })).rejects.toThrow("restore() returned undefined");
  await mesh.redeploy({ agent: { valve: counter } });
  expect(await mesh.ask(VALVE, 1)).toEqual(ready(2));
});

test("become keeps the hooks of a behavior's class", async () => {
  class Counter {
    #step = 1;
    init() {
      return { count: 0 };
    }
    receive(state, _, ctx) {
      ctx.become({ receive: (later) => ready(++later.count) });
      return ready(++state.count);
    }
    snapshot({ count }) {
      return count * this.#step;
    }
    restore(count) {
      return { count };
    }
  }
  const mesh = await start({}, { agent: { valve: new Counter() } });
  for (let i = 0; i < 3; i++) await mesh.ask(VALVE, 1);
  await mesh.redeploy();
  expect(await mesh.ask(VALVE, 1)).toEqual(ready(4));
});

test("errors name the mistake", async () => {
  const mesh = await start({
    receive: (_, message, ctx) =>
      message === "find"
        ? ctx.find(defineAgent({ init() {}, receive() {} }))
        : message === "null"
          ? null
          : ready(),
    act: () => true,
  });
  await expect(mesh.cascade({ payload: 1, at: 2000 })).rejects.toThrow(
    /at: 2000 is a date in 1970.*"in 2000ms"/,
  );
  await expect(mesh.cascade({ payload: 1 }, "valve")).rejects.toThrow('{ select: "valve" }');
  await mesh.cascade({ payload: 1, at: "in 1s" }, { select: "office/valve-2" });
  expect(mesh.incidents()[0].error).toContain("act returned boolean");
  await expect(mesh.ask("office/valve-1", "null")).rejects.toThrow("receive returned null");
  await expect(mesh.ask("office/valve-1", "find")).rejects.toThrow("export its behavior");
});

test("`become` refuses a bare function, in the turn that passes it", async () => {
  const valve = { init: () => ({}), receive: (_, __, ctx) => ctx.become(() => ready()) };
  const mesh = await start({}, { agent: { valve } });
  await expect(mesh.ask(mesh.select("valve")[0], "open")).rejects.toThrow(
    "an object with `receive`",
  );
});
