// A process can end between a stored removal and the end of what main had stored for that member.
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { agentModule, createMesh } from "../support/mesh.ts";
import { temporaryDirectory } from "../support/named.ts";

const tree = { site: { max: 2, agents: { meter: { max: 2 } } } };

test("a start ends the stored threats of members that are gone, and keeps the others", async () => {
  const dataDir = temporaryDirectory();
  const start = () =>
    createMesh({ agent: agentModule("tree"), tree, dataDir, workers: 1, log: "silent" });
  {
    await using mesh = await start();
    await mesh.add("site", "oslo");
    await mesh.add("site-oslo/meter", "kept");
  }
  const gone = { "site-oslo/meter-gone": "rogue_agent", "site-rome": "cluster_compromise" };
  const kept = { "site-oslo/meter-kept": "rogue_agent", "worker-1": "rogue_agent" };
  const threats = Object.entries({ ...gone, ...kept }).map(([subject, kind], nth) => ({
    ...{ id: `threat-${nth + 1}`, kind, subject, state: "open" },
    ...{ detectedMs: 1, evidence: ["a lie"], responses: [] },
  }));
  const quarantined = ["site-oslo/meter-gone", "site-oslo/meter-kept"];
  const file = join(dataDir, "threats.json");
  writeFileSync(file, JSON.stringify({ format: 1, threats, suspended: [], quarantined }));

  await using mesh = await start();
  const stored = JSON.parse(readFileSync(file, "utf8"));
  expect(stored.threats.map(({ subject }) => subject)).toEqual(Object.keys(kept));
  expect(stored.quarantined).toEqual(["site-oslo/meter-kept"]);
  await mesh.add("site-oslo/meter", "gone");
  expect(await mesh.ask("meter-gone", {})).toMatchObject({ state: 1 });
  expect(mesh.status().agents.quarantined).toBe(1);
});
