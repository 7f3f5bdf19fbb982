import { assert, test } from "vitest";
import { RateLimiter } from "./rate-limiter.ts";

const OPTIONS = { burst: 3, perSecond: 2, callers: 2 };

test("a caller gets the burst at once, and is then held to the rate", () => {
  const budget = new RateLimiter(OPTIONS);
  assert.deepEqual(
    [0, 0, 0, 0].map((nowMs) => budget.take("a", nowMs)),
    [0, 0, 0, 500],
  );
  assert.equal(budget.take("a", 400), 100);
  assert.equal(budget.take("a", 500), 0);
  assert.equal(budget.take("a", 500), 500);
  assert.equal(budget.take("a", 60_000), 0);
});

test("callers have separate limits, and the least recently seen caller is evicted", () => {
  const budget = new RateLimiter(OPTIONS);
  for (let i = 0; i < 3; i++) budget.take("a", 0);
  assert.equal(budget.take("b", 0), 0);
  assert.notEqual(budget.take("a", 0), 0);
  budget.take("c", 0);
  // b is evicted rather than a, which has made a request since.
  assert.notEqual(budget.take("a", 0), 0);
  assert.equal(budget.take("b", 0), 0);
});
