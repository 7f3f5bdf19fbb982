// biome-ignore-all lint/suspicious/noAssignInExpressions: one-line actions
import { describe, expect, onTestFinished, test } from "vitest";
import { defineAgent, defineKind, ready } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const MINUTE_MS = 60_000;

async function start(options) {
  const mesh = await testMesh({ realWaitMs: 0, log: "silent", ...options });
  onTestFinished(() => mesh.stop());
  return mesh;
}

function jobKind(fields = {}) {
  const seen = { reasons: [], resume: undefined, late: undefined };
  const job = defineKind({
    state: () => ({ steps: [] }),
    ...fields,
    actions: {
      read: (ctx) => ctx.state.steps,
      add: (ctx, step) => ctx.state.steps.push(step),
      later: (ctx, action) => void ctx.schedule.after(1, action),
      obey: ({ signal }) =>
        new Promise((_, reject) => {
          signal.onabort = () => reject(seen.reasons[seen.reasons.push(signal.reason) - 1]);
        }),
      async ignore(ctx) {
        const { steps } = ctx.state;
        steps.push("before");
        ctx.get("job", "other", { oneWay: true }).add("sent");
        await new Promise((resolve) => (seen.resume = resolve));
        steps.push("after");
        seen.late = await Promise.resolve()
          .then(() => ctx.state)
          .catch((error) => error.code);
      },
      async nap(ctx, ms) {
        await ctx.sleep(ms);
        ctx.state.steps.push("napped");
      },
      relay: (ctx, ms) => ctx.get("job", "other", { timeoutMs: 2 * ms }).nap(ms),
    },
  });
  return { kinds: { job }, seen };
}

describe("an action's deadline", () => {
  test("aborts a scheduled action after five minutes, and names it", async () => {
    const { kinds, seen } = jobKind();
    const mesh = await start({ kinds });
    await mesh.get("job", "a").later("obey");
    await mesh.advance(5 * MINUTE_MS - 10);
    expect([seen.reasons, mesh.incidents()]).toEqual([[], []]);
    await mesh.advance(20);
    expect(seen.reasons).toMatchObject([{ code: "MESH_DEADLINE" }]);
    expect(mesh.incidents()).toMatchObject([
      { subject: "job:a", decision: "abort", error: expect.stringMatching(/obey of job:a/) },
    ]);
    expect(await mesh.get("job", "a").read()).toEqual([]);
  });

  test.each([{ oneWay: true }, { timeoutMs: 500 }])(
    "abandons an action that ignores its signal, called with %o",
    async (options) => {
      const { kinds, seen } = jobKind({ deadlineMs: 1000 });
      const mesh = await start({ kinds });
      const job = mesh.get("job", "a");
      await mesh
        .get("job", "a", options)
        .ignore()
        .catch(() => {});
      await mesh.advance(3010);
      await job.add("next");
      seen.resume();
      await mesh.advance(10);
      await job.add("last");
      expect(seen.late).toBe("MESH_ACTION_ENDED");
      expect(await job.read()).toEqual(["next", "last"]);
      expect(await mesh.get("job", "other").read()).toEqual([]);
      expect(mesh.deadLetters.list()).toHaveLength(options.oneWay ? 1 : 0);
    },
  );

  test("by default lets a long sleep or call finish, and names the action once", async () => {
    const mesh = await start({ kinds: jobKind().kinds });
    await mesh.get("job", "a", { oneWay: true }).nap(60 * MINUTE_MS);
    await mesh.get("job", "b", { oneWay: true }).relay(60 * MINUTE_MS);
    // A run is suspended and needs no watching, unless a call waits for it.
    await mesh.get("job", "a", { oneWay: true }).read();
    await mesh.advance(61 * MINUTE_MS);
    for (const key of ["a", "other"]) expect(await mesh.get("job", key).read()).toEqual(["napped"]);
    const incidents = mesh.incidents().map(({ subject, decision }) => `${subject} ${decision}`);
    expect(incidents.sort()).toEqual(["job:a wait", "job:a watch"]);
  });

  test("that a kind sets ends a sleep too, but not a direct call before its timeout", async () => {
    const mesh = await start({ kinds: jobKind({ deadlineMs: 1000 }).kinds });
    await mesh.get("job", "a", { oneWay: true }).nap(5000);
    await mesh.get("job", "a").nap(5000);
    expect(await mesh.get("job", "a").read()).toEqual(["napped"]);
    expect(mesh.deadLetters.list()).toMatchObject([{ message: ["job:a", "nap", 5000] }]);
    expect(() => jobKind({ deadlineMs: 0 })).toThrow(/deadlineMs/);
  });
});

