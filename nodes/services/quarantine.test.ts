import { expect, test } from "vitest";
import { MeshError } from "../../api/actor/errors.ts";
import type { Quarantine, QuarantinedData } from "../../api/mesh/conflict-api.ts";
import type { OtherNodes } from "../transport/node-rpc.ts";
import { DistributedQuarantine } from "./quarantine.ts";

/** What a node holds: `held` for one conflict, or nothing. */
function quarantine(held?: QuarantinedData): Quarantine {
  return {
    show: async () => held,
    discard: async () => held !== undefined,
  } as unknown as Quarantine;
}

test("what another node holds is let go of there, though it is too long to be shown here", async () => {
  const nobody = { name: "b", others: [] } as unknown as OtherNodes;
  const held = { data: "long" } as unknown as QuarantinedData;
  const { answers } = new DistributedQuarantine(quarantine(held), nobody);
  const b = answers as Readonly<Record<string, (...words: unknown[]) => Promise<unknown>>>;
  const nodes = {
    name: "a",
    others: ["b"],
    ask: async (_node: string, question: string, words: readonly unknown[]) => {
      const answer = await b[question](...words);
      if (answer === held) throw new MeshError("MESH_TOO_MUCH", "ask for less at once");
      return answer;
    },
  };
  const whole = new DistributedQuarantine(quarantine(), nodes as unknown as OtherNodes);
  expect(await whole.discard("conflict")).toBe(true);
});
