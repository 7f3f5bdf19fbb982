import { assert, test } from "vitest";
import { rateLimiter } from "./rate-limiter.ts";

const OPTIONS = { burst: 3, perSecond: 2, callers: 2 };

test("a caller gets the burst at once, and is then held to the rate", () => {
  const take = rateLimiter(OPTIONS);
  assert.deepEqual(
    [0, 0, 0, 0].map((nowMs) => take("a", nowMs)),
    [0, 0, 0, 500],
  );
  assert.equal(take("a", 400), 100);
  assert.equal(take("a", 500), 0);
  assert.equal(take("a", 500), 500);
  assert.equal(take("a", 60_000), 0);
});

test("callers have separate limits, and the least recently seen caller is evicted", () => {
  const take = rateLimiter(OPTIONS);
  for (let i = 0; i < 3; i++) take("a", 0);
  assert.equal(take("b", 0), 0);
  assert.notEqual(take("a", 0), 0);
  take("c", 0);
  // b is evicted rather than a, which has made a request since.
  assert.notEqual(take("a", 0), 0);
  assert.equal(take("b", 0), 0);
});
