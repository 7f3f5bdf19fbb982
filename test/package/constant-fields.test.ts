import { expect, test } from "vitest";
import { assertAllFound } from "../../scripts/constant-fields.mjs";

test("the build fails for a listed class that no bundle has", () => {
  const without = (missing) => ({ has: (name) => name !== missing });
  expect(() => assertAllFound(without("RunQueue"))).toThrow("no bundle has the class RunQueue:");
  expect(() => assertAllFound(without("Unlisted"))).not.toThrow();
});
