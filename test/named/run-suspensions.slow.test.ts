import { describe, expect, test } from "vitest";
import { defineKind } from "../../dist/index.js";
import { account, down, start, storedRows } from "../support/runs.ts";

const DAY_MS = 86_400_000;

const activeJobs = async (mesh) => (await mesh.named.counts()).job.active;

describe("a run that only waits", () => {
  test.each(["one-way", "scheduled", "keyed", "direct", "all"])(
    "is unloaded, and ends once at its time: %s",
    async (way) => {
      const { mesh, get, job, log, runs } = await start(async (ctx, step) => {
        ctx.state.result = "uncommitted";
        const fromMs = await step("welcome", () => ctx.clock.nowMs());
        await ctx.sleep(365 * DAY_MS);
        return step("tips", () => Math.round((ctx.clock.nowMs() - fromMs) / 1000));
      });
      await job.peek();
      const options = {
        oneWay: way === "one-way",
        ...(way === "keyed" && { idempotencyKey: "k" }),
      };
      if (way === "scheduled") await job.later();
      else (way === "all" ? mesh.all("job") : get(options)).work().catch(String);
      await mesh.advance(DAY_MS);
      expect([await activeJobs(mesh), await job.result()]).toEqual([0, "none"]);
      expect(await runs()).toMatchObject([{ status: "open", wakeMs: expect.any(Number) }]);
      await mesh.advance(365 * DAY_MS);
      expect([await job.result(), log]).toEqual([365 * 86_400, ["welcome", "tips"]]);
      if (way !== "keyed") expect(await storedRows(mesh, "job:a")).toBe(0);
    },
  );

  test.each(["a call", "a crash"])(
    "sleeps until a date that each replay computes again, after %s",
    async (disturbance) => {
      const { mesh, job, oneWay } = await start(async (ctx, step) => {
        const untilMs = await step("date", () => ctx.clock.nowMs() + 100_000);
        await ctx.sleep(untilMs - ctx.clock.nowMs());
        return ctx.clock.nowMs() - untilMs;
      });
      await oneWay.work();
      await mesh.advance(disturbance === "a crash" ? 30_000 : 70_000);
      if (disturbance === "a crash") await mesh.crash();
      if (disturbance === "a call") await oneWay.peek();
      await mesh.advance(200_000);
      expect(Math.abs(await job.result())).toBeLessThan(100);
    },
  );

  test("does not wait for a date that has passed", async () => {
    const { job } = await start((ctx) => ctx.sleep(-5).then(() => "slept"));
    expect(await job.work()).toBe("slept");
  });

  test("is reported as sleeping, not as in its last step", async () => {
    const work = (ctx, step) => step("welcome").then(() => ctx.sleep(DAY_MS));
    const { mesh, oneWay } = await start(work, { definition: { deadlineMs: 10_000 } });
    await oneWay.work();
    await mesh.advance(11_000);
    expect(JSON.stringify(mesh.incidents())).toContain("(the end of a sleep)");
  });

  test("passes a month with a call behind it, and its agent is then unloaded", async () => {
    const { mesh, job, oneWay } = await start((ctx) => ctx.sleep(30 * DAY_MS).then(() => "slept"));
    await oneWay.work();
    await oneWay.peek();
    await mesh.advance(30 * DAY_MS + 600_000);
    expect([await activeJobs(mesh), await job.result()]).toEqual([0, "slept"]);
  });

  test("keeps the count and the time of a step's attempts", async () => {
    const attempts = [];
    const { mesh, job, oneWay } = await start((ctx, step) => {
      const fail = ({ attempt }) => attempts.push([attempt, ctx.clock.nowMs()]) && down();
      return step("ship", fail, { attempts: 3, backoffMs: DAY_MS }).catch(() => "gave up");
    });
    await oneWay.work();
    await mesh.advance(DAY_MS / 4);
    expect(await activeJobs(mesh)).toBe(0);
    await mesh.crash();
    await mesh.advance(3 * DAY_MS);
    expect([await job.result(), attempts.map(([n]) => n)]).toEqual(["gave up", [1, 2, 3]]);
    expect(attempts[1][1] - attempts[0][1]).toBeGreaterThanOrEqual(DAY_MS / 2);
  });

  test("is not replayed for its agent's other scheduled calls, which follow it", async () => {
    const seen = [];
    const actions = {
      begin(ctx) {
        ctx.schedule.after(0, "work");
        ctx.schedule.after(200_000, "note");
      },
      note: (ctx) => seen.push(ctx.state.result),
    };
    const work = (ctx) => seen.push("attempt") && ctx.sleep(DAY_MS).then(() => "slept");
    const { mesh, job } = await start(work, { definition: { actions } });
    await job.begin();
    await mesh.advance(2 * DAY_MS);
    expect(seen).toEqual(["attempt", "attempt", "slept"]);
  });

  test("keeps other calls waiting, and is unloaded again when they have timed out", async () => {
    const { mesh, job, get, oneWay } = await start((ctx) => ctx.sleep(DAY_MS).then(() => "slept"));
    await oneWay.work();
    await mesh.advance(DAY_MS / 2);
    await expect(job.peek()).rejects.toMatchObject({ code: "MESH_TIMEOUT" });
    await mesh.advance(DAY_MS / 2 - 600_000);
    expect(await activeJobs(mesh)).toBe(0);
    expect(await get({ timeoutMs: DAY_MS }).peek()).toBe("slept");
  });

  test("gives up its row to other agents", async () => {
    const { mesh, balance } = await start((ctx) => ctx.sleep(20_000).then(() => "slept"), {
      maxActive: 32,
    });
    const fromMs = mesh.nowMs;
    for (let i = 0; i < 150; i++) await mesh.get("job", `${i}`, { oneWay: true }).work();
    expect(await balance()).toBe(100);
    expect(mesh.nowMs - fromMs).toBeLessThan(5000);
    await mesh.advance(30_000);
    for (let i = 0; i < 150; i++) expect(await mesh.get("job", `${i}`).result()).toBe("slept");
  });

  test("meets its deadline once, through crashes and while it is unloaded", async () => {
    const work = (ctx, step) =>
      ctx.sleep(9 * DAY_MS).catch(async ({ code }) => {
        await step("refund", () => ctx.sleep(5000));
        return code;
      });
    const { mesh, job, oneWay } = await start(work, { definition: { deadlineMs: DAY_MS } });
    await oneWay.work();
    for (const ms of [DAY_MS / 2, DAY_MS / 2 + 2000]) {
      await mesh.advance(ms);
      expect(await job.result()).toBe("none");
      await mesh.crash();
    }
    await mesh.advance(10_000);
    expect(await job.result()).toBe("MESH_DEADLINE");
  });

  test("does not delay a stop", async () => {
    const { mesh, job, oneWay } = await start((ctx) => ctx.sleep(50_000).then(() => "slept"));
    await oneWay.work();
    await mesh.advance(100);
    const fromMs = mesh.nowMs;
    await mesh.redeploy();
    expect(mesh.nowMs - fromMs).toBeLessThan(1000);
    await mesh.advance(50_000);
    expect(await job.result()).toBe("slept");
  });
});

