import { expect, test } from "vitest";
import { MeshError } from "../../../../base/api/actor/errors.ts";
import type { Quarantine, QuarantinedData } from "../../../../base/api/services/conflict-api.ts";
import { LinkedNodes } from "../../../../test/support/linked-nodes.ts";
import { distributedQuarantine } from "./quarantine.ts";

/** What a node holds: `held` for one conflict, or nothing. */
function quarantine(held?: QuarantinedData): Quarantine {
  return {
    show: async () => held,
    discard: async () => held !== undefined,
  } as unknown as Quarantine;
}

test("discards data on another node even if it is too large to fetch", async () => {
  const held = { data: "long" } as unknown as QuarantinedData;
  const nodes = new LinkedNodes((answer) => {
    if (answer === held) throw new MeshError("MESH_TOO_MUCH", "ask for less at once");
  });
  distributedQuarantine(quarantine(held), nodes.join("b"));
  const whole = distributedQuarantine(quarantine(), nodes.join("a"));
  expect(await whole.discard("conflict")).toBe(true);
});
