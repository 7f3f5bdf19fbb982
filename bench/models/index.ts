import assert from "node:assert/strict";
import { type Bench, parameter } from "../harness/harness.ts";
import { askProcess } from "../harness/processes.ts";
import { type EndpointLimit, leastMs, startLimitedEndpoint } from "./endpoint.ts";
import { realServer } from "./real-server.ts";
import type { SwarmQuestion } from "./swarm-process.ts";

function swarm(name: string, what: string, limitOf: (agents: number) => EndpointLimit): Bench {
  const agents = parameter(`${name} agents`, { smoke: 60, full: 2_000 });
  const answerMs = parameter(`${name} answer ms`, { smoke: 50, full: 1_000 });
  const limit = limitOf(agents);
  return {
    name,
    question: `What share of the possible rate does a swarm reach at an endpoint that ${what}, and how many requests are refused?`,
    metrics: {
      rate: { unit: "%", better: "more", goal: 85 },
      refused: { unit: "%", better: "less", goal: 10 },
    },
    async ours(measured) {
      await using endpoint = await startLimitedEndpoint(limit, answerMs);
      const question: SwarmQuestion = { agents, url: endpoint.url };
      const elapsedMs = await askProcess<number>("models/swarm-process", question);
      const { answered, refused } = endpoint.counts;
      assert.equal(answered, agents);
      measured("rate", (100 * leastMs(limit, agents, answerMs)) / elapsedMs);
      measured("refused", (100 * refused) / (answered + refused));
    },
    peers: {},
  };
}

const slotsFor = (agents: number): number => Math.ceil(agents / 40);
const WINDOW_MS = parameter("swarm.per-minute window ms", { smoke: 1_000, full: 60_000 });

/**
 * Many agents on one model. 2,000 named agents ask a local endpoint once each, from a second process, and an answer
 * takes 1 s. `swarm.refusing` and `swarm.queueing` have 50 slots, and `swarm.per-minute` accepts 1,000 requests in
 * each minute. `rate` is the least possible time divided by that of `all`, and `refused` is the share of requests that
 * got a 429.
 */
export const MODELS: readonly Bench[] = [
  swarm("swarm.refusing", "refuses requests beyond its slots", (agents) => ({
    type: "refuses",
    slots: slotsFor(agents),
  })),
  swarm("swarm.queueing", "queues requests beyond its slots", (agents) => ({
    type: "queues",
    slots: slotsFor(agents),
  })),
  swarm("swarm.per-minute", "has a limit for each minute", (agents) => ({
    type: "quota",
    requests: agents / 2,
    windowMs: WINDOW_MS,
  })),
  realServer,
];
