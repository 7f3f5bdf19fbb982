import { describe, expect, test } from "vitest";
import { defineKind, MeshError } from "../../dist/index.js";
import { account, down, start, storedRows, trip } from "../support/runs.ts";

describe("a run belongs to its agent", () => {
  const slow = async (ctx, step) => {
    await ctx.get(account, "b").debit(10);
    await step("slow", () => ctx.sleep(5000));
    await step("last");
    return ctx.signal.aborted ? "aborted" : "done";
  };

  test("its caller's timeout ends only the waiting, and a repeat joins it", async () => {
    const { get, log, balance } = await start(slow);
    const keyed = (timeoutMs) => get({ idempotencyKey: "k", timeoutMs });
    await expect(keyed(100).work({ a: 1, b: 2 })).rejects.toMatchObject({ code: "MESH_TIMEOUT" });
    expect(await keyed(9000).work({ b: 2, a: 1 })).toBe("done");
    expect([log, await balance()]).toEqual([["slow", "last"], 90]);
  });

  test("a sleep that began before its first step outlasts the caller too", async () => {
    const { mesh, get, job } = await start((ctx, step) => Promise.all([ctx.sleep(900), step("a")]));
    await expect(get({ timeoutMs: 100 }).work()).rejects.toMatchObject({ code: "MESH_TIMEOUT" });
    await mesh.advance(1000);
    expect(await job.result()).toEqual([undefined, undefined]);
  });

  test.each(["direct", "one-way", "keyed"])(
    "a %s one continues after a crash before any waiting call, and once",
    async (way) => {
      const { mesh, get, job, log, balance } = await start(slow);
      const options = {
        oneWay: way === "one-way",
        ...(way === "keyed" && { idempotencyKey: "k" }),
      };
      for (const fault of ["crash", "crashWorker"]) {
        if (fault === "crash") get(options).work(1).catch(String);
        await mesh.advance(500);
        await mesh[fault]();
      }
      if (way === "keyed")
        await expect(get(options).work(2)).rejects.toMatchObject({ code: "MESH_KEY_REUSED" });
      expect(await get({ priority: 3 }).peek()).toBe("done");
      await mesh.advance(20_000);
      expect([log.filter((name) => name === "last"), await balance()]).toEqual([["last"], 90]);
      expect([await job.result(), await mesh.named.runs.list()]).toEqual(["done", []]);
    },
  );

  test("a call that begins with the first step is part of the run", async () => {
    const pay = async (ctx) => {
      await ctx.get(account, "b").debit(10);
      await ctx.sleep(5000);
    };
    const slowly = defineKind({ state: () => ({}), actions: { pay } });
    const { mesh, job, balance } = await start(
      (ctx, step) => Promise.all([ctx.get(slowly, "s").pay(), step("a")]).then(() => "done"),
      { kinds: { slowly } },
    );
    job.work().catch(String);
    await mesh.advance(500);
    await mesh.crash();
    expect([await job.peek(), await balance()]).toEqual(["done", 90]);
  });

  test("one in a call to all continues after a crash", async () => {
    const { mesh, job, log } = await start(slow);
    await job.peek();
    mesh.all("job").work().catch(String);
    await mesh.advance(500);
    await mesh.crash();
    await mesh.advance(20_000);
    expect([await job.result(), log]).toEqual(["done", ["slow", "slow", "last"]]);
  });

  test("one that destroys its agent does not run again for its own message", async () => {
    const { mesh, get, oneWay, log } = await start(async (ctx, step) => {
      await slow(ctx, step);
      ctx.destroy();
    });
    await oneWay.work();
    await get({ oneWay: true, priority: 2 }).peek();
    await mesh.advance(500);
    await mesh.crash();
    await mesh.advance(20_000);
    expect(log).toEqual(["slow", "slow", "last"]);
  });
});

