// An action that only awaits calls is no run. Its calls still take effect once if it runs again.
import { randomUUID } from "node:crypto";
import { describe, expect, test } from "vitest";
import { defineKind, refuse, signal } from "../../dist/index.js";
import { account, start } from "../support/runs.ts";

const CALLS = {
  "ctx.get": (ctx) => ctx.get(account, "b").debit(30),
  "ctx.all": (ctx) => ctx.all(account).debit(30),
  "ctx.delegate": (ctx) => ctx.delegate(account).debit(30),
  "a task": (ctx) => ctx.delegate(["account", "debit", 30], { to: "account:*" }),
};

/** Calls `job:a` as a client does, which sends the same ticket again after a reconnect. */
const asClient = (mesh, action = "work", ...args) =>
  mesh.named.port.call("job", "a", action, args, {}, { ticket: TICKET });
const TICKET = { session: "tab", number: 1, settled: 0 };
const codeOf = ({ code }) => code;

/** The ways in which an ordinary action runs again. `again` gives the outcome that its caller gets in the end. */
const RERUNS = {
  "on a replaced worker": {
    call: (mesh) => mesh.get("job", "a").work(),
    again: (mesh, first) => mesh.crashWorker().then(() => [first]),
  },
  "for a client, on a replaced worker": {
    call: asClient,
    again: (mesh, first) => mesh.crashWorker().then(() => [first]),
  },
  "for a client's resend after a crash": {
    call: asClient,
    again: (mesh) => mesh.crash().then(() => [asClient(mesh).catch(codeOf)]),
  },
};

/** Interrupts `work` after 500 ms, and resolves when its rerun has ended. */
async function interrupted({ call, again }, work, options = {}) {
  const started = await start(work, { workers: 1, ...options });
  const { mesh } = started;
  await mesh.get("account", "b").debit(0.5);
  const first = call(mesh).catch(codeOf);
  await mesh.advance(500);
  const runs = await started.runs();
  const [outcome] = await again(mesh, first);
  await mesh.advance(20_000);
  return { ...started, outcome: await outcome, runsMeanwhile: runs };
}

const andWait = (call) => async (ctx) => {
  await call(ctx);
  await ctx.sleep(900);
  return "paid";
};

const slow = defineKind({
  state: () => ({ count: 0 }),
  actions: {
    async pay(ctx) {
      await ctx.get(account, "b").debit(30);
      await ctx.sleep(900);
      return ++ctx.state.count;
    },
    large: (_, length) => "x".repeat(length),
  },
});

describe.each(Object.keys(RERUNS))("an ordinary action that runs again %s", (way) => {
  const rerun = (work, options) => interrupted(RERUNS[way], work, options);

  test.each(Object.keys(CALLS))("has called once through %s", async (name) => {
    const { job, balance, outcome, runsMeanwhile } = await rerun(andWait(CALLS[name]));
    expect([outcome, await job.result(), await balance()]).toEqual(["paid", "paid", 69.5]);
    expect(runsMeanwhile).toEqual([]);
  });

  test.each([1, 2])("gets the answer of a call that was open, with %i workers", async (workers) => {
    const work = (ctx) => Promise.all(["x", "y", "z"].map((key) => ctx.get(slow, key).pay()));
    const { outcome, balance } = await rerun(work, { kinds: { slow }, workers });
    expect([outcome, await balance()]).toEqual([[1, 1, 1], 9.5]);
  });

  test("gets the same dates and random numbers", async () => {
    const seen = [];
    const { outcome, balance } = await rerun(async (ctx) => {
      const values = [ctx.now(), ctx.random.next()];
      await ctx.sleep(100);
      values.push(ctx.now(), ctx.random.next());
      seen.push(values);
      await ctx.get(account, "b").debit(30, values);
      await ctx.sleep(900);
      return values;
    });
    expect([seen, await balance()]).toEqual([[outcome, outcome], 69.5]);
  });

  test("gets the same result of a read that its own call has outdated", async () => {
    const { outcome, balance } = await rerun(async (ctx) => {
      const before = await ctx.get(account, "b").balance();
      if (before > 90) await ctx.get(account, "b").debit(30);
      await ctx.sleep(900);
      return before;
    });
    expect([outcome, await balance()]).toEqual([99.5, 69.5]);
  });

  test("does not finish a transfer that it has refunded", async () => {
    let tries = 0;
    const payee = defineKind({
      actions: { credit: () => (++tries === 1 ? refuse("BUSY") : "ok") },
    });
    const work = async (ctx) => {
      await ctx.get(account, "b").debit(30);
      const refund = () => ctx.get(account, "b").debit(-30);
      const result = await ctx.get(payee, "p").credit().catch(refund);
      await ctx.sleep(900);
      return result;
    };
    const { outcome, balance } = await rerun(work, { kinds: { payee } });
    expect([outcome, await balance(), tries]).toEqual([99.5, 99.5, 1]);
  });

  test.each([
    ["with other arguments", (ctx) => ctx.get(account, "b").debit(30, randomUUID())],
    ["of all with other arguments", (ctx) => ctx.all(account).debit(30, randomUUID())],
    ["of another agent", (ctx) => ctx.get(slow, randomUUID()).pay()],
  ])("fails instead of a call %s", async (_, call) => {
    const { mesh, job, outcome, balance, runs } = await rerun(andWait(call), { kinds: { slow } });
    expect(outcome).toBe("MESH_REPLAY_DIFFERS");
    expect([await job.result(), await balance()]).toEqual(["none", 69.5]);
    expect([await runs(), await mesh.deadLetters.list()]).toEqual([[], []]);
  });

  test("does not hide its earlier call behind an error", async () => {
    let attempts = 0;
    const { outcome, balance } = await rerun((ctx) => {
      if (++attempts > 1) throw refuse("CLOSED");
      return andWait(CALLS["ctx.get"])(ctx);
    });
    expect([outcome, await balance()]).toEqual(["MESH_CALL_UNCERTAIN", 69.5]);
  });

  test.each([300_000, 5_000_000])("gets a result of %i bytes again", async (bytes) => {
    const { outcome, balance } = await rerun(
      async (ctx) => {
        await ctx.get(account, "b").debit(30);
        const { length } = await ctx.get(slow, "x").large(bytes);
        await ctx.sleep(900);
        return length;
      },
      { kinds: { slow } },
    );
    expect([outcome, await balance()]).toEqual([bytes, 69.5]);
  });

  test("fails if its history was too large to keep", async () => {
    const work = andWait(async (ctx) => {
      for (let i = 0; i < 40; i++) await ctx.get(slow, "x").large(1_000_000);
      await ctx.get(account, "b").debit(30);
    });
    const { outcome, balance } = await rerun(work, { kinds: { slow } });
    expect([outcome, await balance()]).toEqual(["MESH_CALL_UNCERTAIN", 69.5]);
  });

  test("can still become a run", async () => {
    const { outcome, balance, log, runsMeanwhile } = await rerun(async (ctx, step) => {
      const open = ctx.get(account, "b").debit(30);
      await ctx.sleep(600);
      await step("mail");
      return open;
    });
    expect([outcome, await balance(), log, runsMeanwhile]).toEqual([69.5, 69.5, ["mail"], []]);
  });
});

