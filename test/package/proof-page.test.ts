import { expect, test } from "vitest";
import { noFaults } from "../../testing/simulator/faults.ts";
import { summaryOf } from "../proofs/proof-page.ts";
import { faultList, kpiRow } from "../proofs/simulated-hour.ts";

const row = {
  fault: "kill",
  count: "10 kills, 1,797 acknowledged",
  outcome: "0 lost",
  holds: true,
};

test("a summary adds up the counts of its rows", () => {
  expect(summaryOf("process-kills", [row, row])[1]).toBe("20 kills, 3,594 acknowledged");
});

test("a summary shows every row that failed", () => {
  const lost = { fault: "a kill", count: "1 kill", outcome: "3 lost", holds: false };
  const twice = { fault: "a pause", count: "2 pauses", outcome: "1 twice", holds: false };
  expect(summaryOf("process-kills", [lost, row, twice])).toEqual([
    "a kill; a pause",
    "1 kill; 2 pauses",
    "**Failed:** 3 lost; 1 twice",
  ]);
});

test("a proof that failed or did not run claims nothing", () => {
  const failed = { ...row, outcome: "3 lost", holds: false };
  expect(summaryOf("process-kills", [row, failed])[2]).toBe("**Failed:** 3 lost");
  const skipped = { ...row, outcome: "not run: no disk" };
  expect(summaryOf("power-cuts", [skipped])[2]).toBe("not run: no disk");
});

test("missed availability names the injected faults and the time without enough agents", () => {
  const faults = faultList({ ...noFaults(), partition: 2, "hang-worker": 1 });
  const kpi = {
    name: "mesh_availability",
    sense: "at-least",
    unit: "share",
    target: 0.999,
  } as const;
  const missed = kpiRow(
    { ...kpi, value: 0.998, count: 1_000_000, met: false },
    `a run with ${faults}`,
  );
  const [done, , outcome] = summaryOf("simulated-hour", [missed]);
  expect(done).toContain("2 partitions, 1 hung worker");
  expect(outcome).toMatch(/Failed.*unavailable for 2\.0 s in total; the target allows 1\.0 s/);
});
