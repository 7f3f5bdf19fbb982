// Commands and plain words take the names of a tree.
import { expect, test } from "vitest";
import { meshMetrics } from "../../dist/index.js";
import { commandLine, newDirectory, openMesh } from "../support/embedded.ts";
import { agentModule, until } from "../support/mesh.ts";
import { Person } from "../support/person.ts";

const BROKEN = "cab07/till-p17";

/** A town in which one agent is quarantined. */
async function town() {
  const dataDir = newDirectory();
  const tree = {
    cab07: { intensity: { maxRestarts: 0 }, agents: { clerk: 1, till: ["p17", "p170"] } },
    north: { agents: { till: 2 } },
    line: { clusters: 3, agents: { printer: 1 } },
  };
  const mesh = await openMesh({
    agent: agentModule("office"),
    tree,
    dataDir,
    log: "warn",
    logFile: `${dataDir}/log`,
  });
  mesh.tell(BROKEN, "crash");
  await until("the quarantine", () => mesh.status().agents.quarantined === 1);
  const run = async (line, options) => {
    const { code, stdout, stderr } = await commandLine(dataDir, line, options);
    return { code, text: stderr + stdout };
  };
  return { mesh, dataDir, run, page: async (line, options) => (await run(line, options)).text };
}

test("each name shows its own agents' trouble, and no other", async () => {
  const { run, page } = await town();
  for (const command of ["status", "incident", "logs", "dead-letters --target"]) {
    for (const name of ["cab07", "till", "cab07/till", BROKEN])
      expect(await page(`${command} ${name}`), `${command} ${name}`).toContain(BROKEN);
    for (const name of ["north", "line", "line-2", "clerk", "cab07/till-p170"]) {
      const { code, text } = await run(`${command} ${name}`);
      expect([code, text.includes(`${BROKEN} `)], `${command} ${name}`).toEqual([0, false]);
    }
  }
  expect(await page("status cab07")).toContain("1 agent in quarantine");
  expect(await page("tree till")).toContain("3/4 active");
  expect(await page("incident cab99")).toContain("in one of the clusters cab07, north");
  expect(await page("heal north --dry-run")).toContain("north is HEALTHY");
  for (const line of ["conflicts --agent line", "kill line --dry-run"])
    expect(await run(line)).toEqual({ code: 1, text: expect.stringContaining("line-1/printer") });
});

test("the metrics have groups and roles instead of sectors", async () => {
  const text = await meshMetrics((await town()).mesh);
  expect(text).toContain('mesh_role_active_agents{group="cab07",role="till"} 1');
  expect(text).not.toContain("sector-");
});

test("incident heals the agents of its name, and reports freezes and breakers", async () => {
  const { mesh, run } = await town();
  expect(await run("incident cab07")).toEqual({
    code: 1,
    text: expect.stringContaining(`proposed heal ${BROKEN}`),
  });
  expect((await run("incident cab07 --yes")).code).toBe(0);
  expect(mesh.status().agents.quarantined).toBe(0);
  await mesh.circuits.trip("line-2");
  await mesh.freeze("line-3");
  for (const [name, text] of [
    ["line", /thaw line-3.*circuits reset line-2/s],
    ["line-3", "thaw line-3"],
  ])
    expect(await run(`incident ${name} --yes`)).toEqual({
      code: 1,
      text: expect.stringMatching(text),
    });
  expect((await run("incident line-1")).code).toBe(0);
});

test("plain words find groups, roles and keys, and leave a message as it is", async () => {
  const { page } = await town();
  for (const [sentence, command] of [
    ["What is wrong with cab07?", "status cab07"],
    ["What is wrong with Cab99?", "status Cab99"],
    ["What is wrong with north?", "status north"],
    ["What is wrong with the tills?", "status till"],
    ["What is wrong with till p17?", `why ${BROKEN}`],
    ["why is cab07/till-p170 slow?", "why cab07/till-p170"],
    ["cab07 is not responding", "incident cab07"],
    ["route around north", "route avoid north"],
    ["tell everyone that the north line is closed", "broadcast 'the north line is closed'"],
  ])
    expect(await page(`say "${sentence}"`)).toContain(`${command}  (`);
  const asked = (input) => page("attach", { input });
  expect(await asked("What is wrong with north?\nrestart it\n")).toMatch(
    /running: status north.*restart north/s,
  );
  expect(await asked("could you freeze north and cab07\n")).toMatch(/freeze north.*freeze cab07/s);
});

