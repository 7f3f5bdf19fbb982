// `later`, `ctx.emit` and `ctx.delegate`, in virtual time.
import { setTimeout as realSleep } from "node:timers/promises";
import { describe, expect, test } from "vitest";
import { conflict, defineAgent, later, ready, refuse } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const [A, B] = ["a/actor", "b/actor"];
const tree = {
  a: { agents: { actor: 1 } },
  b: { agents: { actor: 1 } },
  pool: { clusters: 2, agents: { crunch: 2 } },
};

/** Agents that run the handler which a message names. They count their turns in a snapshot. */
async function meshOf(handlers, { behavior = {}, pool = {}, ...options } = {}) {
  const role = (more) =>
    defineAgent({
      init: () => ({ turns: 0 }),
      receive(state, message, ctx) {
        if (message === "turns") return ready(state.turns);
        state.turns++;
        return handlers[message](ctx, roles);
      },
      snapshot: ({ turns }) => turns,
      restore: (turns) => ({ turns }),
      ...more,
    });
  const roles = { actor: role(behavior), crunch: role(pool) };
  const mesh = await testMesh({ agent: roles, tree, log: "silent", ...options });
  const events = [];
  mesh.on("emit", (event) => events.push(event));
  return { mesh, events };
}

const never = () => new Promise(() => {});
const failure = () => {
  throw new Error("failed");
};

