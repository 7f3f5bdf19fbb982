// These tests use the phrases of the scripted model.
import assert from "node:assert/strict";
import { test } from "node:test";
import { testMesh } from "mesh-30k/testing";
import * as kinds from "./kinds.js";

test("a payment waits for its approval, also through a crash", async () => {
  const mesh = await testMesh({ kinds, strict: true });
  const thread = mesh.get("thread", "ada.1", { user: { id: "ada" } });
  const payment = async () => {
    while ((await thread.view()).status !== "ready") await mesh.advance(100);
    const { messages } = await thread.view();
    return messages[1].parts.find(({ type }) => type === "tool-pay");
  };
  await thread.send({ text: "pay 20 euros" });
  assert.equal((await payment()).state, "approval-requested");
  await mesh.crash();
  await thread.approve({ id: (await payment()).approval.id, approved: true });
  assert.equal((await payment()).output, "paid 20 euros");
  await mesh.stop();
});

test("only its owner can use a thread", async () => {
  const mesh = await testMesh({ kinds, strict: true });
  const eve = await mesh.connect({ user: { id: "eve" } });
  await assert.rejects(eve.get("thread", "ada.1").view(), { code: "MESH_FORBIDDEN" });
  await mesh.stop();
});
