// 30,000 agents each ask a model about one question, under a budget, and publish their votes at one moment.
// Run it from a clone after `npm ci`:
//   node examples/swarm/main.js ["a question"]
// It calls a local mock endpoint, unless OPENAI_BASE_URL and MODEL (and OPENAI_API_KEY) name a real one.
// AGENTS sets the number of agents, and BUDGET_TOKENS what all of them together may spend.
// MAX_TOKENS limits each answer, for a small model that does not stop after one word.
import { createMesh } from "mesh-30k";
import { startEndpoint } from "./endpoint.js";

const { OPENAI_BASE_URL, OPENAI_API_KEY, MODEL = "mock" } = process.env;
const agents = wholeNumber("AGENTS", 30_000);
const tokens = wholeNumber("BUDGET_TOKENS", 2_000_000);
const maxTokens = process.env.MAX_TOKENS === undefined ? undefined : wholeNumber("MAX_TOKENS");
const question = process.argv[2] ?? "Should the town close its center to cars?";

const endpoint = OPENAI_BASE_URL ? undefined : await startEndpoint();
const mesh = await createMesh({
  kinds: new URL("./kinds.js", import.meta.url),
  // Names do not spread evenly over the sectors, so each needs spare rows.
  maxActive: Math.max(30_000, Math.ceil(1.3 * agents)),
  llm: {
    url: OPENAI_BASE_URL || endpoint.url,
    model: MODEL,
    ...(OPENAI_BASE_URL && OPENAI_API_KEY && { apiKey: { env: "OPENAI_API_KEY" } }),
    maxTokens,
    budget: { mesh: { tokens } },
  },
  log: "warn",
});

try {
  await registerVoters();
  console.log(`Asking ${agents} agents: ${question}`);
  const options = { timeoutMs: 6 * 3_600_000, onProgress: progressLine() };
  const asked = await mesh.all("voter", options).consider(question);
  if (process.stdout.isTTY) console.log();
  console.log(`${asked.ready} answered in ${Math.round(asked.elapsedMs / 1000)} s`);
  const errors = [...asked.outcomes.values()].flatMap(({ error }) => error ?? []);
  if (errors.length > 0) console.log(`${errors.length} failed, such as: ${errors[0].message}`);
  if (endpoint)
    console.log(
      `The mock refused ${endpoint.counts.refused} of ${endpoint.counts.requests} requests`,
    );

  const published = await mesh.all("voter", { at: "in 3s" }).publish();
  const moment = new Date(published.arrivalMs).toISOString();
  console.log(`${published.ready} votes were published at ${moment}`);
  const tally = new Map();
  for (const vote of published.values.values()) tally.set(vote, (tally.get(vote) ?? 0) + 1);
  for (const [vote, count] of [...tally].sort((a, b) => b[1] - a[1]))
    console.log(`${vote}: ${count}`);
  if (asked.ready === 0) process.exitCode = 1;
} finally {
  await mesh.stop();
  await endpoint?.close();
}

async function registerVoters() {
  for (let from = 0; from < agents; from += 1000) {
    const numbers = Array.from({ length: Math.min(1000, agents - from) }, (_, i) => from + i);
    await Promise.all(numbers.map((number) => mesh.get("voter", `v${number}`).register(number)));
  }
}

/** Updates one line on a terminal, and otherwise prints a line for each tenth. */
function progressLine() {
  let tenths = 0;
  return ({ selected, ready, failed }) => {
    const line = `${ready} of ${selected} have answered, ${failed} failed`;
    const reached = Math.floor((10 * (ready + failed)) / selected);
    if (process.stdout.isTTY) process.stdout.write(`\r${line}`);
    else if (reached > tenths) console.log(line);
    tenths = reached;
  };
}

function wholeNumber(name, usual) {
  const value = Number(process.env[name] ?? usual);
  if (Number.isSafeInteger(value) && value > 0) return value;
  console.error(`${name}: expected a whole number above 0, got "${process.env[name]}"`);
  process.exit(2);
}
