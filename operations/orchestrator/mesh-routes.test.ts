import { expect, test, vi } from "vitest";
import { MeshRoutes, type MeshRoutesParts } from "./mesh-routes.ts";

test("a child's route in a journal or a backup is not restored, although a child has that address", () => {
  const table = {
    avoid: vi.fn(),
    isLostName: () => false,
    list: () => [],
  };
  const parts = { table, topology: {}, nowMs: () => 0, refOfChildAt: () => 7 };
  const routes = new MeshRoutes(parts as unknown as MeshRoutesParts);
  const targets = ["spawned-6/bad", "spawned-6", "two/spawned-6/bad", "sector-1"];
  routes.adopt(targets.map((target) => ({ target, sinceMs: 1 })));
  expect(table.avoid.mock.calls).toEqual([["sector-1", 1, {}]]);
});
