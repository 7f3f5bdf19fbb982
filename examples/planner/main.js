// A planner delegates to workers that use tools, and streams its answer. Run it from a clone after `npm ci`:
//   node examples/planner/main.js ["a question"]
// It calls a local mock endpoint, unless OPENAI_BASE_URL and MODEL (and OPENAI_API_KEY) name a real one.
import { createMesh } from "mesh-30k";
import { startEndpoint } from "./endpoint.js";

const { OPENAI_BASE_URL, OPENAI_API_KEY, MODEL = "mock" } = process.env;
const question = process.argv[2] ?? "Should I spend 3 nights in Lisbon or in Oslo?";

const endpoint = OPENAI_BASE_URL ? undefined : await startEndpoint();
const mesh = await createMesh({
  kinds: new URL("./kinds.js", import.meta.url),
  llm: {
    url: OPENAI_BASE_URL || endpoint.url,
    model: MODEL,
    ...(OPENAI_API_KEY && { apiKey: { env: "OPENAI_API_KEY" } }),
    maxTokens: 4000,
    attempts: 3,
    budget: { mesh: { tokens: 100_000 } },
  },
  log: "warn",
});

try {
  for await (const event of mesh.get("planner", "my-trip").plan(question)) {
    if (event.type === "text") process.stdout.write(event.text);
    if (event.type === "tool-call") console.log(`> ${event.name} ${JSON.stringify(event.input)}`);
    if (event.type === "tool-result") console.log(`< ${event.content}`);
    if (event.type === "done") console.log(`\n(${event.steps} model calls by the planner)`);
  }
} finally {
  await mesh.stop();
  await endpoint?.close();
}
