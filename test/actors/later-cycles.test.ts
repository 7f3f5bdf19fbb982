// An answer of `later` that has changed the state waits for its agent's open turn, which may be waiting for the asker.
import { describe, expect, test } from "vitest";
import { defineAgent, later, ready } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

/** An agent that follows the steps of its message: sleep, ask another agent, and count. It notes how each ask ends. */
async function meshOf(workers) {
  const outcomes = [];
  async function follow(state, { sleepMs = 0, to, message, counts }, ctx) {
    await ctx.timers.sleep(sleepMs);
    if (to !== undefined) {
      const outcome = await ctx.ask(`${to}/clerk`, message ?? {}).then(
        ({ state }) => (state === 1 ? "answered" : "timed out"),
        (error) => error.message,
      );
      outcomes.push(outcome);
    }
    return ready(counts ? ++state.count : state.count);
  }
  const clerk = defineAgent({
    init: () => ({ count: 0 }),
    receive: (state, steps, ctx) =>
      steps.isLater ? later(follow(state, steps, ctx)) : follow(state, steps, ctx),
    snapshot: ({ count }) => count,
    restore: (count) => ({ count }),
  });
  const agents = { clerk: 1 };
  const tree = { a: { agents }, b: { agents }, c: { agents } };
  const mesh = await testMesh({ agent: { clerk }, tree, workers, log: "silent", realWaitMs: 0 });
  /** `a` asks `b`, which counts and answers after 200 ms. Meanwhile `b` begins a turn with `steps`. */
  async function run(steps, first = {}) {
    const message = { isLater: true, sleepMs: 200, counts: true };
    mesh.tell("a/clerk", { to: "b", message, ...first });
    await mesh.advance(50);
    mesh.tell("b/clerk", steps);
    await mesh.advance(1000);
  }
  return { mesh, outcomes, run };
}

const cycle = (...names) =>
  expect.stringMatching(new RegExp(names.map((name) => `${name}/clerk`).join("\\W+")));

describe.each([1, 3])("on %i workers", (workers) => {
  test("the asker learns of a cycle that the answer closes, and the change is kept", async () => {
    const { mesh, outcomes, run } = await meshOf(workers);
    await run({ to: "a" });
    expect(outcomes).toEqual([cycle("a", "b", "a"), "answered"]);
    await mesh.crash();
    expect((await mesh.ask("b/clerk", {})).value).toBe(1);
  });

  test("the cycle may pass through other agents", async () => {
    const { outcomes, run } = await meshOf(workers);
    await run({ to: "c", message: { to: "a" } });
    expect(outcomes).toEqual([cycle("a", "b", "c", "a"), "answered", "answered"]);
  });

  test("an ask that closes the cycle while the answer waits fails itself", async () => {
    const { outcomes, run } = await meshOf(workers);
    await run({ sleepMs: 400, to: "a" });
    expect(outcomes).toEqual([cycle("b", "a", "b"), "answered"]);
  });

  test("there is no cycle if the asker does not wait in a turn", async () => {
    const { outcomes, run } = await meshOf(workers);
    await run({ sleepMs: 400, to: "a" }, { isLater: true });
    expect(outcomes).toEqual(["answered", "answered"]);
  });

  test("there is none if the open turn waits for something else", async () => {
    const { outcomes, run } = await meshOf(workers);
    await run({ to: "c", message: { sleepMs: 400 } });
    expect(outcomes).toEqual(["answered", "answered"]);
  });
});
