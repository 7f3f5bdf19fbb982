// An agent that stands for a remote system gets T by that system's clock. In virtual time.
import { expect, test } from "vitest";
import { defineAgent, ready } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const AGENTS = 8;
const AHEAD_MS = 3_600_000;

const agent = defineAgent({
  init: () => ({ probes: 0 }),
  receive(_state, _message, ctx) {
    const { localArrivalMs, arrivalMs } = ctx.envelope.operation;
    const dateMs = arrivalMs + ctx.clock.dateMs() - ctx.clock.nowMs();
    return ready({ dateMs, aheadMs: localArrivalMs - arrivalMs });
  },
  probe(state, ctx) {
    // All of the delay is outbound: the worst asymmetry that a round trip can hide.
    const rttMs = 2 + 40 * (state.probes++ % 3);
    return { rttMs, processingMs: 0, clockMs: ctx.clock.nowMs() + rttMs + AHEAD_MS };
  },
});

test("T is converted to the remote clock, as measured by its probes", async () => {
  await using mesh = await testMesh({ agent, topology: { total: AGENTS } });
  await mesh.advance(20_000);
  const result = await mesh.scatterGather({ payload: "when", at: "in 2s" }, { answers: true });
  expect(result.ready).toBe(AGENTS);
  for (const { value } of result.outcomes()) {
    expect(Math.abs(value.dateMs - result.arrivalMs)).toBeLessThan(3);
    // The best probe took 2 ms, and nothing more precise is known.
    expect(Math.abs(value.aheadMs - AHEAD_MS)).toBeLessThan(5);
  }
});
