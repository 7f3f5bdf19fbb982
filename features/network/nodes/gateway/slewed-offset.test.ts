import * as fc from "fast-check";
import { expect, test } from "vitest";
import { SlewedOffset } from "./slewed-offset.ts";

test("messages keep the order of their times, however the measured offset varies", async () => {
  const message = fc.record({ afterMs: fc.integer({ min: 1, max: 5 }), measuredMs: fc.nat(500) });
  await fc.assert(
    fc.property(fc.array(message), (messages) => {
      const offset = new SlewedOffset();
      let sentMs = 1000;
      const times = messages.map(({ afterMs, measuredMs }) => {
        sentMs += afterMs;
        return sentMs - offset.next(measuredMs, sentMs);
      });
      expect(times).toEqual([...new Set(times)].sort((a, b) => a - b));
    }),
  );
});

test("the offset follows the measurement after a pause, and a large change at once", () => {
  const offset = new SlewedOffset();
  const steps = [offset.next(10, 1000), offset.next(50, 1002), offset.next(50, 2000)];
  expect([...steps, offset.next(9000, 2001)]).toEqual([10, 11, 50, 9000]);
});