describe("later", () => {
  test("frees the agent, so that the one it asks can ask it back", async () => {
    const { mesh } = await meshOf({
      forward: (ctx) => later(ctx.ask(B, "back")),
      back: (ctx) => ctx.ask(A, "turns"),
    });
    expect(await mesh.ask(A, "forward")).toEqual(ready(1));
    expect(mesh.status().restarts.agents).toBe(0);
  });

  test("adds no wait while another turn of its agent awaits", async () => {
    const { mesh } = await meshOf({
      forward: (ctx) => later(ctx.timers.sleep(100).then(() => ctx.ask(B, "back"))),
      back: (ctx) => ctx.ask(A, "turns"),
      slow: (ctx) => ctx.timers.sleep(1_000),
    });
    const [answer] = await Promise.all([mesh.ask(A, "forward"), mesh.ask(A, "slow")]);
    expect(answer).toEqual(ready(2));
  });

  test.each([A, B])(
    "gives what the promise gives, to an asker at %s, and restarts nothing",
    async (from) => {
      const outcomes = {
        value: async () => ready(7),
        nothing: async () => {},
        conflict: async () => conflict({ type: "DATA_CONTRADICTION" }),
        refusal: async () => refuse("NO", "refused"),
        transit: async () => ({ state: 0, waitedMs: 1 }),
        rejection: async () => failure(),
        invalid: async () => 7,
        unsendable: async () => ready(() => {}),
      };
      const handlers = {};
      for (const [name, outcome] of Object.entries(outcomes)) {
        handlers[name] = async () => later(outcome());
        handlers[`ask ${name}`] = (ctx) =>
          later(
            ctx.ask(A, name).then(
              ({ state, value }) => ready([state, value]),
              ({ code }) => ready(code),
            ),
          );
      }
      const { mesh } = await meshOf(handlers);
      const got = [];
      for (const name of Object.keys(outcomes))
        got.push((await mesh.ask(from, `ask ${name}`)).value);
      const failed = "MESH_AGENT_FAILED";
      expect(got).toEqual([
        [1, 7],
        [1, undefined],
        [-1, undefined],
        "NO",
        [0, undefined],
        failed,
        failed,
        failed,
      ]);
      await mesh.settle();
      expect(mesh.status()).toMatchObject({ restarts: { agents: 0 }, messages: { conflicts: 1 } });
    },
  );

  test("commits its turn, and the end of the incarnation or the worker ends the wait", async () => {
    const signals = [];
    const { mesh } = await meshOf(
      { wait: (ctx) => signals.push(ctx.signal) && later(never()), failure },
      { realWaitMs: 0 },
    );
    const first = mesh.ask(A, "wait").catch((error) => error.message);
    await mesh.ask(A, "failure").catch(() => {});
    expect(await first).toContain("this incarnation of a/actor was restarted");
    expect(signals[0].aborted).toBe(true);
    const second = mesh.ask(A, "wait", { timeoutMs: 300 });
    await mesh.advance(10);
    await mesh.crashWorker(A);
    await mesh.advance(400);
    expect((await second).state).toBe(0);
    expect(await mesh.ask(A, "turns")).toEqual(ready(2));
  });

  test("at its limit the turn awaits, and an ask that has timed out no longer counts", async () => {
    const options = { mailbox: { maxMessages: 2 }, realWaitMs: 0 };
    const { mesh } = await meshOf(
      { wait: () => later(never()), soon: (ctx) => later(ctx.timers.sleep(100)) },
      options,
    );
    const nextTurnMs = async () => {
      const [sinceMs, soon] = [mesh.nowMs, mesh.ask(A, "soon")];
      await mesh.ask(A, "turns");
      const waitedMs = mesh.nowMs - sinceMs;
      expect(await soon).toEqual(ready());
      return waitedMs;
    };
    const open = [1, 2].map(() => mesh.ask(A, "wait", { timeoutMs: 500 }));
    await mesh.advance(10);
    expect(await nextTurnMs()).toBeGreaterThanOrEqual(100);
    await mesh.advance(600);
    await Promise.all(open);
    expect(await nextTurnMs()).toBe(0);
  });

  test("gives an operation its outcome, and a tell's failure is logged", async () => {
    const { mesh } = await meshOf(
      {
        ask: (ctx) => later(ctx.ask(A, "turns")),
        reject: () => later(Promise.reject(new Error("failed"))),
      },
      { log: "warn" },
    );
    expect(await mesh.cascade({ payload: "ask" }, { select: "crunch" })).toMatchObject({
      ready: 4,
    });
    expect(await mesh.broadcast("reject", { select: "crunch" })).toMatchObject({
      ready: 0,
      refused: 4,
    });
    mesh.tell(A, "reject");
    await mesh.settle();
    expect(mesh.logs().find(({ message }) => message.includes("later()")).fields.actor).toBe(A);
    expect(mesh.status().restarts.agents).toBe(0);
  });

  test("of a durable agent answers only once the turn is on disk, and virtual time waits for real work", async () => {
    const { mesh } = await meshOf(
      { now: () => later(Promise.resolve()), real: () => later(realSleep(20, ready(1))) },
      { behavior: { durable: true }, realWaitMs: 60_000 },
    );
    await mesh.ask(A, "now");
    await mesh.crash();
    expect(await mesh.ask(A, "turns")).toEqual(ready(1));
    expect(await mesh.ask(A, "real", { timeoutMs: 10 })).toEqual(ready(1));
  });
});

