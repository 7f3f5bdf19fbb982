// When the timer of `ctx.timers.idle` fires, in virtual time.
import { describe, expect, test } from "vitest";
import { defineAgent, later, ready, refuse } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";
import type { ActorContext, Timer } from "../../index.ts";

const SENSOR = "site/sensor";
const SECOND = 1000;

/**
 * One stored agent. `run` gives it a turn with the test's code. `fired` lists its other messages, each with the whole seconds
 * since the start. `onStart` is called in `init` and `restore`.
 */
async function start(onStart = (_ctx) => {}) {
  const fired = [];
  const works = [];
  let startMs = 0;
  const receive = (state, message, ctx) => {
    if (message?.work !== undefined) return works[message.work](ctx, state);
    fired.push([Math.round((mesh.nowMs - startMs) / SECOND), message]);
  };
  const child = defineAgent({ init: () => ({}), receive });
  const hook = (state, ctx) => {
    onStart(ctx);
    return state;
  };
  const sensor = defineAgent({
    init: (ctx) => hook({ readings: 0 }, ctx),
    receive,
    snapshot: (state) => state,
    restore: hook,
  });
  const tree = { site: { agents: { sensor: 1 } } };
  const mesh = await testMesh({ agent: { sensor }, tree, log: "silent" });
  startMs = mesh.nowMs;
  const run = (work, target = SENSOR) =>
    mesh.ask(target, { work: works.push(work) - 1 }, { timeoutMs: 600 * SECOND });
  return {
    mesh,
    child,
    fired,
    run,
    idle: (seconds, message = "silent", target = SENSOR) =>
      run((ctx) => void ctx.timers.idle(seconds * SECOND, message), target),
    advanceTo: (seconds) => mesh.advance(startMs + seconds * SECOND - mesh.nowMs),
    [Symbol.asyncDispose]: () => mesh.stop(),
  };
}

const listen = (ctx) => ctx.timers.idle(10 * SECOND, "silent");

test("fires once after the last call, whatever other messages arrive, and again after another call", async () => {
  await using t = await start();
  for (const second of [0, 6, 12, 18]) {
    await t.advanceTo(second);
    await t.idle(10);
  }
  await t.advanceTo(25);
  await t.run(() => ready("a dashboard asks"));
  await t.advanceTo(100);
  await t.idle(10);
  await t.advanceTo(200);
  expect(t.fired).toEqual([
    [28, "silent"],
    [110, "silent"],
  ]);
});

test.each([
  ["shorter", [10, 2], 3],
  ["longer", [10, 50], 51],
  ["longer and then a shorter", [10, 50, 20], 22],
  ["longer and then the shortest", [10, 50, 0], 2],
])("a %s delay counts from its call", async (_, delays, expected) => {
  await using t = await start();
  for (const [second, delay] of delays.entries()) {
    await t.advanceTo(second);
    await t.idle(delay);
  }
  await t.advanceTo(100);
  expect(t.fired).toEqual([[expected, "silent"]]);
});

test("a call replaces a message that already waits in the mailbox", async () => {
  await using t = await start(listen);
  await t.run(async (ctx) => {
    await ctx.timers.sleep(15 * SECOND);
    listen(ctx);
  });
  await t.advanceTo(100);
  expect(t.fired).toEqual([[25, "silent"]]);
  expect(await t.mesh.deadLetters.list()).toEqual([]);
});

test.each([
  ["a", "b"],
  [0, -0],
  [{ a: 1 }, { a: 1, b: undefined }],
  [{ a: 1, b: undefined }, { a: 1 }],
  [{ a: undefined }, { b: undefined }],
  [{ a: { b: [1, 2] } }, { a: { b: [1, 3] } }],
  [[1], [1, 2]],
  [[], {}],
  [{}, []],
  [{}, null],
  [{}, new Map([[1, 2]])],
  [new Date(1), new Date(2)],
])("the message %o is replaced by %o", async (first, second) => {
  await using t = await start();
  await t.idle(10, first);
  await t.advanceTo(5);
  await t.idle(10, second);
  await t.advanceTo(100);
  expect(t.fired).toStrictEqual([[15, second]]);
});

test("the message is what it was at the last call", async () => {
  await using t = await start();
  const message = { last: { celsius: 1 } };
  await t.idle(10, message);
  message.last.celsius = 2;
  await t.idle(10, message);
  message.last.celsius = 3;
  await t.advanceTo(100);
  expect(t.fired).toEqual([[10, { last: { celsius: 2 } }]]);
});

test("the result of any call cancels the current timer, and no other", async () => {
  await using t = await start();
  let timer: Timer;
  await t.run((ctx) => {
    timer = listen(ctx);
    ctx.timers.once(20 * SECOND, "silent");
  });
  await t.idle(10, "other");
  await t.run(() => {
    timer.cancel();
    timer.cancel();
  });
  await t.advanceTo(30);
  await t.idle(10);
  await t.advanceTo(100);
  expect(t.fired).toEqual([
    [20, "silent"],
    [40, "silent"],
  ]);
});

test.each([
  [-1, "silent", "delayMs"],
  [Number.NaN, "silent", "delayMs"],
  [2 ** 41, "silent", "delayMs"],
  ["10", "silent", "delayMs"],
  [SECOND, { call() {} }, "message.call"],
])("idle(%o, %o) throws and keeps the earlier timer", async (delayMs, message, field) => {
  await using t = await start(listen);
  await t.run((ctx) => void expect(() => ctx.timers.idle(delayMs, message)).toThrow(field));
  await t.advanceTo(100);
  expect(t.fired).toEqual([[10, "silent"]]);
});