describe("the history", () => {
  test("keeps what was acted on, and a retry runs the rest again", async () => {
    const seen = [];
    const { mesh, job, log, balance } = await start(async (ctx, step) => {
      const bank = ctx.get(account, "b");
      const before = await bank.balance();
      await bank.debit(10);
      await step("ship", down).catch(() => step("refund"));
      seen.push([before, await bank.balance()]);
      if (seen.length < 3) throw new Error("not yet");
    });
    await job.later();
    await mesh.advance(500);
    await mesh.get("account", "b").debit(1);
    await mesh.advance(10_000);
    expect(seen.flat()).toEqual([100, 90, 100, 89, 100, 89]);
    expect([log, await balance(), await storedRows(mesh, "job:a")]).toEqual([
      ["ship", "refund"],
      89,
      0,
    ]);
  });

  test("lets the attempts of a step debit once and read again", async () => {
    const { mesh, job, balance } = await start((ctx, step) => {
      const bank = ctx.get(account, "b");
      const wait = async () => {
        await bank.debit(10);
        if ((await bank.balance()) > 50) throw new Error("too rich");
      };
      return step("wait", wait, { attempts: 9, backoffMs: 1000 });
    });
    await job.later();
    await mesh.advance(2000);
    await mesh.get("account", "b").debit(40);
    await mesh.advance(60_000);
    expect([await job.result(), await balance()]).toEqual([undefined, 50]);
  });

  test("gives concurrent steps their ids in the same order after a crash in the middle of a write", async () => {
    const ids = { a: new Set(), b: new Set() };
    let crashed: Promise<void> | undefined;
    const { mesh, job, oneWay } = await start(async (ctx, step) => {
      let open = () => {};
      const gate = crashed ? undefined : new Promise<void>((resolve) => (open = resolve));
      const pay = (arm) =>
        step("pay", ({ id }) => {
          ids[arm].add(id);
          crashed ??= mesh.crash();
        });
      const called = async () => {
        await ctx.get(account, "b").debit(10);
        open();
        // The other step ends, and its write begins.
        for (let i = 0; i < 20; i++) await undefined;
      };
      await Promise.all([
        called().then(() => pay("a")),
        step("b", () => gate).then(() => pay("b")),
      ]);
      return "done";
    });
    await oneWay.work();
    await mesh.advance(100);
    await crashed;
    await mesh.advance(20_000);
    expect(await job.result()).toBe("done");
    expect([ids.a.size, ids.b.size, new Set([...ids.a, ...ids.b]).size]).toEqual([1, 1, 2]);
  });

  test("sleeps only for the rest after a crash", async () => {
    const { mesh, job, oneWay } = await start((ctx, step) =>
      step("a").then(() => ctx.sleep(60_000)),
    );
    await oneWay.work();
    await mesh.advance(50_000);
    await mesh.crash();
    await mesh.advance(11_000);
    expect(await job.result()).toBeUndefined();
  });

  test("is no departure for the time in a request, other awaits, or more or fewer reads", async () => {
    let isNew = false;
    const { mesh, job, oneWay, balance, log } = await start(async (ctx, step) => {
      const bank = ctx.get(account, "b");
      await (isNew ? ctx.get(account, "c") : bank).balance();
      await bank.debit(10, ctx.clock.nowMs());
      for (let i = 0; i < 9; i++) await new Promise((resolve) => process.nextTick(resolve));
      await step("a");
      await step("b", () => ctx.sleep(1000));
      return "done";
    });
    await oneWay.work();
    await mesh.advance(500);
    isNew = true;
    await mesh.crash();
    await mesh.advance(20_000);
    expect([await job.result(), await balance(), log]).toEqual(["done", 90, ["a", "b", "b"]]);
  });

  test.each(["takes another step", "returns early"])(
    "makes code that %s a dead letter, which the right code replays",
    async (change) => {
      let isChanged = false;
      const { mesh, job, oneWay, log, runs } = await start(async (ctx, step) => {
        if (isChanged && change === "returns early") return "early";
        await step(isChanged ? "pay" : "charge").catch(() => step("hidden"));
        await step("ship", () => ctx.sleep(1000));
        return "done";
      });
      await oneWay.work();
      await mesh.advance(500);
      isChanged = true;
      await mesh.crash();
      await mesh.advance(5000);
      const [run] = await runs();
      expect(run).toMatchObject({ status: "failed", error: expect.stringContaining('"charge"') });
      expect(mesh.deadLetters.list()).toMatchObject([{ run: run.id, message: ["job:a", "work"] }]);
      expect(await job.result()).toBe("none");
      isChanged = false;
      await mesh.deadLetters.replayAll();
      await mesh.advance(5000);
      expect([await job.result(), log]).toEqual(["done", ["charge", "ship", "ship"]]);
    },
  );

  test("gives an error the same class, fields and cause after a crash", async () => {
    class Declined extends Error {}
    class Hidden extends RangeError {}
    const cyclic = { status: 402, at: new Date(0), send() {} };
    Object.assign(cyclic, { self: cyclic });
    const cause = new DOMException("late", "TimeoutError");
    const thrown = [
      Object.assign(new Declined("no", { cause }), { code: 7, response: cyclic }),
      new AggregateError([new MeshError("MESH_TIMEOUT", "slow"), new Hidden("x")], "all"),
      "text",
    ];
    const caught = [];
    const { mesh, oneWay } = await start(
      async (ctx, step) => {
        for (const error of thrown)
          await step("a", () => Promise.reject(error)).catch((each) => caught.push(each));
        await step("b", () => ctx.sleep(1000));
      },
      { kinds: { Declined } },
    );
    await oneWay.work();
    await mesh.advance(500);
    await mesh.crash();
    await mesh.advance(5000);
    const [declined, { errors }, text] = caught.slice(3);
    expect(declined).toBeInstanceOf(Declined);
    expect(declined).toMatchObject({ message: "no", code: 7, response: { at: new Date(0) } });
    expect([declined.cause instanceof DOMException, declined.cause.name]).toEqual([
      true,
      "TimeoutError",
    ]);
    expect([errors[0] instanceof MeshError, errors[0].code]).toEqual([true, "MESH_TIMEOUT"]);
    expect([errors[1] instanceof Hidden, errors[1].constructor, text]).toEqual([
      true,
      Hidden,
      "text",
    ]);
  });

  test("leaves nothing behind of calls that changed nothing", async () => {
    const { mesh, oneWay } = await start((ctx) => ctx.get(account, "b").look());
    await oneWay.work();
    await mesh.settle();
    expect([await storedRows(mesh, "job:a"), await storedRows(mesh, "account:b")]).toEqual([0, 0]);
  });

  test("does not hold back a call that the action has not awaited", async () => {
    const { mesh, oneWay, balance } = await start((ctx) => void ctx.get(account, "b").debit(1));
    await oneWay.work();
    await mesh.settle();
    expect(await balance()).toBe(99);
  });
});

