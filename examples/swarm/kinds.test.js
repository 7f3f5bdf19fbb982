// Run with `node --test`. The model is scripted, so the test needs no network, key or time.
import assert from "node:assert/strict";
import { test } from "node:test";
import { testMesh } from "mesh-30k/testing";
import * as kinds from "./kinds.js";

test("voters that the budget does not cover abstain", async () => {
  const llm = { script: "Yes.", maxTokens: 5, budget: { mesh: { tokens: 400 } } };
  const mesh = await testMesh({ kinds, strict: true, llm });
  for (let number = 0; number < 20; number++)
    await mesh.get("voter", `v${number}`).register(number);
  const { ready, failed } = await mesh.all("voter").consider("More trees?");
  assert.ok(ready > 0 && failed > 0);
  const votes = [...(await mesh.all("voter", { at: "in 1s" }).publish()).values.values()];
  assert.equal(votes.filter((vote) => vote === "yes").length, ready);
  assert.equal(votes.filter((vote) => vote === "abstained").length, failed);
  await mesh.stop();
});

test("a voter whose answer is unclear is undecided", async () => {
  const mesh = await testMesh({ kinds, strict: true, llm: { script: "It depends." } });
  const voter = mesh.get("voter", "ada");
  await voter.consider("More trees?");
  assert.equal(await voter.publish(), "undecided");
  await mesh.stop();
});
