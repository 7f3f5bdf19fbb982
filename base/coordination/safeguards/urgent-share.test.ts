import { expect, test } from "vitest";
import { URGENT_PER_SECOND, UrgentShare } from "./urgent-share.ts";

test("each sender has its own quota, which resets after a second", () => {
  const share = new UrgentShare(3);
  const taken = (sender: number, nowMs: number): number =>
    Array.from({ length: 1000 }, () => share.takes(sender, nowMs)).filter(Boolean).length;
  expect(taken(0, 5)).toBe(URGENT_PER_SECOND);
  expect(taken(2, 5)).toBe(URGENT_PER_SECOND);
  expect(taken(0, 1004)).toBe(0);
  expect(taken(0, 1005)).toBe(URGENT_PER_SECOND);
});
