// The work queued ahead of a new message, in units of such a message.
import { expect, test } from "vitest";
import { createPredictor } from "../../base/coordination/prediction/prediction.ts";
import { observeProcessing, reportLatency } from "../../base/coordination/registry/profile.ts";
import { createRegistry, registryBytes } from "../../base/coordination/registry/registry.ts";
import { isUsuallyInTime, queuedWork } from "./lead-times.ts";

const BARE = { tMs: 0, weight: 1, queuedWork: 0 };

test("an unmeasured agent's queued work is estimated from its own turns, not from its class", () => {
  const registry = createRegistry(new ArrayBuffer(registryBytes(4)), 4);
  const predictor = createPredictor({ agents: 4, classes: "B" });
  registry.queueDepth.fill(13);
  const work = (agent: number): number => queuedWork(registry, agent, predictor, agent);
  // Nothing is known about it, so each message is assumed to take the usual time for its class.
  expect(work(0)).toBe(13);
  // Its turns take almost no time, or longer than the message to be sent.
  observeProcessing(registry, 1, 0.01);
  const usualMs = predictor.predict(1, 0.5, BARE);
  expect(work(1)).toBeCloseTo((13 * 0.01) / usualMs);
  observeProcessing(registry, 2, 10 * usualMs);
  expect(work(2)).toBe(13);
  // Once the agent is measured, the cost of its queue is learned.
  observeProcessing(registry, 3, 0.01);
  predictor.observe(3, { ...BARE, delayMs: usualMs });
  expect(work(3)).toBe(13);
});

test("only a measured agent in this process whose own work fits is usually in time", () => {
  const registry = createRegistry(new ArrayBuffer(registryBytes(5)), 5);
  const [fast, slow, backlogged, remote, unmeasured] = [0, 1, 2, 3, 4];
  for (const agent of [fast, backlogged, remote]) observeProcessing(registry, agent, 1);
  observeProcessing(registry, slow, 300);
  registry.queueDepth[backlogged] = 200;
  reportLatency(registry, remote, 1);
  const agents = [fast, slow, backlogged, remote, unmeasured];
  expect(agents.filter((agent) => isUsuallyInTime(registry, agent, 100))).toEqual([fast]);
});