describe("a cancellation", () => {
  const REFUNDED = "refunded: MESH_CANCELLED";

  test("comes from an action that interrupts, also one that is sent at once", async () => {
    const { mesh, job, oneWay, log } = await start(trip);
    await oneWay.work();
    await mesh.advance(500);
    expect([await job.cancel(), log]).toEqual([REFUNDED, ["charge", "hotel", "refund"]]);
    const [working, changed] = [job.work(), job.change(1)];
    await expect(working).rejects.toMatchObject({ code: "MESH_CANCELLED" });
    expect([await changed, log.length]).toEqual([1, 3]);
  });

  test("comes from the caller's signal, and survives a crash of the compensation", async () => {
    const { mesh, get, job, log } = await start(trip);
    const abort = new AbortController();
    get({ signal: abort.signal }).work().catch(String);
    await mesh.advance(500);
    abort.abort();
    await mesh.advance(500);
    await mesh.crash();
    expect([await job.peek(), log]).toEqual([REFUNDED, ["charge", "hotel", "refund", "refund"]]);
  });

  test("reaches a run that waits for its retry, and the run that it awaits", async () => {
    let isDown = true;
    const { mesh, job, runs } = await start(async (ctx, step, isInner) => {
      if (isInner) return trip(ctx, step);
      await step("first");
      if (isDown) throw new Error("down");
      return ctx
        .get("job", "inner")
        .work(true)
        .catch(({ code }) => code);
    });
    await job.later();
    await mesh.advance(500);
    expect(await runs()).toMatchObject([{ status: "retrying", failures: 1, error: "Error: down" }]);
    isDown = false;
    expect([await job.cancel(), await runs()]).toEqual(["MESH_CANCELLED", []]);
    await job.later();
    await mesh.advance(500);
    await job.cancel();
    expect(await mesh.get("job", "inner").peek()).toBe(REFUNDED);
  });

  test("is not repeated by a repeat of its call", async () => {
    const { mesh, get, oneWay, runs } = await start(trip);
    await get({ idempotencyKey: "c" }).cancel();
    await oneWay.work();
    await get({ idempotencyKey: "c", oneWay: true }).cancel();
    await mesh.advance(20_000);
    expect(await runs()).toMatchObject([{ status: "open" }]);
  });

  test("that no catch takes is not retried, and a repeat of the key gets it again", async () => {
    const { mesh, get, job, log } = await start((ctx, step) => step("a", () => ctx.sleep(9000)));
    await job.later();
    await mesh.advance(500);
    await job.cancel();
    await mesh.advance(60_000);
    expect([log.length, mesh.deadLetters.list()]).toEqual([1, []]);
    const second = () =>
      get({ idempotencyKey: "l" })
        .work()
        .catch(({ code }) => code);
    const running = second();
    await mesh.advance(500);
    await job.cancel();
    expect([await running, await second(), log.length]).toEqual([
      "MESH_CANCELLED",
      "MESH_CANCELLED",
      2,
    ]);
  });

  test("a passed deadline allows compensation too", async () => {
    const { mesh, job, oneWay } = await start(trip, { definition: { deadlineMs: 1000 } });
    await oneWay.work();
    await mesh.advance(10_000);
    expect(await job.result()).toBe("refunded: MESH_DEADLINE");
  });
});

