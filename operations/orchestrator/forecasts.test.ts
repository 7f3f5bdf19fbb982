import { assert, describe, test } from "vitest";
import { viewMemory } from "../../actors/thread/memory.ts";
import { HOLD_MARGIN, WORK_MARGIN } from "../../base/coordination/planning/worker-speed.ts";
import { FLAG_PROCESSING_MEASURED } from "../../base/coordination/registry/registry.ts";
import { CONTROL_CONTENTION_F64, CONTROL_START_MS_F64 } from "../../mailbox/layout.ts";
import { planThreads } from "../../test/support/two-threads.ts";
import { Forecasts } from "./forecasts.ts";

test("the forecast for a remote agent follows its registry row, including its remote queue", () => {
  const topology = { sectors: 2, clustersPerSector: 1, agentsPerCluster: 2 };
  const plan = planThreads(topology, 1, 1_048_576);
  const view = viewMemory(plan, 0, 1);
  const forecasts = new Forecasts(plan, view, []);
  const { registry, placement } = view;
  const away = 3;
  placement[away] = 0;
  registry.latencyMs[away] = 5;
  registry.processingMs[away] = 40;
  assert.equal(forecasts.leadMs(away, 0.5, 1, 0), 45);
  assert.equal(forecasts.leadMs(away, 0.5, 1, 0, 2), 125, "two are on their way");
  registry.queueDepth[away] = 3;
  assert.equal(forecasts.leadMs(away, 0.5, 1, 0), 165);
  registry.processingSpreadMs[away] = 10;
  assert.isAbove(forecasts.leadMs(away, 0.95, 1, 0), 165);
  const question = { nowMs: 0, readyBy: 0.95, weight: 1, payload: null, quorum: 1, ttlMs: 5000 };
  const asked = { ...question, agents: Int32Array.of(away), windowMs: 0 };
  const expected = (atMs: number): number =>
    forecasts.forecast(asked, atMs, 0, new Int32Array()).expectedInWindow;
  assert.deepEqual([4, 85, 165].map(expected), [0, 0.25, 0.5]);
  assert.closeTo(expected(1_000), 0.95, 0.001, "it is sent to at its lead");
  registry.flags[away] |= FLAG_PROCESSING_MEASURED;
  assert.equal(forecasts.forecast(asked, 85, 0, new Int32Array()).skipped, 1, "known to be slow");
});

test("with a quorum of zero, T is when the first agent can be READY", () => {
  const topology = { sectors: 1, clustersPerSector: 1, agentsPerCluster: 4 };
  const plan = planThreads(topology, 1, 1_048_576);
  const forecasts = new Forecasts(plan, viewMemory(plan, 0, 1), []);
  const agents = Int32Array.of(0, 1, 2, 3);
  const leads = Array.from(agents, (agent) => forecasts.leadMs(agent, 0.95, 1, 0));
  const question = { agents, nowMs: 0, readyBy: 0.95, weight: 1, payload: null, windowMs: 500 };
  const earliestMs = forecasts.earliestQuorumMs({ ...question, quorum: 0, ttlMs: 5000 });
  assert.isAtLeast(earliestMs, Math.min(...leads));
});

describe("the earliest T of 19,200 agents on two workers", () => {
  function fleet(cores = 2) {
    const topology = { sectors: 32, clustersPerSector: 20, agentsPerCluster: 30 };
    const plan = planThreads({ ...topology, classes: { CLASS_A_EDGE: 1 } }, 2, 1_048_576, {
      cores,
    });
    const view = viewMemory(plan, 0, 1);
    const forecasts = new Forecasts(plan, view, []);
    const question = {
      agents: Int32Array.from({ length: 19_200 }, (_, agent) => agent),
      nowMs: 0,
      readyBy: 0.95,
      weight: 1,
      payload: null,
      quorum: 0.9,
      hold: true,
      windowMs: 100,
      ttlMs: Number.POSITIVE_INFINITY,
    };
    const earliestMs = (more) => forecasts.earliestQuorumMs({ ...question, ...more });
    const leadMs = earliestMs({ agents: question.agents.subarray(0, 1) });
    return {
      view,
      question,
      earliestMs,
      /** The part of it that is for the workers. */
      workMs: (more) => earliestMs(more) - leadMs,
      forecast: (atMs) => forecasts.forecast(question, atMs, 0, new Int32Array()),
    };
  }

  test("allows for the slowest worker's measured time, with the margin", () => {
    const { view, workMs, question } = fleet();
    view.workMs.fill(0.01);
    assert.closeTo(workMs(), HOLD_MARGIN * 96, 3);
    assert.closeTo(workMs({ hold: false }), WORK_MARGIN * 96, 3);
    view.workMs.fill(0.1, 9600);
    assert.closeTo(workMs(), WORK_MARGIN * 960, 3);
    assert.closeTo(workMs({ agents: question.agents.subarray(0, 100) }), HOLD_MARGIN, 0.2);
  });

  test("leaves agents that hold their wider margin only within 500 ms", () => {
    const { view, earliestMs } = fleet();
    view.workMs.fill(0.02);
    assert.closeTo(earliestMs(), 500, 1);
  });

  test("is later if the workers share a core, or other processes take it", () => {
    const [own, shared] = [fleet(2), fleet(1)];
    for (const { view } of [own, shared]) view.workMs.fill(0.1);
    assert.closeTo(shared.workMs(), 2 * own.workMs(), 3);
    own.view.threadDoubles[0][CONTROL_CONTENTION_F64] = 1;
    assert.closeTo(own.workMs(), shared.workMs(), 12);
  });

  test("scales with the speed of the workers' start until they have measured", () => {
    const { view, workMs } = fleet();
    const [fastMs, slowMs] = [100, 500].map((startMs) => {
      view.threadDoubles[1][CONTROL_START_MS_F64] = startMs;
      return workMs({ hold: false });
    });
    assert.closeTo(slowMs / fastMs, 5, 0.1);
  });

  test("leaves the window within the caller's timeout or time to live", () => {
    const { view, earliestMs } = fleet();
    view.workMs.fill(1);
    assert.equal(earliestMs({ timeoutMs: 2000 }), 1900);
    assert.equal(earliestMs({ ttlMs: 3000, windowMs: 2500 }), 1500);
  });

  test("is forecast to have its quorum, unlike a T that only faster workers make", () => {
    const { view, forecast } = fleet();
    const { arrivalMs, quorumProbability } = forecast(undefined);
    assert.isAbove(quorumProbability, 0.99);
    view.workMs.fill(0.1);
    assert.isBelow(forecast(arrivalMs).quorumProbability, 0.01);
    assert.isBelow(forecast(arrivalMs).expectedReady, 19_200 / 2);
    assert.isAbove(forecast(undefined).quorumProbability, 0.99);
  });
});
