import { assert, describe, test } from "vitest";
import {
  FLAG_LATENCY_REPORTED,
  FLAG_PROCESSING_MEASURED,
} from "../../../coordination/registry/registry.ts";
import { CONTROL_COLDNESS_F64, CONTROL_CONTENTION_F64 } from "../../../mailbox/layout.ts";
import { planThreads } from "../../../test/support/two-threads.ts";
import { viewMemory } from "../../thread/memory.ts";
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

test("the earliest T leaves the cores time for a large fleet's turns, and more for the first ones", () => {
  const plan = planThreads(
    { sectors: 32, clustersPerSector: 20, agentsPerCluster: 30, classes: { CLASS_A_EDGE: 1 } },
    2,
    1_048_576,
  );
  const view = viewMemory(plan, 0, 1);
  const agents = Int32Array.from({ length: 19_200 }, (_, agent) => agent);
  const question = { agents, nowMs: 0, readyBy: 0.95, weight: 1, payload: null, quorum: 0 };
  const earliestMs = (cores, more) =>
    new Forecasts({ ...plan, cores }, view, []).earliestQuorumMs({
      ...question,
      hold: true,
      ttlMs: 5000,
      ...more,
    });
  assert.equal(earliestMs(1), 150, "agents in the process need less");
  view.registry.flags.fill(FLAG_LATENCY_REPORTED);
  assert.deepEqual(
    [1, 2, 8].map((cores) => earliestMs(cores)),
    [1200, 600, 600],
  );
  view.registry.handled.fill(1);
  assert.deepEqual(
    [1, 2, undefined].map((cores) => earliestMs(cores)),
    [600, 300, 300],
  );
  assert.equal(earliestMs(1, { ttlMs: 500 }), 250);
  assert.isBelow(earliestMs(1, { hold: false }), 100);
  assert.isBelow(earliestMs(1, { agents: agents.subarray(0, 300) }), 100);
});

describe("workers that are cold or short of processor time", () => {
  function fleet() {
    const plan = planThreads(
      { sectors: 32, clustersPerSector: 20, agentsPerCluster: 30, classes: { CLASS_A_EDGE: 1 } },
      2,
      1_048_576,
    );
    const view = viewMemory(plan, 0, 1);
    view.registry.flags.fill(FLAG_LATENCY_REPORTED);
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
    return {
      main: view.threadDoubles[0],
      worker: view.threadDoubles[2],
      question,
      earliestMs: (more) => forecasts.earliestQuorumMs({ ...question, ...more }),
      forecast: (atMs) => forecasts.forecast(question, atMs, 0, new Int32Array()),
    };
  }

  test("get a later T, by the time that their work takes longer", () => {
    const { main, worker, earliestMs, question } = fleet();
    const few = { agents: question.agents.subarray(0, 10) };
    const [warmMs, fewMs] = [earliestMs(), earliestMs(few)];
    main[CONTROL_CONTENTION_F64] = 1;
    assert.closeTo(earliestMs(), 2 * warmMs, 20);
    assert.closeTo(earliestMs(few), fewMs + 12, 1);
    const workMs = earliestMs() - warmMs;
    worker[CONTROL_COLDNESS_F64] = 1;
    // Twice as long for the other processes, and three times that while cold.
    assert.closeTo(earliestMs(), warmMs + (2 * 3 - 1) * workMs, 1);
    main[CONTROL_CONTENTION_F64] = 0;
    worker[CONTROL_COLDNESS_F64] = 0;
    assert.equal(earliestMs(), warmMs);
  });

  test("do not move T past half of the caller's timeout or time to live", () => {
    const { main, earliestMs } = fleet();
    const warmMs = earliestMs();
    main[CONTROL_CONTENTION_F64] = 7;
    assert.equal(earliestMs({ timeoutMs: 2000 }), 1000);
    assert.equal(earliestMs({ ttlMs: 3000 }), 1500);
    assert.equal(earliestMs({ timeoutMs: 700 }), warmMs);
  });

  test("are forecast to miss a T that warm ones make, and to make the earliest", () => {
    const { main, forecast } = fleet();
    const { arrivalMs, quorumProbability } = forecast(undefined);
    assert.isAbove(quorumProbability, 0.99);
    main[CONTROL_CONTENTION_F64] = 3;
    assert.isBelow(forecast(arrivalMs).quorumProbability, 0.01);
    assert.isBelow(forecast(arrivalMs).expectedReady, 19_200 / 2);
    assert.isAbove(forecast(undefined).quorumProbability, 0.99);
  });
});
