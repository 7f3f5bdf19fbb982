// node lazy-features.mjs DELAY_MS: uses each feature whose code a test mesh loads at first use, while virtual time is
// wanted for something else. Prints each result with the virtual time that it took.
import { register } from "node:module";
import { generateText } from "ai";
import { MockLanguageModelV4 } from "ai/test";
import { durable } from "../../dist/features/ai/index.js";
import { defineKind } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const usage = { inputTokens: { total: 1 }, outputTokens: { total: 1 } };
const finishReason = { unified: "stop" };
const model = new MockLanguageModelV4({
  doGenerate: { content: [{ type: "text", text: "hello" }], finishReason, usage, warnings: [] },
});
const job = defineKind({
  state: () => ({ count: 0 }),
  actions: {
    add: (ctx) => ++ctx.state.count,
    greet: async (ctx) => (await generateText(durable(ctx, { model, prompt: "Hi" }))).text,
  },
});
const mesh = await testMesh({ kinds: { job }, log: "silent" });
register("./delay-imports.mjs", import.meta.url, { data: { delayMs: Number(process.argv[2]) } });

const features = {
  add: () => mesh.get("job", "a").add(),
  browse: async () => (await mesh.named.browse("job:a")) !== undefined,
  model: () => mesh.get("job", "a").greet(),
  destroy: () => mesh.named.destroy("job:a"),
};
const results = {};
for (const [name, use] of Object.entries(features)) {
  const sinceMs = mesh.nowMs;
  const used = use().then(
    (value) => ({ value, tookMs: mesh.nowMs - sinceMs }),
    (error) => ({ error: error.message }),
  );
  await mesh.advance(60_000);
  results[name] = await used;
}
console.log(JSON.stringify(results));