describe("the runtime's trouble is not a run's outcome", () => {
  test.each(["all", "delegate"])("a stop before ctx.%s", async (verb) => {
    const { mesh, job, oneWay, balance } = await start(async (ctx, step) => {
      await step("charge", () => ctx.sleep(500));
      const options = verb === "all" ? { stored: true } : {};
      return ctx[verb](account, options)
        .debit(10)
        .then(() => "paid", String);
    });
    await mesh.get("account", "b").debit(1);
    await oneWay.work();
    await mesh.advance(100);
    await mesh.redeploy();
    await mesh.advance(10_000);
    expect([await job.result(), await balance()]).toEqual(["paid", 89]);
  });

  test("a stop, for the catch of a run and for what it has not awaited", async () => {
    const caught = [];
    const { mesh, job, oneWay } = await start(async (ctx, step) => {
      void ctx.sleep(DAY_MS);
      await step("slow", () => ctx.sleep(60_000)).catch((error) => caught.push(error));
      return "done";
    });
    await oneWay.work();
    await mesh.advance(100);
    await mesh.redeploy();
    await mesh.advance(100_000);
    // This also unloads the agent, with the sleep that it has left behind.
    await mesh.advance(DAY_MS / 2);
    expect([await job.result(), caught]).toEqual(["done", []]);
  });

  test("results that exceed one commit together", async () => {
    const { mesh, job, oneWay, log } = await start(async (_, step) => {
      const download = (_, i) => step(`file ${i}`, () => Buffer.alloc(3_000_000, i));
      const files = await Promise.all(Array.from({ length: 6 }, download));
      return step("upload", () => files.length);
    });
    await oneWay.work();
    await mesh.settle();
    expect([await job.result(), log.length]).toEqual([6, 7]);
  });

  test("a neighbour that kills the worker after an await", async () => {
    const killer = defineKind({
      state: () => ({}),
      actions: {
        async kill(ctx) {
          await ctx.sleep(50);
          mesh.threads.die(1, "it hangs");
        },
      },
    });
    const { mesh, job, oneWay } = await start(
      (ctx, step) => step("slow", () => ctx.sleep(20_000)).then(() => "done"),
      { kinds: { killer }, workers: 1 },
    );
    await oneWay.work();
    for (const key of ["a", "b"]) {
      await mesh.get("killer", key, { oneWay: true }).kill();
      await mesh.advance(5000);
    }
    await mesh.advance(30_000);
    expect(await job.result()).toBe("done");
    expect(mesh.deadLetters.list().map(({ reason }) => reason)).toEqual(["poison", "poison"]);
  });
});

test.each([{}, { where: { isOpen: true } }])(
  "a run's all of %o has the same agents and results after a crash",
  async (options) => {
    const member = defineKind({
      state: () => ({ isOpen: true, calls: 0 }),
      index: ({ isOpen }) => ({ isOpen }),
      idleMs: 1000,
      actions: {
        join: (ctx) => void Object.assign(ctx.state, { hasJoined: true }),
        calls: (ctx) => ctx.state.calls,
        async close(ctx) {
          if (ctx.key === "slow") await ctx.sleep(9000);
          ctx.state.isOpen = false;
          return ++ctx.state.calls;
        },
      },
    });
    const { mesh, job, oneWay } = await start(
      async (ctx) => [...(await ctx.all("member", options).close()).values].sort(),
      { kinds: { member } },
    );
    for (const key of ["fast", "slow"]) await mesh.get("member", key).join();
    await oneWay.work();
    await mesh.advance(5000);
    await mesh.get("member", "late").join();
    await mesh.crash();
    await mesh.advance(60_000);
    expect(await job.result()).toEqual([
      ["fast", 1],
      ["slow", 1],
    ]);
    expect(await mesh.get("member", "late").calls()).toBe(0);
  },
);
