import { assert, test } from "vitest";
import { backOffMs, retryAfterMs } from "./back-off.ts";

const BOUNDS = { firstMs: 100, mostMs: 5_000 };

test("delays double up to the limit, and jitter removes up to half", () => {
  const waits = [1, 2, 3, 7, 1_000].map((attempt) => backOffMs(BOUNDS, attempt, 0));
  assert.deepEqual(waits, [100, 200, 400, 5_000, 5_000]);
  assert.equal(backOffMs(BOUNDS, 2, 0.5), 150);
  assert.equal(backOffMs({ ...BOUNDS, factor: 3, jitter: 1 }, 3, 0.5), 450);
  assert.equal(backOffMs({ ...BOUNDS, firstMs: 0 }, 5_000), 0);
});

test("Retry-After is seconds or a date, capped at an hour; a zero or invalid value is ignored", () => {
  const nowMs = Date.parse("2026-01-31T12:00:00Z");
  assert.equal(retryAfterMs("2", nowMs), 2_000);
  assert.equal(retryAfterMs("Sat, 31 Jan 2026 12:00:30 GMT", nowMs), 30_000);
  assert.equal(retryAfterMs("2592000", nowMs), 3_600_000);
  for (const nothing of ["0", "0.01", "Sat, 31 Jan 2026 11:00:00 GMT"])
    assert.isUndefined(retryAfterMs(nothing, nowMs), nothing);
  assert.isUndefined(retryAfterMs("soon", nowMs));
  assert.isUndefined(retryAfterMs(undefined, nowMs));
});
