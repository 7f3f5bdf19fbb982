import { expect, test } from "vitest";
import { summaryOf } from "../proofs/proof-page.ts";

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
