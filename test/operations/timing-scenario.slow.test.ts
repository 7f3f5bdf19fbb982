// `SEED=100 SEEDS=500 npx vitest run timing-scenario` tries other seeds.
import { expect, test } from "vitest";
import { runTimingScenario } from "../support/timing-scenario.ts";

const [first, count] = [Number(process.env.SEED ?? 1), Number(process.env.SEEDS ?? 3)];

test(
  "under congestion, outages, sleeps and clock steps, acts keep to their time and agents come back",
  async () => {
    const totals = {};
    for (let seed = first; seed < first + count; seed++) {
      const { violations, checked } = await runTimingScenario(seed);
      expect.soft(violations, `seed ${seed}`).toEqual([]);
      for (const [name, times] of Object.entries(checked))
        totals[name] = (totals[name] ?? 0) + times;
    }
    // A run that met none of these situations would prove nothing.
    for (const [name, times] of Object.entries(totals)) expect(times, name).toBeGreaterThan(0);
  },
  count * 60_000,
);

/** Replaces each message that a device gets with what `change` returns. */
const altering = (change) => (device) => {
  device.alter = (text) =>
    JSON.stringify(
      [JSON.parse(text)]
        .flat()
        .flatMap((frame) => (frame.type === "message" ? change(frame, device) : frame)),
    );
};

test.for([
  ["acts under two ids", "acted twice", altering((m) => [m, { ...m, id: `${m.id}b` }])],
  ["acts 30 ms early", "before T or after its expiry", altering((m) => ({ ...m, at: m.at - 30 }))],
  [
    "cannot notice a sleep",
    "before T or after its expiry",
    (device) => Object.assign(device, { hasWallClock: false }),
  ],
  [
    "is left out after its link was congested",
    "reachable and fast, and did not act",
    altering((message, device) => {
      device.wasCongested ||= device.congestion.up > 0;
      return device.wasCongested ? [] : message;
    }),
  ],
])("the scenario finds a device that %s", async ([, violation, sabotage]) => {
  const found = [];
  // Not every run has the fault that shows the defect.
  for (let seed = 1; seed <= 10 && !found.join().includes(violation); seed++)
    found.push(...(await runTimingScenario(seed, { rounds: 30, sabotage })).violations);
  expect(found.join("\n")).toContain(violation);
});
