// What the console reports about roles that are frozen or have stopped, and about children that have failed.
import { expect, test } from "vitest";
import { commandLine, newDirectory, openMesh } from "../support/embedded.ts";
import { agentModule, call, until } from "../support/mesh.ts";

async function open(agent: string, agents: object) {
  const dataDir = newDirectory();
  const tree = { line: { clusters: 2, agents } };
  const mesh = await openMesh({ agent: agentModule(agent), tree, dataDir });
  return { mesh, run: async (line: string) => (await commandLine(dataDir, line)).stdout };
}

const lines = () => open("finishing", { job: 2, pump: 1 });

test("no status counts the agents of a frozen role as active", async () => {
  const { run } = await lines();
  await run("freeze job");
  expect(await run("status")).toContain("Agents: 2 / 6 active (33.3%), 4 frozen");
  expect(await run("status line-1")).toContain("- 1/3 agents active\n- 2 frozen");
  expect(await run("status job")).toContain("- 0/4 agents active\n- 4 frozen");
  expect(await run("inspect line-1")).toContain("1/3 active, 2 frozen");
  await run("thaw job");
  expect(await run("status")).toContain("Agents: 6 / 6 active (100.0%) ");
});

test("freeze warns only of the states that a turn has changed", async () => {
  const { mesh, run } = await lines();
  expect(await run("freeze --no-file")).not.toContain("would lose");
  await run("thaw");
  for (const name of ["line-1/job-1", "line-1/pump"]) await call(mesh, name, 1);
  expect(await run("freeze --no-file")).toContain("; 1 agents without a snapshot would lose");
});

test("heal has the same plan for an agent that stopped itself, with a role and without", async () => {
  const { mesh } = await lines();
  mesh.tell("line-1/job-1", "finish");
  await until("its end", () => mesh.status().agents.offline === 1);
  const plan = [{ subject: "line-1/job-1", problem: "stopped", remedy: "restart" }];
  for (const target of ["auto", "job", "line", "line-1/job"])
    expect((await mesh.heal(target, { dryRun: true })).plan, target).toEqual(plan);
});

test("a listing has a child's last error, which the next child in its row does not inherit", async () => {
  const { mesh, run } = await open("depot", { site: 1 });
  const failed = async () =>
    (await mesh.listAgents({ children: true })).filter((row) => row.childOf && row.lastError);
  mesh.tell("line-1/site/P1", "garbage");
  await until("its error", async () => (await failed()).length === 1);
  expect(await run("agents --failing")).toMatch(/spawned-\d+\/P1 .*unreadable reading/);
  await mesh.restart("line-1/site");
  await call(mesh, "line-1/site", "P9");
  expect(await failed()).toEqual([]);
});

test("a restart's dry run counts the children that would end", async () => {
  const { mesh, run } = await open("depot", { site: 1, sensor: 1 });
  await until("all children", () => mesh.status().children?.active === 8);
  expect(await run("restart line-1/site --dry-run")).toContain("also ends 4 spawned children.");
  expect(await run("restart site --dry-run")).toContain("also ends 8 spawned children.");
  for (const target of ["sensor", "probe", "line-1/site/P1"])
    expect(await run(`restart ${target} --dry-run`), target).toMatch(
      /^restart: touches (?!.*ends)/s,
    );
  expect(await run("restart probe --dry-run")).toContain("touches 8 of 12 agents");
});

test("status counts the frozen parts that it does not list", async () => {
  const { mesh, run } = await open("depot", { site: 1 });
  await until("all children", () => mesh.status().children?.active === 8);
  await mesh.freeze("probe");
  expect(await run("status")).toContain("Frozen: and 3 more");
});
