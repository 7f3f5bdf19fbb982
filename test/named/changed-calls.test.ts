// Replays whose calls or requests differ from the first attempt's.
import { expect, onTestFinished, test, vi } from "vitest";
import { defineKind, signal } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const account = defineKind({
  state: () => [],
  actions: { debit: (ctx, what) => ctx.state.push(what), debits: { read: (ctx) => ctx.state } },
});
const kindsOf = (run) => ({
  account,
  flow: defineKind({ signals: { approved: signal() }, actions: { run } }),
});
const debit = (ctx, what) => ctx.get(account, "ada").debit(what);

/** Starts `before`, deploys `after` while it waits, and approves it. */
async function deploy(before, after, options = {}) {
  const mesh = await testMesh({ kinds: kindsOf(before), log: "silent", ...options });
  onTestFinished(() => mesh.stop());
  await mesh.get("flow", "a", { oneWay: true }).run();
  await mesh.advance(180_000);
  await mesh.redeploy({ kinds: kindsOf(after) });
  await mesh.get("flow", "a", { oneWay: true }).approved();
  await mesh.advance(900_000);
  return { mesh, debits: () => mesh.get("account", "ada").debits() };
}

async function original(ctx) {
  await debit(ctx, "deposit");
  await ctx.receive("approved");
  await debit(ctx, "rest");
}

test.each([
  [
    "right after it",
    async (ctx) => {
      await debit(ctx, "fee");
      await debit(ctx, "deposit");
      await ctx.receive("approved");
    },
  ],
  [
    "after a further suspension",
    async (ctx) => {
      await debit(ctx, "fee");
      await ctx.receive("approved");
      await ctx.sleep(300_000);
      await debit(ctx, "deposit");
    },
  ],
  [
    "in a step, and caught",
    async (ctx) => {
      await debit(ctx, "fee");
      await ctx.receive("approved");
      await ctx.step("pay", () => debit(ctx, "deposit")).catch(() => debit(ctx, "caught"));
    },
  ],
])("an inserted call fails the run before the recorded one is repeated %s", async (_, after) => {
  const { mesh, debits } = await deploy(original, after);
  expect(await debits()).toEqual(["deposit"]);
  expect(await mesh.named.runs.list()).toMatchObject([
    { status: "failed", error: expect.stringMatching(/new call "account:ada.debit"/) },
  ]);
});

test("the earlier code finishes a run that an inserted call has failed", async () => {
  const { mesh, debits } = await deploy(original, async (ctx) => {
    await debit(ctx, "fee");
    await debit(ctx, "deposit");
  });
  await mesh.redeploy({ kinds: kindsOf(original) });
  await mesh.deadLetters.replayAll();
  await mesh.advance(180_000);
  expect([await debits(), await mesh.named.runs.list()]).toEqual([["deposit", "rest"], []]);
});

test("a run that passes the time to a call ends right after a deploy that changes its text", async () => {
  // Two attempts may begin in the same millisecond of the real clock.
  let attempts = 0;
  const { mesh, debits } = await deploy(
    async (ctx) => {
      await debit(ctx, Date.now() + ++attempts);
      await ctx.receive("approved");
    },
    async (context) => {
      await debit(context, Date.now() + ++attempts);
      await context.receive("approved");
      await context.sleep(300_000);
      await debit(context, "rest");
    },
  );
  expect(await debits()).toEqual([expect.any(Number), "rest"]);
  expect([await mesh.named.runs.list(), mesh.deadLetters.list()]).toEqual([[], []]);
});

test("a call that is added in a function that the action calls does not repeat the next one", async () => {
  const withHelper = (collect) => async (ctx) => {
    await collect(ctx);
    await ctx.receive("approved");
  };
  const { mesh, debits } = await deploy(
    withHelper((ctx) => debit(ctx, "deposit")),
    withHelper((ctx) => debit(ctx, "fee").then(() => debit(ctx, "deposit"))),
  );
  expect(await debits()).toEqual(["deposit"]);
  const error = expect.stringContaining("would repeat that one");
  expect(await mesh.named.runs.list()).toMatchObject([{ status: "failed", error }]);
});

test("a strict test fails on a repeated POST, but not on one in a step, a GET, or the test's own", async () => {
  vi.stubGlobal(
    "fetch",
    vi.fn(async () => new Response("")),
  );
  onTestFinished(() => void vi.unstubAllGlobals());
  const post = async () => void (await fetch("http://127.0.0.1/secret", { method: "post" }));
  const right = async (ctx) => {
    await fetch("http://127.0.0.1/");
    await ctx.step("charge", post);
    await Promise.all([ctx.receive("approved"), ctx.step("notify", post)]);
    await ctx.step("ship", post);
  };
  await deploy(right, right, { strict: true });
  await post();
  expect(fetch).toHaveBeenLastCalledWith("http://127.0.0.1/secret", { method: "post" });

  const wrong = async (ctx) => {
    await debit(ctx, "deposit");
    await post();
    await ctx.receive("approved");
  };
  await expect(deploy(wrong, wrong, { strict: true })).rejects.toMatchObject({
    code: "MESH_FETCH_REPEATED",
    message: expect.stringContaining("POST request to http://127.0.0.1 outside"),
  });
});

test("ctx.now() in a read names the clock", async () => {
  const item = defineKind({ actions: { today: { read: (ctx) => ctx.now() } } });
  await using mesh = await testMesh({ kinds: { item }, log: "silent" });
  await expect(mesh.get("item", "a").today()).rejects.toThrow("ctx.clock.dateMs()");
});
