import { expect, test } from "vitest";
import { defineKind, refuse } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const actions = {
  fail: () => Promise.reject(new Error("password=secret")),
  decline: () => refuse("CLOSED", "come back tomorrow"),
  async *take(ctx) {
    while (ctx.state.left > 0) yield ctx.state.left--;
  },
  left: (ctx) => ctx.state.left,
};
const state = () => ({ left: 50 });
const kinds = {
  guarded: defineKind({ state, allow: () => true, actions }),
  open: defineKind({ state, actions }),
};
const remoteKinds = { lamp: {}, till: { calls: ["guarded"] } };
const start = () => testMesh({ kinds, remoteKinds, log: "silent" });

test("clients and devices get the message of a refusal, and of no other error", async () => {
  await using mesh = await start();
  for (const caller of [
    await mesh.connect(),
    await mesh.join({ kind: "till", key: "a", actions: {} }),
  ]) {
    const agent = caller.get("guarded", "a");
    await expect(agent.fail()).rejects.toThrow("the server could not complete the request");
    await expect(agent.decline()).rejects.toThrow("come back tomorrow");
  }
});

test("a device reaches a kind with allow only if calls lists it", async () => {
  await using mesh = await start();
  const lamp = await mesh.join({ kind: "lamp", key: "a", actions: {} });
  expect(await lamp.get("open", "a").left()).toBe(50);
  await expect(lamp.get("guarded", "a").left()).rejects.toMatchObject({ code: "MESH_FORBIDDEN" });
});

test("a client that leaves a stream has taken only what it has read", async () => {
  await using mesh = await start();
  const client = await mesh.connect();
  for await (const left of client.get("guarded", "a").take()) {
    await mesh.advance(100);
    if (left === 49) break;
  }
  await mesh.advance(1000);
  expect(await mesh.get("guarded", "a").left()).toBe(48);
});