describe("emit", () => {
  test("sends copies in order when the turn has ended, and none of a turn that fails or is rolled back", async () => {
    const emitting = (name, then) => (ctx) => {
      const value = { n: 1 };
      ctx.emit(name, value);
      value.n++;
      ctx.emit(name, value);
      return then(ctx);
    };
    const handlers = {
      plain: emitting("plain", () => {}),
      slow: emitting("slow", (ctx) => ctx.timers.sleep(100)),
      refused: emitting("refused", () => refuse("NO")),
      rolledBack: emitting("rolledBack", () => Promise.reject(refuse("NO"))),
      failed: emitting("failed", failure),
    };
    const { mesh, events } = await meshOf(handlers);
    for (const name of Object.keys(handlers)) mesh.tell(A, name);
    await mesh.advance(50);
    expect(events).toEqual([1, 2].map((n) => ({ agent: A, name: "plain", value: { n } })));
    await mesh.settle();
    expect(events.slice(2).map(({ name }) => name)).toEqual(["slow", "slow", "refused", "refused"]);
  });

  test("works in the fastest turn, in init, in a callback and in stopped", async () => {
    let callback: () => void;
    const agent = defineAgent({
      init(ctx) {
        ctx.emit("init");
        callback = () => ctx.emit("callback");
      },
      receive: (_, name, ctx) => ctx.emit(name),
      stopped: (_, ctx) => ctx.emit("stopped"),
    });
    const mesh = await testMesh({ agent, topology: { total: 1 }, workers: 1 });
    const names = [];
    mesh.on("emit", ({ name }) => names.push(name));
    mesh.tell(0, "turn");
    await mesh.settle();
    callback();
    await mesh.stop();
    expect(names).toEqual(["init", "turn", "callback", "stopped"]);
  });

  test("comes once for a turn that its worker's death repeats", async () => {
    const { mesh, events } = await meshOf({
      slow(ctx) {
        ctx.emit("slow", ctx.envelope.redelivered);
        return ctx.timers.sleep(100);
      },
    });
    mesh.tell(A, "slow");
    await mesh.advance(50);
    await mesh.crashWorker(A);
    await mesh.settle();
    expect(events.map(({ value }) => value)).toEqual([true]);
  });

  const flood = (count) => (ctx) => {
    for (let n = 0; n < count; n++) ctx.emit("part", [n, "x".repeat(30_000)]);
  };

  test("delivers a turn's 30 MB of events in order", async () => {
    const { mesh, events } = await meshOf({ flood: flood(1_000) });
    await mesh.ask(A, "flood");
    await mesh.advance(1_000);
    expect(events.map(({ value }) => value[0])).toEqual([...Array(1_000).keys()]);
  });

  test("fails the turn that exceeds the limit of bytes, without a restart", async () => {
    const { mesh, events } = await meshOf({ flood: flood(1_200), one: flood(1) });
    await expect(mesh.ask(A, "flood")).rejects.toMatchObject({ code: "MESH_TURN_LIMIT" });
    await mesh.advance(5_000);
    events.length = 0;
    await mesh.ask(A, "one");
    await mesh.settle();
    expect([events.length, mesh.status().restarts.agents]).toEqual([1, 0]);
  });
});

describe("delegate", () => {
  const work = (ctx) => ctx.timers.sleep(100).then(() => ready(ctx.name));
  const outcomeOf = (task) =>
    task.then(
      ({ answer }) => ready(answer),
      ({ code, message }) => ready(`${code} ${message}`),
    );

  test("spreads tasks over a role's agents, by its export or its name", async () => {
    const { mesh } = await meshOf({
      work,
      async spread(ctx, { crunch }) {
        const tasks = [crunch, crunch, "crunch", "pool"].map((to) => ctx.delegate("work", { to }));
        return ready(
          (await Promise.all(tasks)).map(({ agent, answer }) => agent === answer.value && agent),
        );
      },
    });
    const { value } = await mesh.ask(A, "spread");
    expect(value.sort()).toEqual([
      "pool-1/crunch-1",
      "pool-1/crunch-2",
      "pool-2/crunch-1",
      "pool-2/crunch-2",
    ]);
  });

  test.each([
    ["work", { to: "actor" }, { state: 1, value: B }],
    ["work", { to: "crunch", timeoutMs: 50 }, expect.objectContaining({ state: 0 })],
    ["refuse", { to: "crunch" }, "NO refused"],
    ["failure", { to: "crunch" }, expect.stringMatching(/^MESH_AGENT_FAILED pool/)],
    [
      "work",
      { to: "cruch" },
      expect.stringContaining("a role (actor, crunch), a group (a, b, pool)"),
    ],
    ["work", { to: A }, expect.stringContaining("other than the one that delegates")],
  ])("the task %s with %j", async (task, options, expected) => {
    const start = (ctx) => outcomeOf(ctx.delegate(task, options));
    const { mesh } = await meshOf({ work, failure, refuse: () => refuse("NO", "refused"), start });
    expect((await mesh.ask(A, "start")).value).toEqual(expected);
  });

  test("does not get around a guard", async () => {
    const start = (ctx) => outcomeOf(ctx.delegate("work", { to: "crunch" }));
    const { mesh } = await meshOf({ work, start }, { pool: { guarded: ["crunch"] } });
    expect((await mesh.ask(A, "start")).value).toContain("without `guarded`");
  });

  test("an abort reaches the agent that has the task", async () => {
    const abort = new AbortController();
    const signals = [];
    const { mesh } = await meshOf({
      work: (ctx) => signals.push(ctx.signal) && work(ctx),
      start: (ctx) => outcomeOf(ctx.delegate("work", { to: "crunch", signal: abort.signal })),
    });
    const answer = mesh.ask(A, "start");
    await mesh.advance(20);
    abort.abort(new Error("enough"));
    await mesh.advance(20);
    expect((await answer).value).toContain("enough");
    expect(signals.map(({ aborted }) => aborted)).toEqual([true]);
  });
});

