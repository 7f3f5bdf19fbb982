// Two cascades have one T, and an act of the second restarts agents that have just acted in the first.
import { expect, test } from "vitest";
import { defineAgent } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const tree = {
  line: { strategy: "rest-for-one", agents: { gateway: 1, valve: 2 } },
  office: { agents: { book: 1 } },
};

async function runBoth(gateway) {
  const [accepted, arrived] = [[], []];
  const idle = { init: () => ({}), receive() {} };
  const act = (_state, step, ctx) => {
    const entry = `${step} ${ctx.name}`;
    if (ctx.tell("office/book", entry).status === "accepted") accepted.push(entry);
  };
  const agent = {
    gateway: defineAgent({ ...idle, ...gateway }),
    valve: defineAgent({ ...idle, act }),
    book: defineAgent({ ...idle, receive: (_state, entry) => void arrived.push(entry) }),
  };
  await using mesh = await testMesh({ agent, tree, workers: 1, log: "silent" });
  const at = new Date(mesh.wallMs + 5000);
  const [first] = await Promise.all([
    mesh.cascade({ payload: "open", at }, { select: "valve" }),
    mesh.cascade({ payload: "measure", at }, { select: "line" }),
  ]);
  await mesh.settle();
  return { accepted, arrived, first };
}

test("after a throw, the earlier acts count and their tells arrive", async () => {
  const { accepted, arrived, first } = await runBoth({
    act() {
      throw new Error("jammed");
    },
  });
  expect(accepted).toHaveLength(4);
  expect(arrived).toEqual(accepted);
  expect(first.acting).toMatchObject({ count: 2 });
});

test("the tells also arrive if the end of a turn causes the restart", async () => {
  const { accepted, arrived } = await runBoth({
    act(state, _step, ctx) {
      // A timer keeps the end of this turn from being deferred.
      ctx.timers.once(60_000, "retry");
      state.isJammed = true;
    },
    snapshot({ isJammed }) {
      if (isJammed) throw new Error("jammed");
      return null;
    },
    restore: () => ({}),
  });
  expect(accepted).toHaveLength(4);
  expect(arrived.toSorted()).toEqual(accepted.toSorted());
});