test("--at takes a time of day, and the prompt shows its date", async () => {
  const { mesh, dataDir, run } = await town();
  const at = new Date(Date.now() + 23 * 3_600_000);
  at.setSeconds(0, 0);
  const time = at.toTimeString().slice(0, 5);
  const date = `${at.toLocaleDateString("sv")}T${time}:00`;
  expect((await run(`cascade 1 --at ${time} --dry-run`)).text).toContain(`T is ${date}`);
  expect((await run("cascade --at 6:30 pm")).code).toBe(2);
  const person = new Person({ cwd: dataDir, terminal: true, env: { MESH_DATA: dataDir } });
  const session = person.run("attach");
  person.stdin.write(`cascade act '"dim"' --select north --at ${time}\r`);
  await until("the answer", () => person.out.includes("to cancel"));
  expect(person.out).toContain(`cascade at ${date}`);
  expect(mesh.operations.list()[0].arrivalMs).toBeCloseTo(at.getTime(), -2);
  person.stdin.write(".exit\r");
  expect(await session).toBe(0);
});

test("status, heal and route allow name what keeps a cluster out, and the command that lifts it", async () => {
  const { mesh, run, page } = await town();
  const [{ sectorId }] = mesh.agents({ within: "north" });
  const lines = ["status north", "status north/till-1", "heal north", "route allow north"];
  for (const [block, lift] of [
    [() => mesh.route.avoid(sectorId), `route allow ${sectorId}`],
    [() => mesh.freeze(sectorId), `thaw ${sectorId}`],
    [() => mesh.circuits.trip(sectorId), `heal ${sectorId}`],
  ]) {
    await block();
    for (const line of lines) {
      const text = await page(line);
      expect(text, line).toContain(lift);
      expect(text, line).not.toMatch(/\bhealthy|is HEALTHY|nothing to heal|not avoided/);
    }
    expect((await run(lift)).code, lift).toBe(0);
    expect(await page("heal north")).toContain("north is HEALTHY");
  }
});

test("a cluster that is routed around shows in its status, in incident and in health", async () => {
  const { mesh, page } = await town();
  mesh.route.avoid("north", { reason: "roadworks" });
  for (const line of ["status north", "status till", "heal north", "incident north", "health"])
    expect(await page(line), line).toMatch(/routed around.*route allow north/s);
  expect(await page("status line-1")).not.toContain("routed around");
  const [{ sectorId }] = mesh.agents({ within: "north" });
  mesh.route.avoid(sectorId);
  expect(await page("route allow north")).toMatch(/is lifted, but.*route allow sector-/s);
});

test("a question for the agents that are down or failing finds those in quarantine", async () => {
  const { mesh, page } = await town();
  await expect(mesh.ask("north/till-1", "crash")).rejects.toThrow();
  await until("the restart", () => mesh.status().agents.offline === 0);
  for (const [input, isAboutErrors] of [
    ["Which tills are down?", false],
    ["which agents are down", false],
    ["which tills are failing?", true],
    ["Are any tills broken?", true],
    ["Which agents are failing?", true],
  ]) {
    const text = await page("attach", { input: `${input}\n` });
    expect(text, input).toMatch(new RegExp(`${BROKEN} .*quarantined`));
    expect(text.includes("north/till-1"), input).toBe(isAboutErrors);
    expect(text, input).not.toContain("north/till-2");
  }
  expect(await page("agents --failing --within line")).toContain("no agents match");
});

test("operations shows how many agents have yet to catch up", async () => {
  const { mesh, page } = await town();
  mesh.route.avoid("line-2");
  await mesh.cascade(
    { id: "dusk", payload: "close", at: "in 1s" },
    { select: "printer", windowMs: 600_000, catchUp: true },
  );
  expect(await page("operations")).toMatch(/MISSING +STORED\ndusk .* 1 +yes/);
});
