// Spawned children in status, agents, health, heal and the metrics, on real threads.
import { expect, test } from "vitest";
import { meshMetrics } from "../../dist/index.js";
import { commandLine, newDirectory, openMesh } from "../support/embedded.ts";
import { agentModule, call, until } from "../support/mesh.ts";

const agent = agentModule("depot");
const supervision = { intensity: { maxRestarts: 1 }, backoff: { firstMs: 0 } };

/** Two depots with four children each, of which these are quarantined. */
async function depots(...paths: string[]) {
  const dataDir = newDirectory();
  const tree = { depot: { clusters: 2, agents: { site: 1 } } };
  const mesh = await openMesh({ agent, tree, dataDir, supervision, workers: 2 });
  for (const path of paths) for (let i = 0; i < 2; i++) mesh.tell(path, "garbage");
  await until("the quarantines", () => mesh.status().children?.quarantined === paths.length);
  const page = async (line: string) => (await commandLine(dataDir, line)).stdout;
  const json = async (line: string) => JSON.parse(await page(`${line} --json`));
  return { mesh, page, json };
}

const THREE = ["depot-1/site/P0", "depot-1/site/P1", "depot-2/site/P3"];
const pathsOf = (rows) => rows.map((row) => `${row.childOf}/${row.agentId.split("/")[1]}`).sort();

test("status, agents, health and the metrics show quarantined children", async () => {
  const { mesh, page, json } = await depots(...THREE);
  expect(await json("status")).toMatchObject({
    agents: { total: 2, active: 2, quarantined: 0 },
    children: { total: 8, active: 5, quarantined: 3 },
  });
  expect(await page("status")).toContain("Children: 5 / 8 active, 3 quarantined");
  for (const place of ["depot-1", "depot-1/site"]) {
    expect(await page(`status ${place}`)).toContain("Children: 2 / 4 active, 2 quarantined");
    expect(await page(`status ${place}`)).not.toMatch(/healthy/i);
  }
  expect(await json("agents")).toHaveLength(10);
  expect(pathsOf(await json("agents --down"))).toEqual(THREE);
  expect(pathsOf(await json("agents depot-2 --state quarantined"))).toEqual([THREE[2]]);
  expect((await json("health")).lines.find(({ name }) => name === "churn")).toMatchObject({
    grade: "attention",
    found: expect.stringContaining("3 quarantined"),
  });
  const metrics = await meshMetrics(mesh);
  expect(metrics).toContain('mesh_children{state="quarantined"} 3\n');
  expect(metrics).toContain("mesh_agents_expected 2\n");
  expect(await mesh.listAgents()).toHaveLength(2);
});

test("no report says that nothing is quarantined while children are", async () => {
  const { mesh, page, json } = await depots(...THREE);
  const [first, second] = await Promise.all(THREE.map((path) => mesh.resolveName(path)));
  for (const place of ["depot-1", "depot-1/site"]) {
    const status = await page(`status ${place}`);
    for (const child of [first, second]) expect(status).toContain(`${child} is quarantined`);
    expect(status).toMatch(/Recommendation: Heal spawned-\S+ and 1 more/);
    expect(status).not.toContain("No agents in quarantine");
  }
  expect(await page("status sector-1")).toMatch(
    /\d child(ren)? in quarantine.*Recommendation: Heal/s,
  );
  expect(await page("quarantine")).toBe(
    "no conflict data is quarantined\nSupervisors have quarantined 3 children (agents --state quarantined)\n",
  );
  expect(await json("quarantine")).toMatchObject({ held: [], total: 0 });
});

test("heal finds the children of its target, and they work again", async () => {
  const { mesh, json } = await depots(...THREE);
  expect(await json("heal auto --dry-run")).toMatchObject({ found: 3, healthy: false });
  expect(await json("heal depot-1/site/P0")).toMatchObject({ replaced: 1, healthy: true });
  expect(await json("heal depot-2")).toMatchObject({ replaced: 1, healthy: true });
  expect(await json("heal auto")).toMatchObject({ replaced: 1, healthy: true });
  expect(mesh.status().children).toMatchObject({ total: 8, active: 8 });
  for (const path of THREE) expect(await call(mesh, path, 1)).toBe(1);
});

test("heal does not double a child that its parent has replaced", async () => {
  const { mesh } = await depots("depot-1/site/P0");
  await call(mesh, "depot-1/site", "P0");
  expect(await call(mesh, "depot-1/site/P0", 1)).toBe(1);
  expect(await mesh.heal()).toMatchObject({ replaced: 1, healthy: true });
  expect(mesh.status().children).toMatchObject({ total: 8, active: 8 });
  expect(await call(mesh, "depot-1/site/P0", 1)).toBe(2);
});

test("inspect counts a member at once", async () => {
  const tree = { depot: { max: 2, agents: { sensor: 3 } } };
  const mesh = await openMesh({ agent, tree, heartbeatMs: 60_000 });
  await mesh.add("depot", "oslo");
  expect(await mesh.inspect("depot-oslo")).toMatchObject({
    cluster: { agentCount: 3, activeCount: 3 },
    sector: { totalAgents: 3, activeAgents: 3 },
  });
});