test.each(Object.keys(CALLS))(
  "a crash of the process ends an action that awaits %s",
  async (name) => {
    const crash = {
      call: (mesh) => mesh.get("job", "a").work(),
      again: (mesh, first) => mesh.crash().then(() => [first]),
    };
    const { job, balance, outcome, runs } = await interrupted(crash, andWait(CALLS[name]));
    expect([outcome, await job.result(), await balance()]).toEqual(["MESH_STOPPED", "none", 69.5]);
    expect(await runs()).toEqual([]);
  },
);

test("a client's call that a crash has ended does not create its agent", async () => {
  const crash = { call: asClient, again: (mesh, first) => mesh.crash().then(() => [first]) };
  const { mesh } = await interrupted(crash, andWait(CALLS["ctx.get"]));
  const look = mesh.get("job", "a", { create: false }).result();
  await expect(look).rejects.toMatchObject({ code: "MESH_NOT_FOUND" });
});

test.each([
  ["an idempotency key", { idempotencyKey: "k" }, 900],
  ["a one-way call", { oneWay: true }, 900],
  ["a sleep of a minute", {}, 60_000],
])("with %s, the action is a run that finishes after a crash", async (_, options, sleepMs) => {
  const { mesh, get, job, balance } = await start(async (ctx) => {
    await ctx.get(account, "b").debit(30);
    await ctx.sleep(sleepMs);
    return "paid";
  });
  get(options).work().catch(codeOf);
  await mesh.advance(500);
  await mesh.crash();
  await mesh.advance(70_000);
  expect([await job.result(), await balance()]).toEqual(["paid", 70]);
});

test("a caller's timeout aborts the signal of an action that has awaited a call", async () => {
  const { mesh, get, job } = await start(async (ctx) => {
    await ctx.get(account, "b").debit(30);
    await new Promise((_, reject) =>
      ctx.signal.addEventListener("abort", () => reject(ctx.signal.reason)),
    );
  });
  const outcome = get({ timeoutMs: 1000 }).work().catch(codeOf);
  await mesh.advance(2000);
  expect([await outcome, await job.peek()]).toEqual(["MESH_TIMEOUT", "none"]);
});

test("an ordinary action leaves a signal to the workflow behind it", async () => {
  const actions = { approval: async (ctx) => (ctx.state.result = await ctx.receive("go")) };
  const definition = { signals: { go: signal() }, actions };
  const { mesh, job, oneWay } = await start(andWait(CALLS["ctx.get"]), { definition });
  const paid = job.work();
  await mesh.advance(100);
  await oneWay.approval();
  await oneWay.go("yes");
  await mesh.advance(2000);
  expect([await paid, await job.result()]).toEqual(["paid", "yes"]);
});

test("the results of an ordinary action's calls have no limit in all", async () => {
  const work = async (ctx) => {
    let length = 0;
    for (let i = 0; i < 70; i++) length += (await ctx.get(slow, "x").large(1_000_000)).length;
    return length;
  };
  const { job } = await start(work, { kinds: { slow } });
  expect(await job.work()).toBe(70_000_000);
});

test("a direct call that only sleeps is no run, so its timeout frees the agent", async () => {
  const { get, job, runs } = await start((ctx) => ctx.sleep(120_000).then(() => "slept"));
  await expect(get({ timeoutMs: 500 }).work()).rejects.toMatchObject({ code: "MESH_TIMEOUT" });
  expect([await job.peek(), await runs()]).toEqual(["none", []]);
});
