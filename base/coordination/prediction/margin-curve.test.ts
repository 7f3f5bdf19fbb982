import * as fc from "fast-check";
import { expect, test } from "vitest";
import { marginAt, probabilityAt } from "./margin-curve.ts";

test("the margin curve passes through its knots, and can be inverted", async () => {
  const knots = { 0.5: 0, 0.9: 10, 0.95: 20, 0.99: 50 };
  for (const [q, margin] of Object.entries(knots))
    expect(marginAt(Number(q), 10, 20, 50)).toBeCloseTo(margin, 9);
  const margin = fc.double({ min: 0.1, max: 1000, noNaN: true });
  await fc.assert(
    fc.property(
      margin,
      margin,
      margin,
      fc.double({ min: 0.5, max: 0.9999, noNaN: true }),
      (...x) => {
        const [a, b, c, q] = x;
        const back = probabilityAt(marginAt(q, a, a + b, a + b + c), a, a + b, a + b + c);
        expect(back).toBeCloseTo(q, 6);
      },
    ),
  );
});
