import { expect, test } from "vitest";
import { RemoteClocks } from "../../../base/coordination/clocks/remote-clocks.ts";
import { ConnectionClock } from "./connection-clock.ts";

test("times that were converted during congestion are wrong once it is over, and not before", () => {
  const clock = new ConnectionClock(new RemoteClocks(), 0);
  let nowMs = 0;
  const exchange = (count: number, downMs: number, upMs: number) => {
    for (let i = 0; i < count; i++, nowMs += 2000) {
      const { id } = clock.ping(nowMs, true);
      clock.observe(id, nowMs + downMs, nowMs + downMs, nowMs + downMs + upMs);
    }
  };
  exchange(8, 5, 5);
  clock.noteConverted(600_000, nowMs);
  exchange(16, 900, 700);
  expect(clock.toDevice(nowMs)).toBeGreaterThan(nowMs + 50);
  clock.noteConverted(nowMs + 30_000, nowMs);
  expect(clock.checkConverted(nowMs)).toBe("right");
  exchange(1, 5, 5);
  expect(clock.checkConverted(nowMs)).toBe("wrong");
});
