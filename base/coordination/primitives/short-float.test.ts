import * as fc from "fast-check";
import { expect, test } from "vitest";
import { decodeShort, encodeShort } from "./short-float.ts";

test("codes sort like their values, and lose less than a thousandth", async () => {
  const time = fc.double({ min: -1e7, max: 1e7, noNaN: true });
  await fc.assert(
    fc.property(time, time, (a, b) => {
      if (a <= b) expect(encodeShort(a)).toBeLessThanOrEqual(encodeShort(b));
      expect(Math.abs(decodeShort(encodeShort(a)) - a)).toBeLessThanOrEqual(
        Math.max(Math.abs(a) / 1000, 1 / 64),
      );
    }),
  );
  for (let code = -32_767; code <= 32_767; code += 13)
    expect(encodeShort(decodeShort(code))).toBe(code);
});
