// Quarantines and threats of a mesh snapshot follow their agents into a changed tree.
import { expect, test } from "vitest";
import {
  changed,
  downAgents,
  expectQuarantinedGauge,
  first,
  quarantinedCut,
  start,
  treeChanges,
} from "../support/quarantined-tree.ts";

test("a quarantine follows its renamed agent to another row, until heal", async () => {
  await using mesh = await start(changed, { from: await quarantinedCut(), treeChanges });
  await expectQuarantinedGauge(mesh);
});

test("a quarantine ends with its removed agent", async () => {
  const tree = { line: { clusters: 2, agents: { door: 2, siren: 1 } } };
  const options = { from: await quarantinedCut(), treeChanges: { removed: ["meter"] } };
  await using mesh = await start(tree, options);
  expect(mesh.status().agents).toMatchObject({ total: 6, active: 6 });
});

test("the siblings that a quarantine has stopped stay stopped", async () => {
  const from = await quarantinedCut({ line: { ...first.line, strategy: "one-for-all" } });
  await using mesh = await start(changed, { from, treeChanges });
  expect(await downAgents(mesh)).toEqual({
    "line-1/gauge-1": "quarantined",
    "line-1/gauge-2": "stopped",
    "line-1/siren": "stopped",
  });
});

test("threats follow their agent and their cluster, and that of a sector is lifted", async () => {
  const cut = await quarantinedCut();
  const threats = [
    ["rogue_agent", "line-1/meter-1"],
    ["cluster_compromise", "line-2"],
    ["sector_compromise", "sector-1"],
  ].map(([kind, subject], nth) => {
    const facts = { detectedMs: 1000, evidence: ["seen"], responses: [], state: "open" };
    return { id: `threat-${nth + 1}`, kind, subject, ...facts };
  });
  const from = { ...cut, guards: { ...cut.guards, threats } };
  await using mesh = await start(changed, { from, treeChanges });
  const subjects = mesh.threats.list().map(({ subject }) => subject);
  expect(subjects.toSorted()).toEqual(["line-1/gauge-1", "line-2"]);
  expect(mesh.circuits.list()).toMatchObject([{ target: "line-2", state: "OPEN" }]);
  expect(await downAgents(mesh)).toEqual({ "line-1/gauge-1": "quarantined" });
});
