// What a replay makes of the changes of steps that a cancellation, a timeout or an error has cut short.
import { once } from "node:events";
import { expect, test } from "vitest";
import { Deferred } from "../../platform/promises.ts";
import { turnOfEventLoop } from "../../platform/scheduler.ts";
import { account, down, start } from "../support/runs.ts";

const definition = { state: () => ({ count: 0 }) };

/** Starts `flow`, which a sleep follows. `replay` crashes, and resolves with the count that the run commits. */
async function begin(flow) {
  const work = async (ctx, step) => {
    await flow(ctx, step, ctx.state);
    await ctx.sleep(20_000);
    return ctx.state.count;
  };
  const started = await start(work, { definition });
  const { mesh, job, oneWay } = started;
  await oneWay.work();
  await mesh.advance(500);
  const replay = async (meanwhile?: () => void) => {
    await mesh.advance(500);
    await mesh.crash();
    await mesh.advance(1000);
    meanwhile?.();
    await mesh.advance(70_000);
    return job.result();
  };
  return { ...started, replay };
}

test.each([
  ["a lone step", 11, (step, book) => step("a", book)],
  ["a nested step", 11, (step, book) => step("outer", () => step("a", book))],
  ["parallel steps", 22, (step, book) => Promise.allSettled([step("a", book), step("b", book)])],
])("the reaction of %s to a cancellation is restored", async (_, count, run) => {
  const { oneWay, replay } = await begin((_, step, state) =>
    run(step, async ({ signal }) => {
      signal.addEventListener("abort", () => state.count++);
      await once(signal, "abort");
      state.count += 10;
    }).catch(() => {}),
  );
  await oneWay.cancel();
  expect(await replay()).toBe(count);
});

test.each(["timeout", "cancellation"])(
  "a replay is as if the work that a %s abandoned had never continued",
  async (cause) => {
    const [late, charged] = [new Deferred<void>(), new Deferred<void>()];
    const { mesh, oneWay, log, replay } = await begin(async (ctx, step, state) => {
      const book = async () => {
        state.count++;
        await late.promise;
        state.count += 10;
      };
      await step("book", book, cause === "timeout" ? { timeoutMs: 100 } : {}).catch(() => {});
      await step("charge", () => charged.promise);
      ctx.state.count += 100;
    });
    if (cause === "cancellation") await oneWay.cancel();
    for (const gate of [late, charged]) await mesh.advance(500).then(gate.resolve);
    expect([await replay(), log]).toEqual([101, ["book", "charge"]]);
  },
);

test("a step that continues past its timeout only in the replay counts once", async () => {
  const late = new Deferred<void>();
  let runs = 0;
  const { replay } = await begin((_, step, state) => {
    const book = async () => {
      if (++runs > 1) await late.promise;
      state.count++;
    };
    return step("book", book, { timeoutMs: 100 });
  });
  expect(await replay(late.resolve)).toBe(1);
});

test("a step that outlasts its enclosing step's timeout in the replay fails the run", async () => {
  const late = new Deferred<void>();
  let attempts = 0;
  const { replay, runs } = await begin((_, step, state) => {
    const book = async () => {
      if (++attempts > 1) await late.promise;
      state.count++;
    };
    return step("outer", () => step("book", book), { timeoutMs: 100 });
  });
  expect([await replay(late.resolve), await runs()]).toMatchObject([
    undefined,
    [{ status: "failed" }],
  ]);
});

test.each([
  ["has large changes", down, (ctx) => Object.assign(ctx.state, { text: "x".repeat(200_000) })],
  ["sends other values", down, (ctx, runs) => ctx.get(account, "b", { oneWay: true }).debit(runs)],
  ["never ends", () => new Promise(() => {}), () => {}],
])("a successful step that fails in the replay and %s fails the run", async (_, fail, change) => {
  let runs = 0;
  const { mesh, job, log, replay, ...started } = await begin((ctx, step, state) => {
    const book = async () => {
      change(ctx, ++runs);
      if (runs === 2) await fail();
      state.count++;
    };
    return step("book", book, { timeoutMs: 100 }).catch(() => log.push("caught"));
  });
  await replay();
  const error = expect.stringContaining('the step "book"');
  expect(await started.runs()).toMatchObject([{ status: "failed", error }]);
  await mesh.deadLetters.replayAll();
  await mesh.advance(30_000);
  expect([await job.result(), log]).toEqual([1, ["book", "book", "book"]]);
});

test.each([
  ["later", (charge, change) => change().then(() => charge)],
  ["in Promise.all", (charge, change) => Promise.all([charge.catch(() => {}), change()])],
])("a step that is awaited %s is not repeated for the action's change", async (_, join) => {
  const [timer, charged] = [new Deferred<void>(), new Deferred<void>()];
  const { mesh, log, replay } = await begin((_, step, state) => {
    const charge = step("charge", () => charged.promise);
    return join(charge, () => timer.promise.then(() => state.count++));
  });
  await turnOfEventLoop().then(timer.resolve);
  await mesh.advance(500).then(charged.resolve);
  expect([await replay(), log]).toEqual([1, ["charge"]]);
});

test("a step that has not begun when its action returns does not run", async () => {
  const { mesh, job, log } = await start((_, step) => void step("forgotten"));
  await job.work();
  await mesh.advance(500);
  expect(log).toEqual([]);
});