describe("a cycle", () => {
  const peer = defineKind({
    state: () => ({ notes: [] }),
    actions: {
      note: (ctx, text) => ctx.state.notes.push(text),
      read: (ctx) => ctx.state.notes,
      call: (ctx, key, action, ...args) => ctx.get("peer", key)[action](...args),
      start(ctx, key, action, ...args) {
        void ctx.get("peer", key)[action](...args);
      },
      async report(ctx, key) {
        await ctx.sleep(100);
        await ctx.get("peer", key).note("reported");
      },
    },
  });

  test("of named agents needs every call in it to be awaited", async () => {
    const mesh = await start({ kinds: { peer } });
    const a = mesh.get("peer", "a");
    await a.start("b", "report", "a");
    await mesh.advance(200);
    await a.call("b", "start", "a", "note", "closing");
    await a.start("a", "note", "own");
    await expect(a.call("b", "call", "a", "note", "never")).rejects.toMatchObject({
      code: "MESH_ASK_CYCLE",
    });
    await mesh.settle();
    expect(await a.read()).toEqual(["reported", "closing", "own"]);
  });

  test("of fixed agents does too", async () => {
    const notes = [];
    const agent = defineAgent({
      init: () => undefined,
      async receive(_, { to, next, isAwaited, delayMs = 0, note }, ctx) {
        if (note !== undefined) return void notes.push(note);
        if (delayMs > 0) await ctx.timers.sleep(delayMs);
        const answer = ctx.ask(to, next).catch((error) => ({ value: error.code }));
        return ready(isAwaited ? (await answer).value : undefined);
      },
    });
    const mesh = await start({ agent });
    const [a, b] = [mesh.refs[0], mesh.refs.at(-1)];
    const back = (note, fields) => ({ to: a, next: { note }, ...fields });
    await mesh.ask(a, { to: b, next: back("reported", { isAwaited: true, delayMs: 100 }) });
    await mesh.advance(200);
    await mesh.ask(a, { to: b, isAwaited: true, next: back("closing") });
    const cycle = { to: b, isAwaited: true, next: back("never", { isAwaited: true }) };
    expect((await mesh.ask(a, cycle)).value).toBe("MESH_ASK_CYCLE");
    await mesh.settle();
    expect(notes).toEqual(["reported", "closing"]);
  });
});

test("calls wait for one slow step of many streams, and steps still run between calls", async () => {
  const board = defineKind({
    state: () => ({ posts: 0 }),
    actions: {
      async post(ctx) {
        await ctx.sleep(10);
        ctx.state.posts++;
      },
      async *watch(ctx) {
        for (;;) {
          yield ctx.state.posts;
          await ctx.sleep(100);
        }
      },
    },
  });
  const mesh = await start({ kinds: { board } });
  const handle = mesh.get("board", "a");
  const streams = Array.from({ length: 30 }, () => handle.watch());
  await Promise.all(streams.map((stream) => stream.next()));
  let waiting = streams.length;
  for (const stream of streams) stream.next().then(() => waiting--);
  const postUntilDone = async () => {
    let longestMs = 0;
    while (waiting > 0) {
      const sinceMs = mesh.nowMs;
      await handle.post();
      longestMs = Math.max(longestMs, mesh.nowMs - sinceMs);
    }
    return longestMs;
  };
  const longest = await Promise.all([postUntilDone(), postUntilDone(), postUntilDone()]);
  expect(Math.max(...longest)).toBeLessThan(300);
  await Promise.all(streams.map((stream) => stream.return()));
});
