import { expect, test } from "vitest";
import { EndpointError } from "./endpoint-error.ts";

test.each([
  ["Please retry in 2.1s.", 2100],
  ["Please try again in 250ms.", 250],
  ["Please try again in 7m12.5s. Visit our site.", 432_500],
  ["Please try again in 8h", 3_600_000],
  ["Please retry after 33 seconds.", 33_000],
  ["Please try again in 2 months.", undefined],
  ["Please try again later.", undefined],
])("the wait in %j is %s ms", (text, waitMs) => {
  expect(new EndpointError(429, text).waitMs(0)).toBe(waitMs);
});
