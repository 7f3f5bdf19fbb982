// What is stored for a role with keys follows those keys.
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { commandLine } from "../support/embedded.ts";
import { copyOfData, fixturePath } from "../support/fixtures.ts";
import { agentModule, call, createMesh } from "../support/mesh.ts";
import { temporaryDirectory } from "../support/named.ts";

const start = (dataDir, keys, options) =>
  createMesh({
    agent: agentModule("moving"),
    tree: { cab07: { agents: { meter: keys, siren: 1 } } },
    dataDir,
    workers: 1,
    log: "silent",
    ...options,
  });
const nameOf = (key) => `cab07/meter-${key}`;
const totalsOf = (mesh, keys) =>
  Promise.all(keys.map(async (key) => (await call(mesh, nameOf(key), {})).total));

test.each([
  ["removed from the middle", ["a", "c", "d"], [1, 3, 4]],
  ["added in front", ["new", "a", "b", "c", "d"], [0, 1, 2, 3, 4]],
  ["reordered", ["d", "c", "b", "a"], [4, 3, 2, 1]],
  ["replaced", ["a", "new", "c", "d"], [1, 0, 3, 4]],
])("states, refs, routes and quarantines follow when a key is %s", async (_, keys, totals) => {
  const dataDir = temporaryDirectory();
  let ref: number;
  {
    await using mesh = await start(dataDir, ["a", "b", "c", "d"]);
    for (const [nth, key] of ["a", "b", "c", "d"].entries())
      await call(mesh, nameOf(key), { add: nth + 1 });
    ref = mesh.ref(nameOf("c"));
    mesh.route.avoid(nameOf("c"));
  }
  const threats = readFileSync(fixturePath("threats-1.json"), "utf8");
  writeFileSync(
    join(dataDir, "threats.json"),
    threats.replaceAll("sector-1/cluster-1/agent-4", nameOf("d")),
  );

  await using mesh = await start(dataDir, keys, { treeChanges: { removed: [nameOf("b")] } });
  expect(mesh.agents({ state: "quarantined" }).map(({ agentId }) => agentId)).toEqual([
    nameOf("d"),
  ]);
  await mesh.heal(nameOf("d"));
  expect(await totalsOf(mesh, keys)).toEqual(totals);
  expect(await call(mesh, ref, {})).toMatchObject({ name: nameOf("c"), self: ref });
  expect(mesh.route.list().map(({ target }) => target)).toEqual([nameOf("c")]);
});

test("a quarantine for a threat follows a renamed group", async () => {
  const dataDir = temporaryDirectory();
  {
    await using mesh = await start(dataDir, ["a", "b"]);
    await call(mesh, nameOf("a"), { add: 1 });
  }
  const threats = readFileSync(fixturePath("threats-1.json"), "utf8");
  writeFileSync(
    join(dataDir, "threats.json"),
    threats.replaceAll("sector-1/cluster-1/agent-4", nameOf("b")),
  );

  await using mesh = await start(dataDir, [], {
    tree: { north: { agents: { meter: ["a", "b"], siren: 1 } } },
    treeChanges: { renamed: { cab07: "north" } },
  });
  const quarantined = mesh.agents({ state: "quarantined" }).map(({ agentId }) => agentId);
  expect(quarantined).toEqual(["north/meter-b"]);
});

test("a key that has data is removed only on request, and numbers are keys", async () => {
  const dataDir = temporaryDirectory();
  {
    await using mesh = await start(dataDir, 3);
    for (const add of [1, 2, 3]) await call(mesh, nameOf(add), { add });
  }
  await expect(start(dataDir, ["3", "1"])).rejects.toMatchObject({
    code: "MESH_JOURNAL_MISMATCH",
    message: expect.stringMatching(/meter\.2 is gone.*removed: \["cab07\/meter-2"\]/),
  });
  await using mesh = await start(dataDir, ["3", "1"], { treeChanges: { removed: [nameOf(2)] } });
  expect(await totalsOf(mesh, [1, 3])).toEqual([1, 3]);
});

test("30,000 of the longest keys outlast a restart, and the console gets their names", async () => {
  const dataDir = temporaryDirectory();
  const keyOf = (cabinet, nth) => `${cabinet}-${nth}`.padStart(64, "x");
  const groups = Array.from({ length: 100 }, (_, cabinet) => [
    `cab${cabinet}`,
    { agents: { meter: Array.from({ length: 300 }, (_, nth) => keyOf(cabinet, nth)) } },
  ]);
  const last = `cab99/meter-${keyOf(99, 299)}`;
  {
    await using mesh = await start(dataDir, [], { tree: Object.fromEntries(groups) });
    await call(mesh, last, { add: 7 });
  }
  await using _ = await start(dataDir, [], { tree: Object.fromEntries(groups.reverse()) });
  expect((await commandLine(dataDir, `ask ${last} {}`)).stdout).toContain('"total": 7');
}, 120_000);

test.each(["directory", "backup"])(
  "the stored %s opens, and a key that returns has its ref",
  async (source) => {
    const dataDir = source === "backup" ? temporaryDirectory() : copyOfData("role-keys");
    if (source === "backup") {
      const line = `restore ${join(copyOfData("role-keys"), "backups")} --latest`;
      expect((await commandLine(dataDir, line)).code).toBe(0);
    }
    await using mesh = await start(dataDir, ["p19", "p18", "p17"]);
    expect(await totalsOf(mesh, ["p17", "p19"])).toEqual([17, 19]);
    expect(await call(mesh, 1, {})).toMatchObject({ name: nameOf("p18") });
  },
);
