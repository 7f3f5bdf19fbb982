// What becomes of a stored agent's messages, timers and events when a turn or the process does not finish, in virtual time.
import { once } from "node:events";
import { expect, test } from "vitest";
import { defineAgent, ready, refuse } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const [ONE, TWO] = ["line/meter-1", "line/meter-2"];

/** Meters that add the numbers which they get, and otherwise run the handler that a message names. */
async function meshOf(handlers, { behavior = {}, group = {}, count = 2, log = "silent" } = {}) {
  const meter = defineAgent({
    init: () => ({ sum: 0 }),
    receive(state, message, ctx) {
      if (typeof message !== "number") return handlers[message](state, ctx);
      state.sum += message;
      return ready(state.sum);
    },
    snapshot: (state) => state,
    restore: (state) => state,
    ...behavior,
  });
  const tree = { line: { ...group, agents: { meter: count } } };
  const mesh = await testMesh({ agent: { meter }, tree, log });
  const sumOf = async (agent) => (await mesh.ask(agent, 0)).value;
  return { mesh, sumOf };
}

test("a transfer that gives up at its deadline leaves neither its debit nor its credit", async () => {
  const { mesh, sumOf } = await meshOf({
    async transfer(state, ctx) {
      await once(ctx.signal, "abort");
      state.sum -= 30;
      ctx.tell(TWO, 30);
      ctx.signal.throwIfAborted();
    },
  });
  mesh.tell(ONE, "transfer", { ttlMs: 100 });
  await mesh.advance(500);
  expect([await sumOf(ONE), await sumOf(TWO)]).toEqual([0, 0]);
  expect(mesh.deadLetters.list()).toMatchObject([{ reason: "expired" }]);
});

test("a stop leaves the tells that wait to the next start, in their order", async () => {
  const { mesh, sumOf } = await meshOf({
    async double(state, ctx) {
      await ctx.timers.sleep(1000);
      state.sum *= 2;
    },
  });
  for (let i = 0; i < 20; i++) for (const message of ["double", 1]) mesh.tell(ONE, message);
  await mesh.redeploy();
  await mesh.settle();
  expect(await sumOf(ONE)).toBe(2 ** 20 - 1);
});

test.each([true, false])(
  "a tell with durable: %s that a sibling's crash cuts short is a dead letter, which can be replayed",
  async (durable) => {
    const handlers = {
      slow: (state, ctx) => ctx.timers.sleep(1000).then(() => void state.sum++),
      crash() {
        throw new Error("broken");
      },
    };
    const { mesh, sumOf } = await meshOf(handlers, { group: { strategy: "one-for-all" } });
    mesh.tell(ONE, "slow", { durable });
    await mesh.advance(200);
    await expect(mesh.ask(TWO, "crash")).rejects.toThrow("broken");
    await mesh.settle();
    const letters = mesh.deadLetters.list();
    expect(letters).toMatchObject([{ reason: "failed", message: "slow" }]);
    await mesh.deadLetters.replay(letters[0].id);
    await mesh.settle();
    expect(await sumOf(ONE)).toBe(1);
  },
);

test("a finished turn's timer outlasts another message's refusal, although restore sets a timer", async () => {
  const restore = (state, ctx) => {
    ctx.timers.every(60_000, 0);
    return state;
  };
  const handlers = {
    open: (_, ctx) => void ctx.timers.once(500, 7),
    refused(state) {
      state.sum++;
      throw refuse("NO", "no");
    },
  };
  const { mesh, sumOf } = await meshOf(handlers, { behavior: { restore } });
  await mesh.ask(ONE, "open");
  await expect(mesh.ask(ONE, "refused")).rejects.toMatchObject({ code: "NO" });
  await mesh.advance(1000);
  expect(await sumOf(ONE)).toBe(7);
});

test("the first listener gets the events of all agents' starts", async () => {
  const init = (ctx) => {
    for (let i = 0; i < 30; i++) ctx.emit("started");
    return { sum: 0 };
  };
  const { mesh } = await meshOf({}, { behavior: { init }, count: 100 });
  await mesh.advance(100);
  let count = 0;
  mesh.on("emit", () => count++);
  await mesh.advance(100);
  expect(count).toBe(3000);
});

