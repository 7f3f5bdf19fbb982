// biome-ignore-all lint/suspicious/noAssignInExpressions: one-line actions
import { describe, expect, test } from "vitest";
import { defineKind, MeshError } from "../../dist/index.js";
import { account, down, start, storedRows, trip } from "../support/runs.ts";

const DAY_MS = 86_400_000;
const REFUNDED = "refunded: MESH_CANCELLED";
const codeOf = (call) => call.catch(({ code }) => code);

describe("an interrupting call", () => {
  const owned = {
    allow: ({ state, caller }, { action }) => action === "work" || state.owner === caller.user,
  };
  const ownedTrip = (ctx, step) => {
    ctx.state.owner = ctx.caller.user;
    return trip(ctx, step);
  };

  test.each([500, DAY_MS])("is judged by the state so far, after %i ms", async (ms) => {
    const { mesh, get, log } = await start(ownedTrip, { definition: owned });
    await get({ oneWay: true, user: "ada" }).work();
    await mesh.advance(ms);
    expect(await codeOf(get({ user: "eve" }).cancel())).toBe("MESH_FORBIDDEN");
    await get({ user: "eve", oneWay: true }).cancel();
    expect(await codeOf(get({ user: "ada" }).change("text"))).toBe("MESH_INVALID_INPUT");
    expect(log).not.toContain("refund");
    expect(await get({ user: "ada" }).cancel()).toBe(REFUNDED);
    expect([await storedRows(mesh, "job:a"), mesh.deadLetters.list()]).toEqual([0, []]);
  });

  test.each([500, DAY_MS])(
    "of `all` is judged so too, and shows a stranger nothing (%i ms)",
    async (ms) => {
      const { mesh, get, log } = await start(ownedTrip, { definition: owned });
      const cancel = (options) => mesh.all("job", { stored: true, ...options }).cancel();
      await get({ oneWay: true, user: "ada" }).work();
      await mesh.advance(ms);
      for (const timeoutMs of [1, 30_000])
        expect((await cancel({ user: "eve", timeoutMs })).outcomes.size).toBe(0);
      expect(log).not.toContain("refund");
      expect([...(await cancel({ user: "ada" })).values]).toEqual([["a", REFUNDED]]);
    },
  );

  test("keeps its verdict when the run's state is rolled back, also through a crash", async () => {
    const actions = { mark: { interrupts: true, run: (ctx) => (ctx.state.result = "marked") } };
    const work = (ctx, step) => ownedTrip(ctx, step).then(down);
    const { mesh, get, job } = await start(work, { definition: { ...owned, actions } });
    await get({ oneWay: true, user: "ada" }).work();
    await mesh.advance(500);
    await get({ oneWay: true, user: "ada" }).mark();
    await mesh.advance(500);
    await mesh.crash();
    await mesh.advance(10_000);
    expect(await job.result()).toBe("marked");
  });

  test.each(["crash", "crashWorker"])("hits no second run after a %s", async (fault) => {
    const { mesh, oneWay, log, runs } = await start(trip);
    await oneWay.work();
    await oneWay.work();
    await mesh.advance(500);
    await oneWay.cancel();
    await mesh.advance(10_000);
    await mesh[fault]();
    await mesh.advance(20_000);
    expect(log.filter((name) => name === "refund")).toHaveLength(1);
    expect(await runs()).toMatchObject([{ status: "open" }]);
  });

  test("that a client resends hits no later run, even if it hit none at first", async () => {
    const { mesh, oneWay, log } = await start(trip);
    const client = await mesh.connect({ latencyMs: 100 });
    const cancelled = client.get("job", "a").cancel();
    await mesh.advance(150);
    client.cut();
    await oneWay.work();
    client.restore();
    await mesh.advance(25_000);
    cancelled.catch(String);
    expect(log).toEqual(["charge", "hotel"]);
  });

  test("with a key hits nothing while the store cannot tell whether it is a repeat", async () => {
    const { mesh, get, oneWay, log } = await start(trip);
    const cancel = (idempotencyKey) => get({ idempotencyKey, oneWay: true }).cancel();
    await cancel("first");
    await mesh.advance(600_000);
    await oneWay.work();
    await mesh.advance(500);
    const { store } = mesh.named;
    store.rows = () => Promise.reject(new MeshError("MESH_STORE", "the store is down"));
    await cancel("first");
    await mesh.advance(10_000);
    expect(log).toEqual(["charge", "hotel"]);
    await cancel("second");
    await mesh.advance(10_000);
    delete store.rows;
    await mesh.advance(10_000);
    expect(log).toEqual(["charge", "hotel", "refund"]);
  });

  test.each(["times out", "aborts"])(
    "that has hit a run runs although its caller %s",
    async (how) => {
      const mark = async (ctx) => {
        await ctx.sleep(100);
        ctx.state.result = "marked";
      };
      const work = (ctx, step) => trip(ctx, step).then(() => ctx.sleep(600_000));
      const definition = { actions: { mark: { interrupts: true, run: mark } } };
      const { mesh, get, job, oneWay } = await start(work, { definition });
      const caller = new AbortController();
      await oneWay.work();
      await mesh.advance(500);
      const marked = codeOf(get({ signal: caller.signal }).mark());
      await mesh.advance(1000);
      if (how === "aborts") caller.abort({ code: "aborted" });
      await mesh.advance(DAY_MS);
      expect(await marked).toBe(how === "aborts" ? "aborted" : "MESH_TIMEOUT");
      expect(await job.result()).toBe("marked");
    },
  );

  test.each(["scheduled", "all", "all at T", "backlog", "backlog and crash"])(
    "comes by way of %s",
    async (way) => {
      const actions = { limit: (ctx) => ctx.schedule.after(DAY_MS, "cancel") };
      const options = { definition: { actions }, mailbox: { maxMessages: 16 } };
      const { mesh, job, oneWay } = await start(trip, options);
      await (way === "scheduled" ? job.limit() : job.peek());
      await oneWay.work();
      await mesh.advance(way === "scheduled" ? DAY_MS + 10_000 : 200_000);
      if (way.startsWith("all"))
        await mesh.all("job", { stored: true, ...(way !== "all" && { at: "in 2s" }) }).cancel();
      if (way.startsWith("backlog")) {
        const sent = Array.from({ length: 200 }, () => oneWay.peek());
        await Promise.all([...sent, oneWay.cancel()]);
        if (way !== "backlog") await mesh.crash();
      }
      await mesh.advance(10_000);
      expect(await job.result()).toBe(REFUNDED);
    },
  );

  test.each(["in a step", "between steps"])("cancels a generator %s", async (when) => {
    const actions = {
      async *count(ctx) {
        try {
          for (let n = 0; ; n++) yield await ctx.sleep(n * DAY_MS);
        } finally {
          ctx.state.result = "closed";
        }
      },
    };
    const { mesh, job } = await start(trip, { definition: { actions } });
    const stream = job.count();
    await stream.next();
    const next = when === "in a step" ? codeOf(stream.next()) : undefined;
    await mesh.advance(100);
    await job.cancel();
    expect([await (next ?? codeOf(stream.next())), await job.result()]).toEqual([
      "MESH_CANCELLED",
      "closed",
    ]);
  });

  const refunding = (options) => async (ctx, step) => {
    await step("hotel", down).catch(() => step("refund", () => ctx.sleep(5000), options));
    return "refunded";
  };

  test("waits for a step that is not cancellable, also through a crash", async () => {
    const { mesh, job, oneWay } = await start(refunding({ cancellable: false }));
    await oneWay.work();
    await mesh.advance(500);
    await oneWay.cancel();
    await mesh.advance(500);
    await mesh.crash();
    expect(await job.peek()).toBe("refunded");
  });

  test("that cuts a refund leaves a failed run, whose replay finishes the refund", async () => {
    const { mesh, get, job, log, runs } = await start(refunding({}));
    const keyed = () => codeOf(get({ idempotencyKey: "k" }).work());
    const first = keyed();
    await mesh.advance(500);
    await job.cancel();
    expect([await first, await keyed()]).toEqual(["MESH_CANCELLED", "MESH_CANCELLED"]);
    expect(await runs()).toMatchObject([{ status: "failed" }]);
    await mesh.deadLetters.replayAll();
    await mesh.advance(10_000);
    expect([await job.result(), log]).toEqual(["refunded", ["hotel", "refund", "refund"]]);
  });
});

