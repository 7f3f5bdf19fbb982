// Work belongs to its own message: what a continuation of `later` and a callback get from `ctx`, in virtual time.
import { once } from "node:events";
import { describe, expect, test } from "vitest";
import { conflict, defineAgent, later, ready, refuse } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const A = "a/actor";
const tree = { a: { agents: { actor: 1, other: 1 } } };

/** An agent that runs the handler which a message names. Its state has `count`, which is stored, and the `ctx` of its start. */
async function meshOf(handlers, { behavior = {}, ...options } = {}) {
  const got = [];
  const actor = defineAgent({
    init: (ctx) => ({ count: 0, ctx }),
    receive(state, message, ctx) {
      if (message === "count") return ready(state.count);
      if (message in handlers) return handlers[message](state, ctx);
      return void got.push(message);
    },
    snapshot: ({ count }) => count,
    restore: (count, ctx) => ({ count, ctx }),
    ...behavior,
  });
  const mesh = await testMesh({
    agent: { actor, other: actor },
    tree,
    log: "warn",
    realWaitMs: 0,
    ...options,
  });
  const events = [];
  mesh.on("emit", ({ name }) => events.push(name));
  const count = async () => (await mesh.ask(A, "count")).value;
  const warnings = () => mesh.logs().map(({ message }) => message);
  return { mesh, got, events, count, warnings };
}

const sleepThen = (ctx, ms, then) => ctx.timers.sleep(ms).then(then);
const no = () => {
  throw refuse("NO", "no");
};
const refusesLate = (_state, ctx) => sleepThen(ctx, 100, no);
const deposit = (state, ctx) => later(sleepThen(ctx, 50, () => ready(++state.count)));
const outcomeOf = (answer) =>
  answer.then(
    ({ value }) => value,
    ({ message }) => message,
  );

describe("with the ctx of its message", () => {
  test("each continuation, and each turn that awaits, sees its own message", async () => {
    const same = (_state, ctx) => {
      const { envelope, signal } = ctx;
      const { originId } = envelope;
      return sleepThen(ctx, 50, () =>
        ready([
          ctx.envelope.originId === originId,
          envelope.originId === originId,
          ctx.signal === signal,
        ]),
      );
    };
    const { mesh } = await meshOf({ later: (state, ctx) => later(same(state, ctx)), awaits: same });
    const answers = await Promise.all(
      ["later", "later", "awaits", "later"].map((name) => mesh.ask(A, name)),
    );
    expect(answers.map(({ value }) => value)).toEqual(Array(4).fill([true, true, true]));
  });

  test("a refusal undoes its own work after an await, and not that of a continuation", async () => {
    const work = (ctx, name) => {
      ctx.emit(name);
      ctx.timers.once(500, `timer of ${name}`);
      ctx.tell(ctx.self, `tell from ${name}`);
    };
    const { mesh, got, events } = await meshOf({
      later: (_, ctx) => later(sleepThen(ctx, 100, () => work(ctx, "later"))),
      turn: (_, ctx) => sleepThen(ctx, 100, () => no(work(ctx, "turn"))),
    });
    for (const name of ["later", "later", "turn"]) mesh.tell(A, name);
    await mesh.advance(1000);
    expect(events).toEqual(["later", "later"]);
    expect(got.sort()).toEqual([
      ...Array(2).fill("tell from later"),
      ...Array(2).fill("timer of later"),
    ]);
  });
});

test("the ctx of init has no envelope, also during a turn", async () => {
  const { mesh } = await meshOf({ reads: ({ ctx }) => ready(ctx.envelope.originId) });
  await expect(mesh.ask(A, "reads")).rejects.toMatchObject({ cause: { code: "MESH_NO_MESSAGE" } });
});

test("an envelope can be sent, also that of an operation", async () => {
  const { mesh } = await meshOf({ echo: (_, ctx) => ready(ctx.envelope) });
  expect((await mesh.ask(A, "echo")).value).toMatchObject({ priority: 1, redelivered: false });
  const result = await mesh.scatterGather(
    { id: "dusk", payload: "echo", at: "now" },
    { select: A, answers: true },
  );
  expect([...result.outcomes()]).toMatchObject([{ value: { operation: { id: "dusk" } } }]);
});