describe("a rollback", () => {
  async function runRefused(t, work) {
    const answer = t.run(async (ctx, state) => {
      state.readings++;
      await work(ctx);
      throw refuse("bad reading");
    });
    await expect(answer).rejects.toThrow("bad reading");
  }

  test.each([
    ["postponed it", [[10, "silent"]]],
    ["hastened it", [[1, "silent"]]],
    ["replaced it", [[10, "other"]]],
    [
      "called it often",
      [
        [10, "silent"],
        [20, "silent"],
        [1, "other"],
        [30, "other"],
      ],
    ],
  ])("continues the earlier timer, if the turn has %s", async (_, calls) => {
    await using t = await start();
    await t.idle(10);
    await t.advanceTo(2);
    await t.idle(10);
    await t.advanceTo(5);
    const work = (ctx) => calls.map(([delay, message]) => ctx.timers.idle(delay * SECOND, message));
    await runRefused(t, work);
    await t.advanceTo(100);
    expect(t.fired).toEqual([[12, "silent"]]);
  });

  test("cancels the first timer", async () => {
    await using t = await start();
    await runRefused(t, (ctx) => [listen(ctx), listen(ctx)]);
    await t.advanceTo(100);
    expect(t.fired).toEqual([]);
  });

  test("delivers the waiting message that the turn had replaced", async () => {
    await using t = await start();
    await t.idle(10);
    await runRefused(t, (ctx) => ctx.timers.sleep(15 * SECOND).then(() => listen(ctx)));
    await t.advanceTo(100);
    expect(t.fired).toEqual([[15, "silent"]]);
  });

  test("keeps the calls of earlier turns", async () => {
    await using t = await start();
    await t.idle(10);
    await t.advanceTo(5);
    await t.idle(10);
    await runRefused(t, (ctx) => ctx.timers.once(SECOND, "undone"));
    await t.advanceTo(100);
    expect(t.fired).toEqual([[15, "silent"]]);
  });

  test("leaves only the timer of restore, if that starts one", async () => {
    await using t = await start(listen);
    await t.idle(10);
    await t.advanceTo(5);
    await runRefused(t, (ctx) => ctx.timers.idle(SECOND, "undone"));
    await t.advanceTo(100);
    expect(t.fired).toEqual([[15, "silent"]]);
  });

  test("keeps a handler's timer, if restore starts only others", async () => {
    let starts = 0;
    await using t = await start((ctx) =>
      starts++ === 0 ? listen(ctx) : ctx.timers.once(50 * SECOND, "restored"),
    );
    await t.idle(10);
    await runRefused(t, () => {});
    await t.advanceTo(100);
    expect(t.fired).toEqual([
      [10, "silent"],
      [50, "restored"],
    ]);
  });

  test("keeps the call of another message's later", async () => {
    await using t = await start();
    await Promise.all([
      // The rollback fails this promise, but leaves its timers.
      t
        .run((ctx) => later(ctx.timers.sleep(3 * SECOND).then(() => void listen(ctx))))
        .catch(() => {}),
      runRefused(t, (ctx) => listen(ctx) && ctx.timers.sleep(5 * SECOND)),
    ]);
    await t.advanceTo(100);
    expect(t.fired).toEqual([[13, "silent"]]);
  });
});

describe.each([
  ["a restart", (mesh) => mesh.restart(SENSOR)],
  ["a worker's death", (mesh) => mesh.crashWorker(SENSOR)],
  ["a crash", (mesh) => mesh.crash()],
])("after %s", (_, fail) => {
  test("only the timer of restore fires", async () => {
    await using t = await start((ctx) => ctx.timers.idle(100 * SECOND, "restored"));
    let old: { timer: Timer; ctx: ActorContext };
    await t.run((ctx) => {
      old = { timer: ctx.timers.idle(50 * SECOND, "old"), ctx };
    });
    await fail(t.mesh);
    await t.advanceTo(20);
    old.timer.cancel();
    old.ctx.timers.idle(SECOND, "old");
    await t.advanceTo(300);
    expect(t.fired).toEqual([[expect.closeTo(100, -1), "restored"]]);
  });
});

test("a child has its own timer, which a freeze postpones and its stop ends", async () => {
  await using t = await start(listen);
  const spawn = async () => (await t.run((ctx) => ready(ctx.spawn(t.child)))).value;
  const [kept, stopped] = [await spawn(), await spawn()];
  for (const second of [0, 5]) {
    await t.advanceTo(second);
    await t.idle(10, "kept", kept);
    await t.idle(10, "stopped", stopped);
  }
  await t.run((ctx) => ctx.stop(stopped));
  await t.mesh.freeze("all", { file: false });
  await t.advanceTo(25);
  await t.mesh.thaw();
  await t.advanceTo(100);
  expect(t.fired).toEqual([
    [30, "silent"],
    [35, "kept"],
  ]);
});

test("an agent has one timer, however often it calls", async () => {
  await using t = await start(listen);
  await t.run((ctx) => {
    // More than a thread may have.
    for (let i = 0; i < 2 ** 22 + 1; i++) ctx.timers.idle(10 * SECOND, i);
  });
  expect((await t.mesh.freeze("all", { file: false })).preserved.timers).toBe(1);
  await t.mesh.thaw();
});

test("a call during a freeze is not postponed by the thaw", async () => {
  await using t = await start();
  let outside: ActorContext;
  await t.run((ctx) => {
    outside = ctx;
    listen(ctx);
  });
  await t.mesh.freeze("all", { file: false });
  await t.advanceTo(50);
  listen(outside);
  await t.advanceTo(55);
  await t.mesh.thaw();
  await t.advanceTo(200);
  expect(t.fired).toEqual([[60, "silent"]]);
});
