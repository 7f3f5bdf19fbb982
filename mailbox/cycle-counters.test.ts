import * as fc from "fast-check";
import { expect, test } from "vitest";
import { CycleCounters, readCounts } from "./cycle-counters.ts";
import {
  CONTROL_COMMITTED_F64,
  CONTROL_COUNTS_F64,
  CONTROL_WORDS,
  COUNT_COUNT,
  COUNTS_STRIDE,
} from "./layout.ts";

function newControl(): Float64Array {
  return new Float64Array(CONTROL_WORDS / 2);
}

test("the successor of a thread that died at any point resumes counting from the last commit", async () => {
  await fc.assert(
    fc.property(fc.array(fc.nat(20), { maxLength: 12 }), fc.nat(COUNT_COUNT), (cycles, partly) => {
      const control = newControl();
      let ledger = new CycleCounters(control);
      expect(ledger.committed).toBe(0);
      let total = 0;
      for (const [i, count] of cycles.entries()) {
        for (let place = 0; place < COUNT_COUNT; place++) ledger.counts[place] += count;
        // Every third cycle dies partway through its prepare step.
        if (i % 3 === 2) {
          const at = CONTROL_COUNTS_F64 + (ledger.cycle % 2) * COUNTS_STRIDE;
          for (let place = 0; place < partly; place++) control[at + place] = ledger.counts[place];
          ledger = new CycleCounters(control);
        } else {
          ledger.prepare();
          ledger.commitCounters();
          total += count;
        }
        expect([...new CycleCounters(control).counts]).toEqual(Array(COUNT_COUNT).fill(total));
        expect(ledger.committed).toBe(control[CONTROL_COMMITTED_F64]);
      }
    }),
  );
});

test("a reader overtaken by commits never mixes the counts of two cycles", () => {
  for (let at = 0; at < 40; at++) {
    const control = newControl();
    const ledger = new CycleCounters(control);
    const commitOne = (): void => {
      ledger.counts.fill(ledger.cycle);
      ledger.prepare();
      ledger.commitCounters();
    };
    commitOne();
    // The writer commits one cycle and prepares another during the reader's `at`-th read.
    let looks = 0;
    const racing = new Proxy(control, {
      get: (target, key) => {
        if (looks++ === at) {
          commitOne();
          ledger.counts.fill(ledger.cycle);
          ledger.prepare();
        }
        return Reflect.get(target, key, target);
      },
    });
    const counts = new Float64Array(COUNT_COUNT);
    readCounts(racing, counts);
    expect(new Set(counts).size, `overtaken at look ${at}`).toBe(1);
  }
});

test("both copies of the counts are in the thread's control block, on separate cache lines", () => {
  expect(COUNT_COUNT).toBeLessThanOrEqual(COUNTS_STRIDE);
  expect((CONTROL_COUNTS_F64 * 8) % 128).toBe(0);
  expect((COUNTS_STRIDE * 8) % 128).toBe(0);
  expect((CONTROL_COUNTS_F64 + 2 * COUNTS_STRIDE) * 2).toBeLessThanOrEqual(CONTROL_WORDS);
});
