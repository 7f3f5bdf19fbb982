import * as fc from "fast-check";
import { assert, test } from "vitest";
import { ReplayWindow } from "./replay-window.ts";

test("each number is accepted once, in any order, and none that is 1,024 behind", async () => {
  await fc.assert(
    fc.property(
      fc.array(fc.oneof(fc.integer({ min: 1, max: 5_000 }), fc.integer({ min: 1, max: 40 })), {
        maxLength: 300,
      }),
      fc.nat(2 ** 40),
      (numbers, offset) => {
        const window = new ReplayWindow();
        const come = new Set<number>();
        let highest = 0;
        for (const number of numbers.map((each) => each + offset)) {
          const isOld = highest > 0 && number <= highest - 1_024;
          assert.equal(window.has(number), come.has(number) || isOld, `${number} of ${highest}`);
          if (!window.has(number)) window.add(number);
          come.add(number);
          highest = Math.max(highest, number);
        }
      },
    ),
    { numRuns: 300 },
  );
});
