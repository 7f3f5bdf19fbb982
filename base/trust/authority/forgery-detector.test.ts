import { assert, test } from "vitest";
import { TrustMemory } from "../lanes/trust-plan.ts";
import { forgeryDetector } from "./forgery-detector.ts";

test("three invalid signatures within a minute accuse a thread, once a minute, and older ones do not count", () => {
  const memory = new TrustMemory(new SharedArrayBuffer(TrustMemory.bytes(3, 10)), 3, 10);
  const check = forgeryDetector(memory, 3, 0);
  const accuse = (thread: number, times: number): void => {
    for (let i = 0; i < times; i++) memory.accuse(thread);
  };
  accuse(1, 2);
  assert.deepEqual(check(60_000), []);
  accuse(1, 1);
  assert.deepEqual(check(61_000), []);
  accuse(1, 1);
  accuse(2, 3);
  assert.deepEqual(check(62_000), [{ thread: 2, count: 3 }]);
  accuse(2, 99);
  assert.deepEqual(check(63_000), []);
  assert.deepEqual(check(122_000), [{ thread: 2, count: 99 }]);
  assert.deepEqual(check(200_000), []);
});