describe("the results of later(delegate)", () => {
  const handlers = {
    work: (ctx) => ctx.timers.sleep(1_000),
    start: (ctx) => later(ctx.delegate("work", { to: "crunch" }).then(() => ctx.emit("done"))),
    failure,
  };
  const warningsOf = (mesh) =>
    mesh
      .logs()
      .filter(({ message }) => message.includes("later() open"))
      .map(({ fields }) => fields.count);

  async function withThreeOpen() {
    const started = await meshOf(handlers, { log: "warn" });
    for (let i = 0; i < 3; i++) started.mesh.tell(A, "start");
    await started.mesh.advance(100);
    return started;
  }

  test("reach the app before the mesh stops, also those of messages that still wait", async () => {
    const { mesh, events } = await withThreeOpen();
    for (let i = 0; i < 7; i++) mesh.tell(A, "start");
    await mesh.stop();
    expect(events).toHaveLength(10);
    expect(warningsOf(mesh)).toEqual([]);
  });

  test("a stop waits for a promise that no message is behind", async () => {
    const slow = (ctx) => later(ctx.timers.sleep(5_000).then(() => ctx.emit("done")));
    const { mesh, events } = await meshOf({ slow });
    mesh.tell(A, "slow");
    await mesh.stop();
    expect(events).toHaveLength(1);
  });

  test.each([
    ["a failure", (mesh) => mesh.ask(A, "failure").catch(() => {})],
    ["a restart", (mesh) => mesh.restart(A)],
    ["a worker's death", (mesh) => mesh.crashWorker(A)],
    ["a stop's deadline", (mesh) => mesh.stop({ deadlineMs: 10 })],
  ])("are counted in one warning if %s loses them", async (_, end) => {
    const { mesh, events } = await withThreeOpen();
    await end(mesh);
    await mesh.stop();
    expect(events).toEqual([]);
    expect(warningsOf(mesh)).toEqual([3]);
  });
});

test.each([
  ["a restart", (mesh) => mesh.restart(A, { keepState: true })],
  ["a worker's death", (mesh) => mesh.crashWorker(A)],
  ["a crash", (mesh) => mesh.crash()],
])("a job that is kept in the state, as the guide says, outlasts %s", async (_, end) => {
  const run = (ctx, id) =>
    ctx.delegate(id, { to: "crunch" }).then(() => void ctx.tell(ctx.self, { done: id }));
  const actor = defineAgent({
    durable: true,
    init: () => ({ jobs: [], results: [] }),
    receive(state, { job, done, result }, ctx) {
      if (job !== undefined) {
        state.jobs.push(job);
        return later(run(ctx, job));
      }
      if (state.jobs.includes(done)) {
        state.jobs = state.jobs.filter((id) => id !== done);
        ctx.tell(B, { result: done }, { durable: true });
      }
      if (result !== undefined) state.results.push(result);
      return ready(state.results);
    },
    snapshot: (state) => state,
    restore(state, ctx) {
      for (const id of state.jobs) run(ctx, id);
      return state;
    },
  });
  const crunch = defineAgent({
    init: () => ({}),
    receive: (_, __, ctx) => ctx.timers.sleep(1_000),
  });
  const mesh = await testMesh({ agent: { actor, crunch }, tree, log: "silent" });
  mesh.tell(A, { job: "job-1" });
  await mesh.advance(100);
  await end(mesh);
  await mesh.advance(5_000);
  expect(await mesh.ask(B, {})).toEqual(ready(["job-1"]));
});