describe("an operator", () => {
  test("sees an open run with its attempts, and cancels it", async () => {
    const { mesh, job, oneWay, runs } = await start(trip);
    await oneWay.work("Oslo");
    await mesh.advance(500);
    const [{ agent, id }] = await runs();
    expect(await mesh.named.runs.show(agent, id)).toMatchObject({
      agent: "job:a",
      action: "work",
      status: "open",
      args: "[ 'Oslo' ]",
      history: [
        { type: "step", name: "charge", attempts: 1, isKept: true },
        { type: "step", name: "hotel", error: "Error: down", isKept: false },
      ],
    });
    await expect(mesh.named.runs.replay(agent, id)).rejects.toThrow("still running");
    await mesh.named.runs.cancel(agent, id);
    expect([await job.peek(), await runs()]).toEqual(["refunded: MESH_CANCELLED", []]);
    await expect(mesh.named.runs.show(agent, id)).rejects.toMatchObject({
      code: "MESH_RUN_NOT_FOUND",
    });
  });

  test("finds the failed run of an unloaded agent and replays it, which removes its dead letter", async () => {
    let isDown = true;
    const ids = [];
    const { mesh, oneWay, log, runs } = await start(async (_, step) => {
      await step("charge");
      await step("ship", ({ id }) => ids.push(id) && isDown && down());
    });
    await oneWay.work();
    await mesh.advance(10 * 86_400_000);
    await mesh.crash();
    isDown = false;
    const [{ agent, id }] = await mesh.named.runs.list({ agent: "job", status: "failed" });
    expect(mesh.deadLetters.list()).toHaveLength(1);
    await mesh.named.runs.replay(agent, id);
    expect(mesh.deadLetters.list()).toEqual([]);
    await mesh.settle();
    expect([log, new Set(ids).size, await runs()]).toEqual([["charge", "ship", "ship"], 1, []]);
  });

  test("deletes a run that cannot compensate by cancelling it twice", async () => {
    const { mesh, oneWay, runs } = await start((_, step) => step("a").then(down));
    await oneWay.work();
    for (const left of [1, 0]) {
      await mesh.settle();
      const [{ agent, id }] = await runs();
      await mesh.named.runs.cancel(agent, id);
      await mesh.settle();
      expect(await runs()).toHaveLength(left);
      expect(mesh.deadLetters.list()).toHaveLength(left);
    }
    expect(await storedRows(mesh, "job:a")).toBe(0);
  });

  test("is left no run whose schedule was cancelled, or whose key has expired", async () => {
    const { mesh, get, job, runs } = await start((_, step) => step("a").then(down));
    await job.later();
    await mesh.advance(500);
    await job.forget();
    await expect(get({ idempotencyKey: "k" }).work()).rejects.toThrow("down");
    expect(await runs()).toMatchObject([{ status: "failed", expiresMs: expect.any(Number) }]);
    await mesh.advance(3 * 86_400_000);
    await job.peek();
    expect([await runs(), await storedRows(mesh, "job:a")]).toEqual([[], 0]);
  });
});

test.each([false, true])(
  "a subscription begins while an action runs, unless it has a hook (%s)",
  async (hasHook) => {
    const { mesh, oneWay } = await start(
      async (ctx, step) => {
        ctx.emit("said", "before");
        ctx.schedule.after(1e9, "peek");
        await step("slow", () => ctx.sleep(5000));
        ctx.emit("said", "after");
      },
      { definition: hasHook ? { onSubscribe() {} } : {} },
    );
    const heard = [];
    const fromMs = mesh.nowMs;
    await oneWay.work();
    await mesh.subscribe("job", "a", { said: (text) => heard.push(text) });
    expect(mesh.nowMs - fromMs >= 5000).toBe(hasHook);
    await mesh.advance(6000);
    await mesh.crashWorker();
    await oneWay.work();
    await mesh.advance(6000);
    expect(heard).toEqual(
      Array(hasHook ? 1 : 2)
        .fill(["before", "after"])
        .flat(),
    );
  },
);
