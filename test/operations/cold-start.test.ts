// A thread's first large operation, on a virtual clock.
import { expect, test } from "vitest";
import { OperationFlag } from "../../mailbox/operation-frame.ts";
import { operationPlan, twoThreads } from "../support/two-threads.ts";

const AGENTS = 2400;
const UNTIL_T_MS = 1000;

test("all agents are READY by T although a cold thread needs three quarters of the time until then", async () => {
  const readyMs = [];
  function receive() {
    clock.nowMs += (0.75 * UNTIL_T_MS) / AGENTS;
    readyMs.push(clock.nowMs);
  }
  const behavior = { receive, act() {} };
  const threads = await twoThreads(behavior, {}, 1, undefined, 8 * 1024 * 1024, AGENTS / 4);
  const { gathers, clock, main, shard } = threads;
  // Only the turns take time, not the readings of the clock.
  for (const { ports } of [main, shard]) ports.clock.nowMs = () => clock.nowMs;
  const agents = Int32Array.from({ length: AGENTS }, (_, agent) => agent);
  for (const agent of agents)
    for (let i = 0; i < 20; i++) shard.arrivalPlanner.observe(agent, 1, 1, 0);
  const arrivalMs = clock.nowMs + UNTIL_T_MS;
  const plan = operationPlan(clock.nowMs, undefined, 10_000, {
    flags: OperationFlag.ROWS | OperationFlag.HOLD | OperationFlag.LARGE,
    arrivalMs,
  });
  gathers.scatter(gathers.nextOperation(), plan, gathers.sharesOf(agents), { onEnd() {} });
  for (; clock.nowMs < arrivalMs; clock.nowMs++) threads.settle();
  expect(readyMs.filter((ms) => ms <= arrivalMs).length).toBe(AGENTS);
});
