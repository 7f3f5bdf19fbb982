// The tell with which `init` or `restore` begins a loop is left out if the loop's own tell still waits.
import { describe, expect, test } from "vitest";
import { defineAgent, refuse } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const POLLER = "a/poller";

/** `begin` is the code of both hooks. Each message with a `loop` tells itself again, until `loops()` counts and ends them. */
async function meshOf(begin, { isStored = true, ...options } = {}) {
  const seen = { isEnding: false, ended: [] };
  const poller = defineAgent({
    init: begin,
    async receive(state, message, ctx) {
      if (message === "fail") throw new Error("told to fail");
      if (message === "refuse") {
        state.changes = 1;
        throw refuse("NO", "no");
      }
      if (message === "hold") return ctx.timers.sleep(1000);
      if (seen.isEnding) return void seen.ended.push(message.loop);
      if (message.loop === "timed") return void ctx.timers.once(700, message);
      await ctx.timers.sleep(10);
      ctx.tell(ctx.self, message);
    },
    ...(isStored && { snapshot: (state) => state, restore: (_saved, ctx) => begin(ctx) }),
  });
  const tree = { a: { agents: { poller: 1 } } };
  const mesh = await testMesh({
    agent: { poller },
    tree,
    log: "silent",
    realWaitMs: 0,
    ...options,
  });
  await mesh.advance(105);
  async function loops() {
    await mesh.advance(3000);
    seen.isEnding = true;
    await mesh.advance(3000);
    return seen.ended.sort();
  }
  return { mesh, loops };
}

function beginThree(ctx) {
  for (const loop of ["x", "x", "y", "timed"]) ctx.tell(ctx.self, { loop });
  return {};
}

const hooks = {
  synchronous: beginThree,
  asynchronous: (ctx) => Promise.resolve().then(() => beginThree(ctx)),
};
const ends = {
  "a stop": (mesh) => mesh.redeploy(),
  "a crash": (mesh) => mesh.crash(),
  "a worker's death": (mesh) => mesh.crashWorker(POLLER),
  "a restart": (mesh) => mesh.restart(POLLER),
  "a failure": (mesh) => mesh.tell(POLLER, "fail"),
  "a rollback": (mesh) => mesh.tell(POLLER, "refuse"),
};

describe.each(Object.keys(hooks))("with a hook that is %s", (hook) => {
  test.each(Object.keys(ends).flatMap((end) => [true, false].map((isStored) => [end, isStored])))(
    "each loop runs once after %s (stored: %s)",
    async (end, isStored) => {
      const { mesh, loops } = await meshOf(hooks[hook], { isStored });
      for (let i = 0; i < 3; i++) {
        await ends[end](mesh);
        await mesh.advance(2005);
      }
      expect(await loops()).toEqual(["timed", "x", "x", "y"]);
    },
  );
});

test.each(["a worker's death", "a restart"])(
  "a tell that waits in the overflow counts after %s",
  async (end) => {
    const { mesh, loops } = await meshOf(beginThree, { mailbox: { maxMessages: 1 } });
    mesh.tell(POLLER, "hold", { priority: 3 });
    await mesh.advance(50);
    expect(mesh.status().overflow?.messages).toBeGreaterThan(0);
    await ends[end](mesh);
    expect(await loops()).toEqual(["timed", "x", "x", "y"]);
  },
);

test("an equal message of a timer or another sender leaves nothing out, and none that waits is dropped", async () => {
  let starts = 0;
  const { mesh, loops } = await meshOf((ctx) => {
    if (starts++ === 0) ctx.timers.once(120, { loop: "timer" });
    for (const loop of starts === 1 ? ["x", "x"] : ["x", "app", "timer"])
      ctx.tell(ctx.self, { loop });
    return {};
  });
  mesh.tell(POLLER, "hold", { priority: 3 });
  mesh.tell(POLLER, { loop: "app" });
  await mesh.advance(100);
  await mesh.restart(POLLER);
  expect(await loops()).toEqual(["app", "app", "timer", "x", "x"]);
});
