// A mesh with both fixed and named agents, whose rows depend on `maxActive`.
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { readCut } from "../../dist/index.js";
import { agentModule, call, createMesh } from "../support/mesh.ts";
import { KINDS, temporaryDirectory } from "../support/named.ts";

const base = { agent: agentModule("tree"), kinds: KINDS, workers: 2, log: "silent" };
const tree = { line: { clusters: 3, agents: { meter: 2 } } };

function warnings() {
  const spy = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
  onTestFinished(() => spy.mockRestore());
  return () => spy.mock.calls.map(([text, options]) => `${options?.code}: ${text}`).join("\n");
}

test.each([500, 9000])("a backup opens whole with maxActive %i", async (maxActive) => {
  warnings();
  const first = await createMesh({ ...base, tree, maxActive: 3000 });
  await call(first, "line-3/meter-2", { add: 30 });
  const { backup } = await first.backup({ to: temporaryDirectory() });
  await first.stop();
  const from = await readCut(join(backup.path, "state.mesh"));
  await using mesh = await createMesh({ ...base, tree, maxActive, from });
  expect((await call(mesh, "line-3/meter-2", {})).sum).toBe(30);
});

test("a tree that leaves workers unused gets a warning with the remedy", async () => {
  const warned = warnings();
  await (await createMesh({ ...base, tree, maxActive: 100 })).stop();
  expect(warned()).toBe("");
  await (await createMesh({ ...base, tree: { office: { agents: { meter: 1 } } } })).stop();
  expect(warned()).toMatch(/^MESH_FEW_WORKERS: .* on 1 of 2 workers.*`clusters: 2`/);
});
