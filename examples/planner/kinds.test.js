// Run with `node --test`. The model is scripted, so the tests need no network, key or time.
import assert from "node:assert/strict";
import { test } from "node:test";
import { testMesh } from "mesh-30k/testing";
import * as kinds from "./kinds.js";
import { mockModel } from "./mock-model.js";

test("a worker's model is told of its mistakes", async () => {
  const script = [
    { toolCalls: [{ name: "hotelPrice", input: { city: "Oslo", nights: "two" } }] },
    ({ messages }) => {
      assert.match(messages.at(-1).content, /^Error: arguments\.nights/);
      return { json: { weather: "unknown", euros: 300 } };
    },
  ];
  const mesh = await testMesh({ kinds, strict: true, llm: { script } });
  const report = await mesh.get("worker", "oslo").research({ city: "Oslo", nights: 2 });
  assert.deepEqual(report, { city: "Oslo", weather: "unknown", euros: 300 });
  await mesh.stop();
});

test("the planner recommends the cheaper city, although one worker fails", async () => {
  const mesh = await testMesh({ kinds, strict: true, llm: { script: mockModel } });
  const question = "2 nights in Oslo, in Atlantis or in Lisbon?";
  let text = "";
  for await (const event of mesh.get("planner", "trip").plan(question))
    if (event.type === "text") text += event.text;
  assert.equal(text, "Go to Lisbon: sunny, 24 °C, and the hotel costs 180 euros.");
  await mesh.stop();
});
