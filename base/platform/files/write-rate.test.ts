import { expect, test } from "vitest";
import { VirtualTime } from "../../../testing/simulator/virtual-time.ts";
import { WriteRate } from "./write-rate.ts";

test("a day's bytes follow the last ten minutes, and leave out the start", () => {
  const time = new VirtualTime();
  let bytes = 0;
  const rate = new WriteRate(time, time.later, () => bytes);
  const write = (seconds: number, perSecond: number): number => {
    for (let i = 0; i < seconds; i++) {
      bytes += perSecond;
      time.jumpTo(time.currentMs + 1000);
      time.runDueEvents();
    }
    return rate.bytesPerDay / 86_400;
  };
  write(2, 5_000_000);
  expect(write(30, 1000)).toBeCloseTo(1000, -1);
  expect(write(620, 50)).toBeCloseTo(50, 0);
  rate.stop();
  expect(time.nextMs).toBe(Number.POSITIVE_INFINITY);
});
