import { expect, test, vi } from "vitest";
import { emptyNursery } from "../../base/platform/minor-gc-trigger.ts";

// As if another thread always cleared the flag first.
const setFlags = vi.hoisted(() => vi.fn());
vi.mock("node:v8", () => ({ setFlagsFromString: setFlags }));

test("a thread that loses the race for --expose-gc skips the collection, and tries again", () => {
  vi.stubGlobal("gc", undefined);
  emptyNursery();
  emptyNursery();
  expect(setFlags.mock.calls.filter(([flag]) => flag === "--expose-gc")).toHaveLength(2);
});