test.each([
  ["a broadcast", (mesh) => mesh.broadcast(5)],
  [
    "an observation",
    (mesh) => {
      mesh.tell(ONE, 5);
      return mesh.scatterGather({ verb: "observe", payload: 0 });
    },
  ],
])("a crash undoes no change that the result of %s may have shown", async (_, call) => {
  const { mesh, sumOf } = await meshOf({});
  await call(mesh);
  await mesh.crash();
  expect(await sumOf(ONE)).toBe(5);
});

test("the events of acts that store nothing arrive at T despite a crash", async () => {
  const lamp = defineAgent({ init() {}, receive() {}, act: (_, __, ctx) => ctx.emit("on") });
  const tree = { street: { agents: { lamp: 5 } } };
  const mesh = await testMesh({ agent: { lamp }, tree, log: "silent" });
  const events = [];
  mesh.on("emit", ({ redelivered }) => events.push([redelivered, mesh.wallMs >= at - 1]));
  const at = mesh.wallMs + 2000;
  mesh.cascade({ payload: 1, at, aheadMs: 1500 }).catch(() => {});
  await mesh.advance(1000);
  await mesh.crash();
  await mesh.advance(2000);
  expect(events).toEqual(Array(5).fill([true, true]));
});

test("an event is repeated after a crash or a stop until its listener's promise has resolved", async () => {
  const { mesh } = await meshOf({ sell: (state, ctx) => ctx.emit("sold", ++state.sum) });
  const calls = [];
  mesh.on("emit", ({ redelivered }) => {
    calls.push(redelivered);
    return calls.length < 3 ? new Promise(() => {}) : Promise.resolve();
  });
  await mesh.ask(ONE, "sell");
  for (const restart of ["crash", "redeploy", "crash", "redeploy"]) {
    // For its first minute, a process keeps repeated events for listeners that are added late.
    await mesh.advance(63_000);
    await mesh[restart]();
  }
  expect(calls).toEqual([undefined, true, true]);
});

test("a listener that fails on a repeat does not end the process, and gets that event again", async () => {
  const { mesh } = await meshOf(
    { sell: (state, ctx) => ctx.emit("sold", ++state.sum) },
    { log: "error" },
  );
  let calls = 0;
  mesh.on("emit", () => {
    if (++calls > 1) throw new Error("no such product");
    return new Promise(() => {});
  });
  await mesh.ask(ONE, "sell");
  await mesh.crash();
  await mesh.advance(3000);
  expect(JSON.stringify(mesh.logs())).toContain("no such product");
  const before = calls;
  await mesh.redeploy();
  expect(calls).toBe(before + 1);
});

test("a restart by hand reports the turn that it interrupts, whose letter outlasts a stop", async () => {
  const { mesh, sumOf } = await meshOf({
    slow: (state, ctx) => ctx.timers.sleep(1000).then(() => void state.sum++),
  });
  mesh.tell(ONE, "slow");
  await mesh.advance(100);
  await mesh.restart(ONE);
  await mesh.settle();
  expect(mesh.incidents()).toMatchObject([{ subject: ONE, decision: "abort" }]);
  await mesh.redeploy();
  await mesh.redeploy();
  expect(mesh.deadLetters.list()).toMatchObject([{ reason: "failed", target: ONE }]);
  await mesh.deadLetters.replayAll();
  await mesh.settle();
  await mesh.redeploy();
  expect([await sumOf(ONE), mesh.deadLetters.list()]).toEqual([1, []]);
});

test("the letter of a refused tell outlasts a stop, and can be replayed after the repair", async () => {
  let isRepaired = false;
  const { mesh, sumOf } = await meshOf({
    add: (state) => (isRepaired ? void state.sum++ : refuse("NOT_YET", "wait for the repair")),
  });
  mesh.tell(ONE, "add");
  await mesh.settle();
  await mesh.redeploy();
  expect(mesh.deadLetters.list()).toMatchObject([{ reason: "refused", target: ONE }]);
  isRepaired = true;
  await mesh.deadLetters.replayAll();
  await mesh.settle();
  await mesh.redeploy();
  expect([await sumOf(ONE), mesh.deadLetters.list()]).toEqual([1, []]);
});
