import { expect, onTestFinished, test, vi } from "vitest";
import { RateLimitedLines } from "./rate-limited-lines.ts";

test("a period shows each key once, up to its limit, and then counts the other lines", () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const shown = [];
  const lines = new RateLimitedLines((line) => shown.push(line), 2, String);
  for (const line of ["a", "a", "b", "c"]) lines.add(line, line);
  vi.advanceTimersByTime(5_000);
  for (const line of ["a", "a"]) lines.add(line);
  vi.advanceTimersByTime(5_000);
  expect(shown).toEqual(["a", "b", "2 more lines", "a", "a"]);
});