describe("a caller's signal", () => {
  test("cancels the run of a client's call that was resent after a crash", async () => {
    const { mesh, job } = await start(trip);
    const client = await mesh.connect();
    const caller = new AbortController();
    client.get("job", "a", { signal: caller.signal }).work().catch(String);
    await mesh.advance(1000);
    await mesh.crash();
    await mesh.advance(10_000);
    caller.abort();
    await mesh.advance(10_000);
    expect(await job.result()).toBe(REFUNDED);
  });

  test.each([
    ["the run that its key joins", "k", REFUNDED],
    ["no other run", "other", "none"],
  ])("of a waiting call cancels %s", async (_, idempotencyKey, result) => {
    const { mesh, get, job } = await start(trip);
    const caller = new AbortController();
    await get({ idempotencyKey: "k", oneWay: true }).work();
    get({ idempotencyKey, signal: caller.signal }).work().catch(String);
    await mesh.advance(1000);
    caller.abort();
    await mesh.advance(10_000);
    expect(await job.result()).toBe(result);
  });
});

describe("a child", () => {
  /** `job:a` awaits `job:hotel`, which sleeps for `ms`. */
  const booking =
    (ms, { options = {}, call = (book) => book(), confirm = () => {} } = {}) =>
    async (ctx, step, isHotel) => {
      if (isHotel) {
        await ctx.sleep(ms).catch(async (error) => {
          await step("release", () => ctx.sleep(3000));
          throw error;
        });
        await step("confirm", () => confirm(ctx), { cancellable: false });
        return "room";
      }
      const book = () => ctx.get("job", "hotel", options).work(true);
      return call(book, step).catch(({ code, message }) => step("refund", () => code ?? message));
    };

  test.each([33_000, 90 * DAY_MS])("may take %i ms, unloaded with its parent", async (ms) => {
    const { mesh, job, oneWay, log, runs } = await start(booking(ms));
    await oneWay.work();
    await mesh.advance(ms - 10_000);
    if (ms > DAY_MS) expect((await mesh.named.counts()).job.active).toBe(0);
    await mesh.advance(20_000);
    expect([await job.result(), log, await runs()]).toEqual(["room", ["confirm"], []]);
    expect(mesh.deadLetters.list()).toEqual([]);
  });

  test("that fails after a long sleep gives its error without another attempt", async () => {
    const { mesh, job, oneWay, log } = await start(booking(DAY_MS, { confirm: down }));
    await oneWay.work();
    await mesh.advance(2 * DAY_MS);
    expect([await job.result(), log]).toEqual(["down", ["confirm", "refund"]]);
  });

  test("that ends early wakes its parent", async () => {
    const { mesh, job, oneWay } = await start(booking(90 * DAY_MS));
    await oneWay.work();
    await mesh.advance(DAY_MS);
    await mesh.get("job", "hotel").cancel();
    await mesh.advance(1000);
    expect(await job.result()).toBe("MESH_CANCELLED");
  });

  const inStep = (book, step) => step("outer", book, { timeoutMs: 2000, attempts: 2 });
  test.each([
    ["a cancellation", {}, {}, "MESH_CANCELLED"],
    ["a cancellation after a crash", {}, {}, "MESH_CANCELLED"],
    ["a cancellation while both are unloaded", {}, {}, "MESH_CANCELLED"],
    [
      "a cancellation of the step around it",
      { call: (book, step) => step("outer", book) },
      {},
      "MESH_CANCELLED",
    ],
    ["a timeout", { options: { timeoutMs: DAY_MS / 2 } }, {}, "MESH_TIMEOUT"],
    ["a timeout of the step around it", { call: inStep }, {}, "MESH_STEP_TIMEOUT"],
    ["a deadline", {}, { deadlineMs: 10_000 }, "MESH_DEADLINE"],
  ])("has ended before its parent gets %s", async (name, how, definition, code) => {
    const { mesh, job, oneWay, log } = await start(booking(DAY_MS, how), { definition });
    await oneWay.work();
    await mesh.advance(name.endsWith("unloaded") ? 600_000 : 500);
    if (name.endsWith("crash")) await mesh.crash();
    if (code === "MESH_CANCELLED") await oneWay.cancel();
    await mesh.advance(1000);
    expect(log).not.toContain("refund");
    await mesh.advance(2 * DAY_MS);
    expect([await job.result(), log.filter((each) => each !== "outer")]).toEqual([
      code,
      ["release", "refund"],
    ]);
  });

  test.each([false, true])(
    "that finishes after all gives its result (crash: %s)",
    async (crashes) => {
      const { mesh, job, oneWay } = await start(booking(0, { confirm: (ctx) => ctx.sleep(5000) }));
      await oneWay.work();
      await mesh.advance(500);
      await oneWay.cancel();
      await mesh.advance(500);
      if (crashes) await mesh.crash();
      expect(await job.peek()).toBe("room");
    },
  );

  test.each(["MESH_TIMEOUT", "MESH_CANCELLED"])(
    "that has not begun never does: %s",
    async (code) => {
      const actions = { block: (ctx) => ctx.sleep(100_000) };
      const { mesh, job, oneWay, log } = await start(booking(0), { definition: { actions } });
      await mesh.get("job", "hotel", { oneWay: true }).block();
      await oneWay.work();
      await mesh.advance(500);
      await mesh.crashWorker("job:a");
      if (code === "MESH_CANCELLED") await oneWay.cancel();
      await mesh.advance(40_000);
      expect(await job.result()).toBe(code);
      await mesh.advance(200_000);
      expect(log).toEqual(["refund"]);
    },
  );

  test.each(["all", "delegate"])("of ctx.%s takes effect once through a crash", async (verb) => {
    const slow = defineKind({
      state: () => ({ paid: 0 }),
      actions: {
        open: (ctx) => void (ctx.state.isOpen = true),
        async pay(ctx) {
          await ctx.get(account, "b").debit(1);
          if (ctx.key !== "x" || verb === "delegate") await ctx.sleep(2000);
          return ++ctx.state.paid;
        },
      },
    });
    const work = (ctx) =>
      ctx[verb](slow)
        .pay()
        .then((result) => result.ready ?? result);
    const { mesh, job, oneWay, balance } = await start(work, { kinds: { slow } });
    for (const key of "xyz") await mesh.get("slow", key).open();
    await oneWay.work();
    await mesh.advance(500);
    await mesh.crash();
    await mesh.advance(20_000);
    expect([await job.result(), await balance()]).toEqual(verb === "all" ? [3, 97] : [1, 99]);
  });
});
