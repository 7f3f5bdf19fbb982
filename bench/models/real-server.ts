// A swarm on a server whose best rate is not known, and is therefore measured first.
import assert from "node:assert/strict";
import { randomInt } from "node:crypto";
import { argument, type Bench, parameter } from "../harness/harness.ts";
import { askProcess } from "../harness/processes.ts";
import { startLimitedEndpoint } from "./endpoint.ts";
import { MAX_TOKENS, promptOf } from "./prompt.ts";
import type { SwarmQuestion } from "./swarm-process.ts";

/** The requests in flight double at least to the first number, and then while that raises the rate, up to the second. */
const MIN_IN_FLIGHT = 8;
const MAX_IN_FLIGHT = 256;
/** A rate that grows by less than this factor is noise. */
const MIN_GROWTH = 1.1;
const LEVEL_MS = parameter("swarm.server ms for each level", { smoke: 200, full: 10_000 });
const SWARM_MS = parameter("swarm.server ms for the swarm", { smoke: 500, full: 60_000 });
const MAX_AGENTS = 2_000;
const REQUEST_LIMIT_MS = 120_000;

/** A server, and the number of its next prompt. */
interface Server {
  readonly url: string;
  readonly model: string;
  nextVoter: number;
}

/**
 * Compares a swarm with plain loops, at the server that `--url` names. That server needs no key; without `--url`, it
 * is a mock that queues. Use `--runs 1`, which takes two to three minutes.
 *
 * Plain `fetch` loops keep 1, 2, 4 and 8 requests in flight for 10 s each, and double that while the rate grows by a
 * tenth. `best` is their highest rate. The swarm then has as many agents as that rate answers in a minute, at most
 * 2,000, and `rate` is its share of `best`. Every prompt is new, and an answer has at most four tokens.
 */
export const realServer: Bench = {
  name: "swarm.server",
  question: "What share of a real server's best rate does a swarm reach?",
  metrics: {
    rate: { unit: "%", better: "more", goal: 85 },
    best: { unit: "1/s", better: "more" },
    agents: { unit: "1", better: "more" },
  },
  async ours(measured) {
    const given = argument("--url")?.replace(/\/+$/, "");
    await using mock = given
      ? undefined
      : await startLimitedEndpoint({ type: "queues", slots: 4 }, 50);
    const url = given ?? (mock?.url as string);
    const model = argument("--model") ?? "local";
    // The server may have cached the prompts of an earlier run.
    const server: Server = { url, model, nextVoter: randomInt(900_000) };
    await ask(server);
    const best = await bestRate(server);
    const agents = Math.min(MAX_AGENTS, Math.ceil((best * SWARM_MS) / 1000));
    const question: SwarmQuestion = { agents, url, model, first: server.nextVoter };
    const elapsedMs = await askProcess<number>("models/swarm-process", question);
    measured("rate", (100 * ((1000 * agents) / elapsedMs)) / best);
    measured("best", best);
    measured("agents", agents);
  },
  peers: {},
};

async function bestRate(server: Server): Promise<number> {
  let best = 0;
  for (let inFlight = 1; inFlight <= MAX_IN_FLIGHT; inFlight *= 2) {
    const rate = await plainRate(server, inFlight);
    const hasGrown = rate > MIN_GROWTH * best;
    best = Math.max(best, rate);
    if (!hasGrown && inFlight >= MIN_IN_FLIGHT) break;
  }
  return best;
}

/** Answers per second with a fixed number of requests in flight. */
async function plainRate(server: Server, inFlight: number): Promise<number> {
  const startMs = performance.now();
  let answered = 0;
  const loop = async (): Promise<void> => {
    for (; performance.now() - startMs < LEVEL_MS; answered++) await ask(server);
  };
  await Promise.all(Array.from({ length: inFlight }, loop));
  return (1000 * answered) / (performance.now() - startMs);
}

async function ask(server: Server): Promise<void> {
  const sent = fetch(`${server.url}/chat/completions`, {
    method: "POST",
    // Under load, llama.cpp closes connections that it has promised to keep.
    headers: { "content-type": "application/json", connection: "close" },
    body: JSON.stringify({
      model: server.model,
      messages: [{ role: "user", content: promptOf(server.nextVoter++) }],
      max_tokens: MAX_TOKENS,
      temperature: 0,
      stream: true,
    }),
    signal: AbortSignal.timeout(REQUEST_LIMIT_MS),
  });
  const response = await sent.catch((error) => {
    throw new Error(
      `the server at --url does not answer: ${error.cause?.message ?? error.message}`,
    );
  });
  const text = await response.text();
  const isWhole = response.ok && /"finish_reason": ?"(stop|length)"/.test(text);
  assert.ok(isWhole, `the server answered ${response.status} ${JSON.stringify(text.slice(-300))}`);
}
