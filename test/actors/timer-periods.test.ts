// When periodic timers fire, in virtual time.
import { expect, test } from "vitest";
import { defineAgent, ready } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const AGENTS = 32;
const PERIODS = 40;

const agent = defineAgent({
  init: () => ({ startMs: 0, ticksMs: [] }),
  receive(state, message, ctx) {
    if (message === "report") return ready(state);
    if (message === "tick") state.ticksMs.push(ctx.clock.nowMs());
    else {
      state.startMs = ctx.clock.nowMs();
      ctx.timers.every(message, "tick");
    }
  },
});

/** Starts a timer in each agent, 1 ms apart. Returns how late each tick was, and at how many times the first ones came. */
async function run(periodMs) {
  await using mesh = await testMesh({ agent, topology: { total: AGENTS } });
  const agents = mesh.agents().map(({ agentId }) => agentId);
  for (const each of agents) {
    await mesh.ask(each, periodMs);
    await mesh.advance(1);
  }
  await mesh.advance(PERIODS * periodMs + 20);
  const reports = [];
  for (const each of agents) reports.push((await mesh.ask(each, "report")).value);
  for (const { ticksMs } of reports) expect(ticksMs).toHaveLength(PERIODS);
  return {
    latesMs: reports.flatMap(({ startMs, ticksMs }) =>
      ticksMs.map((atMs, i) => atMs - startMs - (i + 1) * periodMs),
    ),
    wakeups: new Set(reports.map(({ ticksMs }) => Math.floor(ticksMs[0]))).size,
  };
}

test.each([
  [2000, 20],
  [2003.5, 20],
  [60_000, 50],
])(
  "timers of %d ms share wakeups, at most %d ms late and without drift",
  async (periodMs, slackMs) => {
    const { latesMs, wakeups } = await run(periodMs);
    expect(Math.min(...latesMs)).toBeGreaterThanOrEqual(0);
    expect(Math.max(...latesMs)).toBeLessThan(slackMs + 0.5);
    expect(wakeups).toBeLessThanOrEqual(AGENTS / 4);
  },
);

test("a shorter timer is on time", async () => {
  const { latesMs } = await run(199);
  expect(Math.min(...latesMs)).toBeGreaterThanOrEqual(0);
  expect(Math.max(...latesMs)).toBeLessThan(1.5);
});