test("jobs that pass through a queue each read their own origin id", async () => {
  let queue = Promise.resolve();
  const { mesh } = await meshOf({
    job(_, ctx) {
      const { originId } = ctx.envelope;
      queue = queue.then(() => sleepThen(ctx, 10, () => ready([originId, ctx.envelope.originId])));
      return later(queue);
    },
  });
  const answers = await Promise.all([1, 2, 3].map(() => mesh.ask(A, "job")));
  for (const { value } of answers) expect(value[1]).toBe(value[0]);
  expect(new Set(answers.map(({ value }) => value[1])).size).toBe(3);
});

test("a continuation that first reads its signal after the deadline gets the same one each time", async () => {
  const signals = [];
  const gate = new EventTarget();
  const { mesh } = await meshOf({
    waits: (_, ctx) =>
      later(once(gate, "open").then(() => void signals.push(ctx.signal, ctx.signal))),
  });
  mesh.ask(A, "waits", { timeoutMs: 100 }).catch(() => {});
  await mesh.advance(200);
  gate.dispatchEvent(new Event("open"));
  await mesh.advance(10);
  expect(signals[0].aborted).toBe(true);
  expect(signals[1]).toBe(signals[0]);
});

test("a continuation sleeps until its own deadline, and its signal aborts then or with its caller", async () => {
  const ended = [];
  const { mesh } = await meshOf({
    long: (_, ctx) => later(sleepThen(ctx, 20, () => sleepThen(ctx, 500, () => ready("slept")))),
    short: (_, ctx) => ctx.timers.sleep(50),
    waits: (_, ctx) =>
      later(
        sleepThen(
          ctx,
          20,
          () =>
            new Promise(() =>
              ctx.signal.addEventListener("abort", () => ended.push(ctx.clock.nowMs())),
            ),
        ),
      ),
  });
  const [long] = await Promise.all([mesh.ask(A, "long"), mesh.ask(A, "short", { timeoutMs: 100 })]);
  expect(long).toEqual(ready("slept"));
  const abort = new AbortController();
  const startMs = mesh.nowMs;
  mesh.ask(A, "waits", { signal: abort.signal }).catch(() => {});
  mesh.tell(A, "waits", { ttlMs: 300 });
  await mesh.advance(100);
  abort.abort();
  await mesh.advance(1000);
  expect(ended.map((ms) => Math.round((ms - startMs) / 100))).toEqual([1, 3]);
});

test("a loop that init has started outlasts the deadline of an open later", async () => {
  let polls = 0;
  const init = (ctx) => {
    const poll = async () => {
      for (; ; polls++) await ctx.timers.sleep(100);
    };
    if (ctx.name === A) poll().catch(() => {});
    return { count: 0 };
  };
  const relay = (_, ctx) => later(sleepThen(ctx, 150, () => ready()));
  const { mesh } = await meshOf({ relay }, { behavior: { init } });
  expect(await mesh.ask(A, "relay", { timeoutMs: 180 })).toEqual(ready());
  await mesh.advance(1000);
  expect(polls).toBeGreaterThan(9);
});

test("an ask from a callback of a later closes no cycle with another message's turn", async () => {
  const callbacks = [];
  const { mesh } = await meshOf({
    relay: (_, ctx) =>
      later(new Promise((resolve) => callbacks.push(() => resolve(ctx.ask("a/other", "askBack"))))),
    askBack: (_, ctx) => ctx.ask(A, "count"),
    save: (_, ctx) => ctx.timers.sleep(500),
  });
  const answer = mesh.ask(A, "relay");
  mesh.tell(A, "save");
  await mesh.advance(50);
  await new Promise((resolve) => setImmediate(() => resolve(callbacks[0]())));
  expect(await answer).toEqual(ready(0));
});

describe("a continuation's stop takes effect when another message's turn", () => {
  test.each([
    ["is refused", refusesLate],
    ["times out", (_, ctx) => ctx.timers.sleep(60_000)],
    [
      "cannot be saved",
      (state, ctx) =>
        sleepThen(ctx, 100, () => void Object.assign(state, { count: Promise.resolve() })),
    ],
  ])("%s", async (_how, turn) => {
    const stopped = [];
    const { mesh } = await meshOf(
      { stops: (_, ctx) => later(sleepThen(ctx, 50, () => ctx.stop())), turn },
      { behavior: { stopped: (_, ctx) => void stopped.push(ctx.name) } },
    );
    mesh.tell(A, "stops");
    mesh.tell(A, "turn", { ttlMs: 200 });
    await mesh.advance(75);
    expect(stopped).toEqual([]);
    await mesh.advance(1000);
    expect(stopped).toEqual([A]);
  });
});

