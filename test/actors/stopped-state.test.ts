// What the hook `stopped` changes in a state, in virtual time.
import { expect, test } from "vitest";
import { defineAgent, ready } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const [BATCHER, SINK] = ["a/batcher", "b/sink"];

/** Two agents that collect their messages. The first has the hook, and starts with the batch [1]. */
async function meshWith(stopped, group = {}) {
  const collector = (more) =>
    defineAgent({
      init: () => ({ batch: [] }),
      receive(state, message, ctx) {
        if (message === "read") return ready(state.batch);
        if (message === "stop") return ctx.stop();
        state.batch.push(message);
        if (message === "fail") throw new Error("failed");
        if (message === "slow") return ctx.timers.sleep(60_000);
      },
      snapshot: ({ batch }) => batch,
      restore: (batch) => ({ batch }),
      ...more,
    });
  const mesh = await testMesh({
    agent: { batcher: collector({ stopped }), sink: collector({}) },
    tree: { a: { ...group, agents: { batcher: 1 } }, b: { agents: { sink: 1 } } },
    log: "warn",
  });
  await mesh.ask(BATCHER, 1);
  return mesh;
}

const read = async (mesh, agent) => (await mesh.ask(agent, "read")).value;

function flush(state, ctx) {
  for (const item of state.batch.splice(0)) ctx.tell(SINK, item);
}

test.each([
  ["is synchronous", flush],
  [
    "fails after it has sent",
    async (state, ctx) => {
      flush(state, ctx);
      throw new Error("could not close");
    },
  ],
])("a batch is sent once by a hook that %s", async (_, hook) => {
  const mesh = await meshWith(hook);
  for (let i = 0; i < 3; i++) await mesh.redeploy();
  await mesh.settle();
  expect([await read(mesh, BATCHER), await read(mesh, SINK)]).toEqual([[], [1]]);
});

test.each([
  ["synchronous", (state) => void state.batch.splice(0)],
  ["asynchronous", async (state) => void state.batch.splice(0)],
])("a %s hook that sends nothing cannot empty the stored state", async (_, hook) => {
  const mesh = await meshWith(hook);
  await mesh.redeploy();
  expect(await read(mesh, BATCHER)).toEqual([1]);
});

test("a change after a send and an await is saved, also when the agent stops itself", async () => {
  const written = [];
  const mesh = await meshWith(async (state, ctx) => {
    ctx.emit("stopping");
    await Promise.resolve();
    written.push(...state.batch.splice(0));
  });
  await mesh.redeploy();
  await mesh.ask(BATCHER, 2);
  await mesh.ask(BATCHER, "stop");
  await mesh.settle();
  await mesh.redeploy();
  await mesh.stop();
  expect(written).toEqual([1, 2]);
});

test.each([
  [
    "its message was dropped",
    (state, ctx) => ctx.tell(SINK, state.batch.splice(0), { volatile: true }),
    "read",
  ],
  ["the stop cut a turn short", (state, ctx) => ctx.emit("last", state.batch.shift()), "slow"],
  ["the agent had failed", (state, ctx) => ctx.emit("last", state.batch.shift()), "fail"],
])("the earlier state is kept, with a warning, if %s", async (reason, hook, last) => {
  const mesh = await meshWith(hook, { restart: "temporary" });
  mesh.tell(BATCHER, last, { volatile: true });
  await mesh.advance(10);
  await mesh.redeploy();
  expect(await read(mesh, BATCHER)).toEqual([1]);
  expect(JSON.stringify(mesh.logs())).toContain(`is not saved, because ${reason}`);
});

test("the earlier state is kept if the hook throws", async () => {
  const mesh = await meshWith((state, ctx) => {
    ctx.emit("last", state.batch.splice(0));
    throw new Error("could not write");
  });
  await mesh.redeploy();
  expect(await read(mesh, BATCHER)).toEqual([1]);
});
