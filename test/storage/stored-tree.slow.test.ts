// What a mesh with a tree has stored opens with that tree, and follows the names into another.
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import { expect, test } from "vitest";
import { readCut } from "../../storage/freeze/cut-file.ts";
import { commandLine } from "../support/embedded.ts";
import { copyOfData, fixturePath } from "../support/fixtures.ts";
import { agentModule, call, createMesh } from "../support/mesh.ts";
import { temporaryDirectory } from "../support/named.ts";

const line = { clusters: 3, agents: { meter: 2, crunch: 1 } };
const office = { agents: { reader: 1 } };
const start = (tree, options) =>
  createMesh({ agent: agentModule("tree"), tree, workers: 1, log: "silent", ...options });
const sumOf = async (mesh, agent) => (await call(mesh, agent, {})).sum;

async function frozen() {
  const file = join(temporaryDirectory(), "frozen");
  writeFileSync(file, gunzipSync(readFileSync(fixturePath("tree/frozen.gz"))));
  return readCut(file);
}

test.each([
  ["the same tree", { line, office }],
  ["another policy", { line: { ...line, strategy: "one-for-all" }, office }],
  ["another role where nothing is stored", { line, office: { agents: { reader: 1, crunch: 2 } } }],
  ["reordered roles", { line: { ...line, agents: { crunch: 1, meter: 2 } }, office }],
  ["a larger largest cluster", { line, office: { agents: { ...office.agents, crunch: 9 } } }],
  ["more clusters", { line: { ...line, clusters: 4 }, office }],
  ["no group that stores nothing", { line }],
])("the journal opens with %s", async (_, tree) => {
  await using mesh = await start(tree, { dataDir: copyOfData("tree"), workers: 2 });
  expect([await sumOf(mesh, "line-2/meter-2"), await sumOf(mesh, "line-3/meter-1")]).toEqual([
    7, 5,
  ]);
});

test.each([
  ["a renamed group", { row: line, office }, /renamed: {"line":"row"}.*removed: \["line"\]/],
  ["fewer clusters", { line: { ...line, clusters: 2 }, office }, /removed: \["line-3"\]/],
  ["no such role", { line: { ...line, agents: { crunch: 1 } }, office }, /removed: \["meter"\]/],
])("the journal is refused with %s, and stays whole", async (_, tree, message) => {
  const dataDir = copyOfData("tree");
  await expect(start(tree, { dataDir })).rejects.toMatchObject({
    code: "MESH_JOURNAL_MISMATCH",
    message: expect.stringMatching(message),
  });
  await using mesh = await start({ line, office }, { dataDir });
  expect(await sumOf(mesh, "line-2/meter-2")).toBe(7);
});

test("the journal is refused by a mesh of the same size without a tree", async () => {
  const topology = { sectors: 3, clustersPerSector: 2, agentsPerCluster: 3 };
  const options = { dataDir: copyOfData("tree"), agent: agentModule("bank"), topology };
  await expect(start(undefined, options)).rejects.toThrow("have no names that those could follow");
});

test("the frozen file opens under another tree, and the log says what it could not keep", async () => {
  const swapped = { line: { ...line, agents: { crunch: 1, meter: 2 } }, office };
  const logFile = join(temporaryDirectory(), "log");
  await using mesh = await start(swapped, { from: await frozen(), log: "warn", logFile });
  expect(await sumOf(mesh, "line-2/meter-2")).toBe(7);
  expect(JSON.stringify(mesh.logs())).toContain("children: 1");
});

test("the frozen file opens with its named child", async () => {
  await using mesh = await start({ line, office }, { from: await frozen() });
  expect(await sumOf(mesh, "line-2/meter-2")).toBe(7);
  const child = mesh.agents({ children: true }).find(({ agentId }) => agentId.endsWith("/boiler"));
  expect(await call(mesh, child.agentId, {})).toMatchObject({ name: "boiler", sum: 3 });
});

const moved = {
  lobby: { agents: { door: 2 } },
  line: { clusters: 4, agents: { siren: 1, gauge: 3 } },
};
const expected = JSON.parse(readFileSync(fixturePath("moved-tree/agents.json"), "utf8"));

test.each([
  ["directory", "its tree", moved],
  [
    "directory",
    "another tree",
    { line: { clusters: 5, agents: { gauge: 4, door: 1, siren: 1 } }, lobby: moved.lobby },
  ],
  ["backup", "its tree", moved],
  ["backup", "another tree", { line: moved.line, lobby: { agents: { door: 7 } } }],
])("a moved %s opens with %s", async (source, _, tree) => {
  const dataDir = source === "backup" ? temporaryDirectory() : copyOfData("moved-tree");
  if (source === "backup") {
    const restored = await commandLine(
      dataDir,
      `restore ${join(copyOfData("moved-tree"), "backups")} --latest`,
    );
    expect(restored.code).toBe(0);
  }
  await using mesh = await start(tree, { agent: agentModule("moving"), dataDir });
  for (const { ref, ...state } of expected.agents)
    expect(await call(mesh, ref, {})).toMatchObject({ ...state, ref, self: ref });
  await expect(mesh.ask(expected.removedRef, {})).rejects.toThrow("still in the tree");
});

test("a reserved ref reaches its agent when that name returns to the tree", async () => {
  const tree = { line: { clusters: 3, agents: { siren: 1, meter: 2 } } };
  const options = { agent: agentModule("moving"), dataDir: copyOfData("reserved-refs") };
  await using mesh = await start(tree, options);
  expect(await call(mesh, 8, {})).toMatchObject({ name: "line-3/siren" });
  expect(await call(mesh, "line-1/meter-1", {})).toMatchObject({ total: 3 });
});
