// biome-ignore-all lint/suspicious/noAssignInExpressions: one-line actions
import { describe, expect, test } from "vitest";
import { defineKind } from "../../dist/index.js";
import { account, down, start, tool } from "../support/runs.ts";

const DAY_MS = 86_400_000;

describe("a step that was begun", () => {
  test.each(["renamed", "left out"])("is a departure if it is %s", async (change) => {
    let name = "charge";
    const { mesh, job, oneWay, log, runs } = await start(async (ctx, step) => {
      await step("reserve");
      if (name !== "left out") await step(name, () => ctx.sleep(500));
      return "paid";
    });
    await oneWay.work();
    await mesh.advance(100);
    name = change;
    await mesh.crash();
    await mesh.advance(10_000);
    expect(await runs()).toMatchObject([{ error: expect.stringContaining('"charge"') }]);
    name = "charge";
    await mesh.deadLetters.replayAll();
    await mesh.settle();
    expect([await job.result(), log]).toEqual(["paid", ["reserve", "charge", "charge"]]);
  });

  test("and has failed may be left out by a retry", async () => {
    const actions = { drop: (ctx) => (ctx.state.result = "dropped") };
    const work = (ctx, step) =>
      ctx.state.result === "dropped" ? "not needed" : step("send", down);
    const { mesh, job } = await start(work, { definition: { actions } });
    await job.later();
    await mesh.advance(100);
    await job.drop();
    await mesh.advance(10_000);
    expect(await job.result()).toBe("not needed");
  });
});

test.each([
  ["one name", () => "send", ["a", "b"]],
  ["their own names", (mail) => `send ${mail}`, undefined],
])("a retry with another state does not mix up steps with %s", async (_, nameOf, expected) => {
  const sent = [];
  const state = () => ({ queue: ["a", "b"] });
  const actions = { add: (ctx) => ctx.state.queue.push("c") };
  const work = async (ctx, step) => {
    for (const mail of ctx.state.queue)
      await step(nameOf(mail), () => sent.push(mail) === 2 && down());
  };
  const { mesh, job } = await start(work, { definition: { state, actions } });
  await job.later();
  await mesh.advance(100);
  await job.add();
  await mesh.advance(10_000);
  expect(sent).toEqual(["a", "b"]);
  // The queue was read before a finished step, so an operator has to accept its change.
  const [{ agent, id }] = await mesh.named.runs.list({ status: "failed" });
  await mesh.named.runs.replay(agent, id);
  await mesh.advance(10_000);
  expect(sent).toEqual(expected ?? ["a", "b", "b", "c"]);
  expect(mesh.deadLetters.list()).toHaveLength(expected ? 1 : 0);
});

describe("a tool's changes to the transaction", () => {
  const changes = {
    state: (ctx) => void (ctx.state.mark = 1),
    "state after an await": async (ctx) => void (ctx.state.mark = await ctx.sleep(5).then(() => 1)),
    "a kept reference": (_, state) => void (state.mark = 1),
    "a one-way call": (ctx) => ctx.get(account, "b", { oneWay: true }).debit(1),
  };

  test.each(Object.keys(changes))("are made again after a crash: %s", async (name) => {
    const { mesh, job, oneWay, balance } = await start(async (ctx) => {
      const { state } = ctx;
      await tool(ctx, "change", () => changes[name](ctx, state));
      await ctx.sleep(5000);
      return state.mark ?? 0;
    });
    await oneWay.work();
    await mesh.advance(500);
    await mesh.crash();
    await mesh.advance(10_000);
    expect((await job.result()) + (100 - (await balance()))).toBe(1);
  });

  test("are not those that the action makes while a step runs", async () => {
    const { mesh, job, oneWay, log } = await start(async (ctx, step) => {
      ctx.state.done = [];
      const read = (ms) => ctx.sleep(ms).then(() => ctx.state.done.length);
      const work = async (ms) => ctx.state.done.push(await step(`step ${ms}`, () => read(ms)));
      await Promise.all([10, 20, 30].map(work));
      await ctx.sleep(5000);
      return ctx.state.done;
    });
    await oneWay.work();
    await mesh.advance(500);
    await mesh.crash();
    await mesh.advance(10_000);
    expect([await job.result(), log.length]).toEqual([[0, 1, 2], 3]);
  });
});

test("a model's events that were acted on replay, and its answer then begins again", async () => {
  let requests = 0;
  const script = () => (++requests === 1 ? "one two three four five six" : "a b");
  const { mesh, job, oneWay, balance } = await start(
    async (ctx) => {
      let [draft, events] = ["", 0];
      for await (const event of ctx.llm.stream("Write.")) {
        draft = event.type === "restart" ? "" : draft + event.text;
        await ctx.get(account, "b").debit(1, event);
        events++;
        await ctx.sleep(400);
      }
      await ctx.sleep(20_000);
      return [draft, events];
    },
    { llm: { script } },
  );
  await oneWay.work();
  for (const ms of [1000, 10_000]) {
    await mesh.advance(ms);
    await mesh.crash();
  }
  await mesh.advance(30_000);
  const [draft, events] = await job.result();
  expect([draft, requests, await balance()]).toEqual(["a b", 2, 100 - events]);
  expect(events).toBeGreaterThan(3);
});

describe("an agent does not exist", () => {
  const keysOf = async (mesh, kind) => {
    const keys = [];
    for await (const { key } of mesh.find(kind)) keys.push(key);
    return keys;
  };

  test.each([{}, { idempotencyKey: "k" }, { oneWay: true }])(
    "after its first run has failed, called with %o",
    async (options) => {
      let isDown = true;
      const { mesh, get, runs } = await start(
        async (ctx, step) => {
          await step("check", () => ctx.sleep(500));
          return isDown ? down() : "signed up";
        },
        { definition: { index: (state) => state } },
      );
      get(options).work().catch(String);
      await mesh.advance(100);
      expect(await runs()).toHaveLength(1);
      await mesh.advance(1000);
      for (const _ of ["loaded", "after a crash"]) {
        expect(await keysOf(mesh, "job")).toEqual([]);
        expect((await mesh.all("job", { stored: true }).peek()).selected).toBe(0);
        await expect(get({ create: false }).result()).rejects.toThrow("does not exist");
        await mesh.crash();
      }
      isDown = false;
      await (options.oneWay ? mesh.deadLetters.replayAll() : get(options).work());
      await mesh.settle();
      expect([await keysOf(mesh, "job"), await runs()]).toEqual([["a"], []]);
      expect((await mesh.all("job").peek()).selected).toBe(1);
    },
  );

  test("after a run's call has destroyed it, which a crash does not repeat", async () => {
    const cart = defineKind({
      state: () => ({ items: [] }),
      index: () => ({}),
      actions: {
        add: (ctx, item) => ctx.state.items.push(item),
        take: (ctx) => ctx.destroy() ?? ctx.state.items,
      },
    });
    const { mesh, job, oneWay } = await start(
      async (ctx) => {
        const items = await ctx.get(cart, "c").take();
        await ctx.sleep(900);
        return items;
      },
      { kinds: { cart } },
    );
    await mesh.get("cart", "c").add("book");
    await oneWay.work();
    for (const _ of [1, 2]) {
      await mesh.advance(500);
      await mesh.crash();
    }
    expect([await job.peek(), await keysOf(mesh, "cart")]).toEqual([["book"], []]);
    await mesh.advance(3 * DAY_MS);
    expect(await mesh.named.stored("cart")).toEqual([]);
  });
});
