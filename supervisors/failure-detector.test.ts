import { expect, test } from "vitest";
import { FAILURE_CLASSES, failureClass } from "./failure-classes.ts";
import { FailureDetector, retryWaitMs } from "./failure-detector.ts";

test("the third consecutive missed probe escalates, once", () => {
  const silences = new FailureDetector();
  expect([1, 2, 3, 4, 5].map(() => silences.note(7, 10))).toEqual([
    "retry",
    "retry",
    "escalated",
    "known",
    "known",
  ]);
});

test("a handled message counts as a sign of life", () => {
  const silences = new FailureDetector();
  silences.note(7, 10);
  silences.note(7, 10);
  expect(silences.note(7, 11)).toBe("retry");
});

test("agents are counted separately", () => {
  const silences = new FailureDetector();
  for (let agent = 0; agent < 3; agent++) expect(silences.note(agent, 0)).toBe("retry");
});

test("only the latest 10,000 agents are remembered", () => {
  const silences = new FailureDetector();
  silences.note(0, 0);
  for (let agent = 1; agent <= 10_000; agent++) silences.note(agent, 0);
  silences.note(0, 0);
  expect(silences.note(0, 0)).toBe("retry");
  silences.note(10_000, 0);
  expect(silences.note(10_000, 0)).toBe("escalated");
});

test("the backoff doubles up to ten seconds, minus up to half as jitter", () => {
  expect([1, 2, 3, 4, 5, 6, 7, 50].map((tried) => retryWaitMs(tried, 0))).toEqual([
    250, 500, 1_000, 2_000, 4_000, 8_000, 10_000, 10_000,
  ]);
  expect(retryWaitMs(3, 1)).toBe(500);
});

test("every failure class has a detector, a recovery and a threshold", () => {
  expect(FAILURE_CLASSES.map((entry) => entry.class)).toEqual([
    "TRANSIENT_NETWORK",
    "AGENT_CRASH",
    "IMPEDANCE_SPIKE",
    "CONTEXT_CORRUPTION",
    "BYZANTINE_BEHAVIOR",
    "CASCADE_FAILURE",
  ]);
  for (const { escalateAt, ...words } of FAILURE_CLASSES) {
    expect(escalateAt).toBeGreaterThan(0);
    for (const text of Object.values(words)) expect(text).not.toBe("");
  }
  expect(failureClass("TRANSIENT_NETWORK").escalateAt).toBe(3);
});