test("a refusal undoes its own turn's stop, beside an open later", async () => {
  const stops = (_, ctx) => sleepThen(ctx, 20, () => no(ctx.stop()));
  const { mesh, count } = await meshOf({ deposit, stops });
  mesh.tell(A, "deposit");
  await expect(mesh.ask(A, "stops")).rejects.toMatchObject({ code: "NO" });
  expect(await count()).toBe(0);
});

describe.each([true, false])("a stored agent with durable: %s", (durable) => {
  const stored = { behavior: { durable } };

  test("passes on a relayed answer, although a rollback has lost another later's change", async () => {
    const { mesh } = await meshOf(
      {
        relay: (_, ctx) => later(ctx.ask("a/other", "pay")),
        pay: (_, ctx) => sleepThen(ctx, 500, () => ready("paid")),
        slowDeposit: (state, ctx) => later(sleepThen(ctx, 300, () => ready(++state.count))),
        refuses: (state, ctx) => sleepThen(ctx, 100, () => no(state.count++)),
      },
      stored,
    );
    const answers = ["relay", "slowDeposit", "refuses"].map((name) => outcomeOf(mesh.ask(A, name)));
    expect(await Promise.all(answers)).toEqual([
      "paid",
      expect.stringContaining("replaced the state"),
      "no",
    ]);
  });

  test("has stored a continuation's change when it answers", async () => {
    const { mesh, count } = await meshOf({ deposit }, stored);
    expect(await mesh.ask(A, "deposit")).toEqual(ready(1));
    await mesh.crash();
    expect(await count()).toBe(1);
  });

  test("holds a changed answer until the open turn ends, and stores nothing of that turn before", async () => {
    const halfway = async (state, ctx) => {
      state.count += 100;
      await ctx.timers.sleep(1000);
      state.count -= 100;
    };
    const { mesh, count } = await meshOf({ deposit, halfway }, stored);
    const answer = outcomeOf(mesh.ask(A, "deposit"));
    mesh.tell(A, "halfway");
    await mesh.advance(500);
    await mesh.crash();
    expect([await answer, await count()]).toEqual([expect.stringContaining("stopped"), 0]);
  });

  test("answers at once if nothing has changed, so that a relay cannot deadlock", async () => {
    const { mesh } = await meshOf(
      {
        relay: (_, ctx) => later(sleepThen(ctx, 50, () => ready())),
        hangs: () => new Promise(() => {}),
      },
      stored,
    );
    const answer = mesh.ask(A, "relay");
    mesh.tell(A, "hangs");
    expect(await answer).toEqual(ready());
  });

  test.each([
    ["after", refusesLate],
    ["before", (state) => no(state.count++)],
  ])("gives an error if a rollback replaces the state %s its change", async (_when, refuses) => {
    const { mesh, count } = await meshOf({ deposit, refuses }, stored);
    const answer = outcomeOf(mesh.ask(A, "deposit"));
    mesh.tell(A, "refuses");
    await mesh.advance(200);
    expect([await answer, await count()]).toEqual([
      expect.stringContaining("replaced the state"),
      0,
    ]);
  });

  test("sends no credit for a debit of the replaced state, but still a result for its own turn", async () => {
    const { mesh, got } = await meshOf(
      {
        reports: (_, ctx) => later(sleepThen(ctx, 20, () => void ctx.tell(A, "result"))),
        pays: (state, ctx) =>
          later(sleepThen(ctx, 50, () => void ctx.tell("a/other", `credit ${--state.count}`))),
        refuses: (state) => no(state.count++),
      },
      stored,
    );
    for (const name of ["reports", "pays", "refuses"]) mesh.tell(A, name);
    await mesh.advance(200);
    expect(got).toEqual(["result"]);
  });

  test("answers if the rollback has kept its change", async () => {
    const changeEarly = async (state, ctx) => {
      await ctx.timers.sleep(10);
      const count = ++state.count;
      await ctx.timers.sleep(100);
      return ready(count);
    };
    const early = (state, ctx) => later(changeEarly(state, ctx));
    const { mesh, count } = await meshOf({ early, refuses: (state) => no(state.count++) }, stored);
    const answer = outcomeOf(mesh.ask(A, "early"));
    await mesh.advance(50);
    mesh.tell(A, "refuses");
    await mesh.advance(200);
    expect([await answer, await count()]).toEqual([1, 1]);
  });
});

