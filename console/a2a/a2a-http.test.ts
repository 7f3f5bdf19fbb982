import { assert, test } from "vitest";
import { a2aPathOf, a2aPlaceOf } from "./a2a-http.ts";

test.each([
  ["/.well-known/agent-card.json", "", true],
  ["/a2a", "", false],
  ["/a2a/", "", false],
  ["/a2a/.well-known/agent-card.json", "", true],
  ["/a2a/sector-1/cluster-2", "sector-1/cluster-2", false],
  ["/a2a/sector-1/.well-known/agent-card.json", "sector-1", true],
  ["/a2a/legal%20review/", "legal review", false],
])("%s resolves to %j", (path, where, isCard) => {
  assert.deepEqual(a2aPlaceOf(path), { where, isCard });
});

test.each(["", "sector-1/cluster-2/agent-3", "c#", "is it so?", "100 %"])(
  "the path for %j resolves back to it",
  (where) => {
    const { pathname } = new URL(a2aPathOf(where), "http://localhost");
    assert.deepEqual(a2aPlaceOf(pathname), { where, isCard: false });
  },
);

test.each(["/", "/a2ab", "/mcp", "/a2a/%zz"])("%s is not an A2A path", (path) => {
  assert.isUndefined(a2aPlaceOf(path));
});
