import { expect, test } from "vitest";
import { InvalidOptionError, MeshError } from "../../../api/actor/errors.ts";
import { renderSkipped } from "../../../console/reports/skipped-agents.ts";
import { LinkedNodes } from "../../../test/support/linked-nodes.ts";
import { distributedActors } from "./actors.ts";

const RESTORED = { restarted: 1, statesRestored: 1 };

function restoreOnly(resetId, { restore }) {
  if (restore !== resetId) throw new MeshError("MESH_NO_RESET", "no states are kept");
  return RESTORED;
}

/** Node `a` has no reset, `old` runs 0.6.0 and has the reset "old", and `b` has the reset "new". */
function threeNodes() {
  const nodes = new LinkedNodes();
  const join = (name, restart) =>
    distributedActors({ actors: { restart } } as never, nodes.join(name), {} as never);
  const a = join("a", async (_, options) => restoreOnly("none", options));
  join("old", async (_, { keepState, restore, ...rest }) => {
    const [other] = Object.keys(rest);
    if (other !== undefined) throw new InvalidOptionError("options", other, "keepState or restore");
    return restoreOnly("old", { restore });
  });
  join("b", async (_, options) => ({ ...restoreOnly("new", options), options }));
  return a;
}

test("a node of 0.6.0 restores its reset, and the result says that it ignored skipChanged", async () => {
  const a = threeNodes();
  expect(await a.restart("lamp:*", { restore: "old", skipChanged: false })).toEqual(RESTORED);
  const result = await a.restart("lamp:*", { restore: "old", skipChanged: true });
  expect(result).toEqual({ ...RESTORED, mayHaveOverwritten: true });
  expect(renderSkipped(result, { yellow: String } as never).join()).toMatch(/been overwritten/);
});

test("a node of 0.6.0 does not end the search for another node's reset", async () => {
  const a = threeNodes();
  const options = { restore: "new", skipChanged: true };
  expect(await a.restart("lamp:*", options)).toEqual({ ...RESTORED, options });
  await expect(a.restart("lamp:*", { ...options, restore: "wrong" })).rejects.toMatchObject({
    code: "MESH_NO_RESET",
  });
});