test("a conflict after a tell is logged", async () => {
  const { mesh } = await meshOf({
    clash: (_, ctx) => later(sleepThen(ctx, 10, () => conflict({ type: "STATE_MISMATCH" }))),
  });
  mesh.tell(A, "clash");
  await mesh.advance(2000);
  expect(await mesh.conflicts.list()).toHaveLength(1);
});

test("a refusal keeps a callback's timer and event", async () => {
  const kept = [];
  const { mesh, got, events } = await meshOf({
    refusesLate,
    keep: ({ ctx }) => void kept.push(ctx),
  });
  await mesh.ask(A, "keep");
  mesh.tell(A, "refusesLate");
  await mesh.advance(50);
  await new Promise((resolve) =>
    setImmediate(() => resolve([kept[0].timers.once(200, "reconnect"), kept[0].emit("closed")])),
  );
  await mesh.advance(1000);
  expect([got, events]).toEqual([["reconnect"], ["closed"]]);
});

test("an async snapshot is an error that names the hook", async () => {
  const behavior = { snapshot: ({ count }) => (count > 1 ? Promise.resolve(count) : count) };
  const { mesh, count } = await meshOf({ add: (state) => ready(++state.count) }, { behavior });
  await mesh.ask(A, "add");
  await expect(mesh.ask(A, "add")).rejects.toThrow("snapshot() must return the value itself");
  await mesh.redeploy();
  expect(await count()).toBe(1);
});

describe("a stop", () => {
  test("keeps a batch that stopped hands on with an ask", async () => {
    const stopped = async (state, ctx) => {
      const { count } = state;
      state.count = 0;
      if (count > 0) await ctx.ask("a/other", count);
    };
    const { mesh, count } = await meshOf(
      { add: (state) => void state.count++ },
      { behavior: { stopped } },
    );
    await mesh.ask(A, "add");
    await mesh.redeploy();
    expect(await count()).toBe(1);
  });

  test("counts the messages that it drops, but not those that it keeps", async () => {
    const { mesh, warnings } = await meshOf({ slow: (_, ctx) => ctx.timers.sleep(60_000) });
    for (let i = 0; i < 2000; i++) mesh.tell(A, "slow", { volatile: true });
    for (let i = 0; i < 3; i++) mesh.tell("a/other", "slow", { volatile: true });
    for (let i = 0; i < 5; i++) mesh.tell("a/other", "slow");
    await mesh.advance(1000);
    await mesh.stop({ deadlineMs: 100 });
    expect(mesh.status().droppedAtStop).toMatchObject({
      count: 2003,
      agents: { [A]: 2000, "a/other": 3 },
    });
    expect(warnings()).toContainEqual(
      expect.stringContaining("dropped 2003 messages, most for a/actor (2000)"),
    );
  });

  test("logs the count of the events that no listener got", async () => {
    const actor = defineAgent({
      init: () => ({}),
      receive(_, count, ctx) {
        for (let i = 0; i < count; i++) ctx.emit("reading", i);
      },
    });
    const mesh = await testMesh({ agent: { actor, other: actor }, tree, log: "warn" });
    await mesh.ask(A, 1200);
    await mesh.advance(10_000);
    expect(mesh.logs().at(-1).message).toContain("have no listener");
    await mesh.stop();
    expect(mesh.logs().reduce((sum, { fields }) => sum + (fields.dropped ?? 0), 0)).toBe(1200);
  });
});

describe("a mistake is logged once", () => {
  const logged = (warnings, text) => warnings().filter((each) => each.includes(text)).length;

  test("reaching the limit of open answers", async () => {
    const { mesh, warnings } = await meshOf({ deposit }, { mailbox: { maxMessages: 4 } });
    const deposits = (length) => Promise.all(Array.from({ length }, () => mesh.ask(A, "deposit")));
    await deposits(4);
    expect(logged(warnings, "mailbox.maxMessages")).toBe(0);
    await deposits(12);
    expect(logged(warnings, "mailbox.maxMessages")).toBe(1);
  });
});

test("a later that has changed nothing answers the agent for which its own agent's turn waits", async () => {
  const { mesh } = await meshOf({
    go: (_, ctx) => ctx.ask(A, "fetch"),
    fetch: (_, ctx) => later(ctx.timers.sleep(500).then(() => ready("page"))),
    poll(state, ctx) {
      state.count++;
      return ctx.ask("a/other", "count");
    },
  });
  const page = mesh.ask("a/other", "go");
  await mesh.advance(100);
  const answers = await Promise.all([page, mesh.ask(A, "poll")]);
  expect(answers.map(({ value }) => value)).toEqual(["page", 0]);
});
