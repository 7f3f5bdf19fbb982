// Each command takes each name of an agent, and those that repair take roles. On real threads.

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { COMMANDS } from "../../console/cli/commands.ts";
import { actOf } from "../../console/command/operator-acts.ts";
import { commandLine, newDirectory, openMesh } from "../support/embedded.ts";
import { agentModule, call, until } from "../support/mesh.ts";
import { expectEachUse, USES } from "../support/name-commands.ts";
import { projectWith } from "../support/project.ts";

const agent = agentModule("depot");
const tree = { depot: { max: 3, agents: { site: 1, sensor: { max: 3 } } } };
const [MEMBER, CHILD] = ["depot-oslo/sensor-SN7", "depot-oslo/site/P1"];
const SENSORS = [MEMBER, "depot-rome/sensor-SN8"];

async function depots(more: object = {}) {
  const dataDir = newDirectory();
  const logFile = join(newDirectory(), "log");
  const mesh = await openMesh({ agent, tree, dataDir, workers: 2, log: "warn", logFile, ...more });
  for (const key of ["oslo", "rome"]) await mesh.add("depot", key);
  await mesh.add("depot-oslo/sensor", "SN7");
  await mesh.add("depot-rome/sensor", "SN8");
  const run = async (line: string, input?: string) => {
    const { code, stdout, stderr } = await commandLine(dataDir, line, { input });
    return { code, text: stderr + stdout };
  };
  const json = async (line: string) => JSON.parse((await run(`${line} --json`)).text);
  const prompt = async (...lines: string[]) => (await run("attach", `${lines.join("\n")}\n`)).text;
  return { mesh, dataDir, run, json, prompt };
}

async function crash(mesh, name: string): Promise<void> {
  const before = mesh.incidents().length;
  mesh.tell(name, "garbage");
  await until("the incident", () => mesh.incidents().length > before);
}

test.each([
  MEMBER,
  "sensor-SN7",
  "sector-1/cluster-1/agent-2",
  CHILD,
  "sector-1/cluster-1/agent-1/P1",
])("each command takes %s", async (name) => {
  const { mesh, run, json } = await depots();
  const address = mesh.address(mesh.ref(name));
  await crash(mesh, name);
  mesh.tell(name, "stale");
  await until("its letter", () => mesh.deadLetters.list().length > 0);
  const lines = [
    ...[
      "inspect",
      "why",
      "status",
      "tree",
      "agents",
      "logs",
      "dead-letters --target",
      "top --within",
    ],
    ...["heal", "restart --dry-run", "restart", "freeze", "thaw", "route avoid", "route allow"],
    ...["kill --dry-run", "kill"],
  ];
  for (const line of lines) {
    const { code, text } = await run(`${line} ${name}`);
    expect.soft({ code, text: text.toLowerCase() }, line).toEqual({
      code: 0,
      text: expect.stringContaining(address.toLowerCase()),
    });
  }
  expect((await run(`logs ${name}`)).text).toContain("unreadable reading");
  expect((await json(`trace ${name}`)).hops).toMatchObject([{ from: "outside" }]);
});

test("the table of uses has each parameter that takes an agent", () => {
  const all = COMMANDS.filter(({ needs }) => needs === "mesh").flatMap(({ name, parameters }) =>
    Object.entries(parameters)
      .filter(([, { complete }]) => complete === "address" || complete === "worker")
      .map(([field]) => `${name} ${field}`),
  );
  // That of what-if takes only a worker or a sector.
  expect([...Object.keys(USES), "what-if kill"].sort()).toEqual(all.sort());
});

test.each([
  [MEMBER, "fixed"],
  ["sensor-SN7", "fixed"],
  ["sector-1/cluster-1/agent-2", "fixed"],
  [CHILD, "child"],
  ["sector-1/cluster-1/agent-1/P1", "child"],
  ["meter:m1", "named"],
  ["sensor", "role"],
  ["probe", "export"],
] as const)(
  "each command takes %s, or says why not",
  async (name, sort) => {
    const { dataDir, run } = await depots({
      kinds: new URL("../agents/meter-kinds.mjs", import.meta.url),
    });
    await run("keys init");
    await expectEachUse(dataDir, name, sort);
  },
  120_000,
);

test("what-if selects the agents that its line would", async () => {
  const { mesh, run, json } = await depots();
  await mesh.route.avoid(MEMBER);
  expect((await run(`route avoid ${CHILD}`)).code).toBe(0);
  await mesh.freeze("probe");
  await mesh.freeze("depot-rome/site");
  const whatIf = (select) => `what-if "cascade observe --select ${select}"`;
  const selections = ["all", "sensor", "depot-oslo", "sensor-SN8,depot-oslo/site"];
  for (const [nth, select] of selections.entries()) {
    // A site takes the message for the name of a new probe.
    const { selected, ready } = await json(`cascade observe Q${nth} --select ${select}`);
    expect(await json(whatIf(select)), select).toMatchObject({ last: { selected, ready } });
  }
  expect((await run(whatIf(CHILD))).text).toContain("operations select no children");
  expect((await run(whatIf("SN7"))).text).toContain(`it is the key of ${MEMBER}`);
}, 180_000);

test("what-if keeps the routes of a selected capability, and names a selection without agents", async () => {
  const [dataDir, agent] = [newDirectory(), join(newDirectory(), "agent.mjs")];
  writeFileSync(
    agent,
    `export const sensor = { capabilities: ["reading"], init() {}, receive() {} };`,
  );
  const tree = { depot: { max: 2, agents: { sensor: 2 } } };
  const mesh = await openMesh({ agent, tree, dataDir });
  const whatIf = async (select: string) => {
    const line = `what-if "cascade sync --select ${select}"`;
    const { stdout, stderr } = await commandLine(dataDir, line);
    return stderr + stdout;
  };
  expect(await whatIf("depot")).toContain("expected at least one agent, depot has none");
  await mesh.add("depot", "oslo");
  await mesh.route.avoid(mesh.agents()[0].agentClass, { capability: "reading" });
  expect(await whatIf("reading")).toContain("has none: 2 avoided");
  expect(await whatIf("depot")).not.toContain("avoided");
}, 180_000);

test("keys takes the names of a tree while the mesh is stopped", async () => {
  const { mesh, dataDir, run, json } = await depots();
  await run("keys init");
  await mesh.stop();
  expect(await json("keys revoke sensor-SN7")).toMatchObject({ scope: MEMBER, agents: 1 });
  expect((await json(`keys list ${MEMBER}`)).identities).toMatchObject([
    { address: MEMBER, state: "revoked" },
  ]);
  expect((await json("keys rotate depot-oslo")).staying.by).toEqual([MEMBER]);
  expect((await run("keys revoke sensor")).text).toContain(
    `one agent of the role sensor: ${MEMBER}`,
  );
  expect((await run(`keys revoke ${CHILD}`)).text).toContain("a child has no signing identity");
  const again = await openMesh({ agent, tree, dataDir, workers: 2, trust: "all" });
  expect(again.route.revoked()).toEqual([MEMBER]);
});

test("the freeze of a child ends with it, and does not pass to the next child in its row", async () => {
  const topology = { spawnCapacity: 8 };
  const mesh = await openMesh({ agent, tree: { depot: { agents: { site: 1 } } }, topology });
  await mesh.freeze("probe");
  for (let round = 0; round < 3; round++) {
    await mesh.restart("depot/site");
    await until("its children", () => mesh.status().children?.active === 4);
    for (const name of ["P0", "P3"]) expect(await call(mesh, `depot/site/${name}`, 1)).toBe(1);
  }
  expect(mesh.status().frozen).toBeUndefined();
});

test("dead-letters refuses an unknown name, unless a letter has it", async () => {
  const { mesh, run, json } = await depots();
  for (const action of ["list", "replay", "replay --dry-run", "discard"]) {
    const line = `dead-letters ${action} --target`;
    expect((await run(`${line} SN7`)).text, line).toContain(`the key of ${MEMBER}`);
    expect((await run(`${line} nonsense`)).code, line).not.toBe(0);
  }
  expect((await run(`dead-letters --target ${MEMBER}`)).text).toContain("no dead letters");
  const child = await mesh.resolveName(CHILD);
  for (const name of [MEMBER, CHILD]) mesh.tell(name, "stale");
  await until("the letters", () => mesh.deadLetters.list().length === 2);
  await mesh.remove("depot-oslo");
  for (const target of [MEMBER, child])
    expect(await json(`dead-letters --target ${target}`)).toMatchObject({ letters: [{ target }] });
});

test("the letters and log lines of a place include those of its children", async () => {
  const { mesh, run, json } = await depots();
  const child = await mesh.resolveName(CHILD);
  mesh.tell(CHILD, "stale");
  await until("its letter", () => mesh.deadLetters.list().length === 1);
  await crash(mesh, CHILD);
  await until("its log line", async () => (await run(`logs ${child}`)).text.includes(child));
  for (const place of ["depot-oslo", "depot", "site", "depot-oslo/site"]) {
    expect((await run(`dead-letters --target ${place}`)).text, place).toContain(child);
    expect((await run(`logs ${place}`)).text, place).toContain(child);
  }
  for (const place of ["depot-rome", "sensor"])
    for (const command of ["dead-letters --target", "logs"])
      expect((await run(`${command} ${place}`)).text, place).not.toContain(child);
  expect(await json("dead-letters replay --target depot-oslo --dry-run")).toMatchObject({
    agents: { touched: 1 },
    examples: [child],
  });
});

test("status, health and tree agree that frozen agents and children are not active", async () => {
  const { mesh, run, json } = await depots();
  const page = async (line: string) => (await run(line)).text;
  await until("the summaries", async () => (await page("tree")).includes("4/4 active"));
  await mesh.freeze("depot-rome");
  expect(await call(mesh, "depot-rome/site/P0", 1)).toBe(1);
  expect(await page("status")).toContain("Children: 8 / 8 active");
  await mesh.thaw();

  await mesh.freeze("depot-oslo/sensor");
  await mesh.freeze("probe");
  expect(await page("status")).toMatch(/Agents: 3 \/ 4 active \(75(\.0+)?%\), 1 frozen/);
  expect(await page("status")).toContain("Children: 0 / 8 active, 8 frozen");
  expect(await page("status depot-oslo")).toContain("Children: 0 / 4 active, 4 frozen");
  expect(await page("health")).toMatch(/75(\.0+)?% of the agents active/);
  const outline = await page("tree --depth 3");
  expect(outline).toMatch(/orchestrator +3\/4 active, 1 frozen/);
  expect(outline).toMatch(/depot-oslo +1\/2 active, 1 frozen/);
  expect(outline).toMatch(/sensor-SN7 +frozen/);
  expect(await page("tree depot-oslo --depth 2")).toMatch(/P1 +frozen/);
  expect(await page("tree sensor")).toMatch(/sensor +1\/2 active, 1 frozen/);
  expect(await json("tree")).toMatchObject({ active: 4, frozen: 1 });
  expect(await json("status")).toMatchObject({
    agents: { active: 4 },
    children: { active: 8 },
    upChildren: { frozen: 8, running: 0 },
  });
});

const ONE_SITE = { agent, tree: { depot: { agents: { site: 1 } } } };

async function avoidedChildren(mesh): Promise<string[]> {
  const rows = await mesh.listAgents({ children: true });
  return rows.flatMap(({ agentId, isAvoided }) => (isAvoided ? agentId : []));
}

test("the route of a child ends with it, and does not pass to the next child in its row", async () => {
  const dataDir = newDirectory();
  const mesh = await openMesh({ ...ONE_SITE, dataDir, topology: { spawnCapacity: 8 } });
  const address = await mesh.resolveName("depot/site/P1");
  mesh.route.avoid(address);
  await mesh.restart(address);
  expect(await avoidedChildren(mesh)).toEqual([address]);
  for (let round = 0; round < 3; round++) {
    await mesh.restart("depot/site");
    await until("its children", () => mesh.status().children?.active === 4);
    expect(await avoidedChildren(mesh)).toEqual([]);
  }
  expect(mesh.route.list()).toEqual([]);

  const [row] = (await mesh.resolveName("depot/site/P1")).split("/");
  mesh.route.avoid(`${row}/ended`);
  expect(mesh.route.list()).toEqual([]);
  const { stderr } = await commandLine(dataDir, `route avoid ${row}/ended`);
  expect(stderr).toContain("a child that has not ended");
});

test("the route of a child does not pass to a child of the next process", async () => {
  const dataDir = newDirectory();
  const first = await openMesh({ ...ONE_SITE, dataDir });
  first.route.avoid(await first.resolveName("depot/site/P1"));
  first.route.avoid("depot/site");
  await first.stop();
  const mesh = await openMesh({ ...ONE_SITE, dataDir });
  expect(mesh.route.list()).toMatchObject([{ target: "depot/site" }]);
  expect(await avoidedChildren(mesh)).toEqual(["depot/site"]);
});

test("conflicts finds those of a child by its path", async () => {
  const { mesh, json } = await depots();
  await mesh.ask(CHILD, "disputed");
  await expect.poll(() => mesh.conflicts.total()).toBe(1);
  expect(await json(`conflicts --agent ${CHILD}`)).toMatchObject({ total: 1 });
});

test("top does not count frozen agents as active", async () => {
  const { mesh, run } = await depots();
  await mesh.freeze(MEMBER);
  expect((await run("top")).text).toMatch(/agents 3 \/ 4 active \(75.*\), 1 frozen, /);
});

test("the dry run of a discard counts its letters, and keeps them", async () => {
  const { mesh, run } = await depots();
  for (const name of [MEMBER, MEMBER, CHILD]) mesh.tell(name, "stale");
  await until("the letters", () => mesh.deadLetters.list().length === 3);
  for (const [filter, count] of [
    ["--all", "3 dead letters"],
    [`--target ${MEMBER}`, "2 dead letters"],
    ["--reason expired", "0 dead letters"],
    [mesh.deadLetters.list()[0].id, "1 dead letter"],
  ]) {
    const { text } = await run(`dead-letters discard ${filter} --dry-run`);
    expect(text).toContain(`\n${count} would be discarded`);
  }
  expect(mesh.deadLetters.list()).toHaveLength(3);
});

test("an operation of a program refuses a child", async () => {
  const { mesh } = await depots();
  const select = await mesh.resolveName(CHILD);
  await expect(mesh.broadcast(1, { select })).rejects.toThrow("no child");
  await expect(mesh.cascade({ payload: 1 }, { select })).rejects.toThrow("no child");
  await expect(mesh.ask({ select }, 1)).rejects.toThrow("no child");
});

test("repairs take the export that children run", async () => {
  const { mesh, json } = await depots({ supervision: { intensity: { maxRestarts: 0 } } });
  for (const name of [CHILD, MEMBER]) await crash(mesh, name);
  expect(await json("agents probe --down")).toMatchObject([{ childOf: "depot-oslo/site" }]);
  expect(await json("heal probe")).toMatchObject({ target: "probe", replaced: 1, healthy: true });
  expect(mesh.status().agents.quarantined).toBe(1);
  expect(await call(mesh, CHILD, 1)).toBe(1);
  expect(await json("restart probe")).toMatchObject({ restarted: 8 });
  await mesh.freeze(CHILD);
  expect(await json("freeze probe")).toMatchObject({ scope: "probe", agents: 7 });
  expect(await json("thaw probe")).toMatchObject({ agents: 8, still: [] });
  expect(await call(mesh, CHILD, 1)).toBe(1);
});

test("keys revoke and rotate take the names of a tree", async () => {
  const { mesh, dataDir, run, json } = await depots();
  await run("keys init");
  await mesh.stop();
  const again = await openMesh({ agent, tree, dataDir, workers: 2, trust: "all" });
  expect(await json("keys revoke sensor-SN7")).toMatchObject({ scope: MEMBER, agents: 1 });
  await until("the revocation", () => again.route.revoked().length > 0);
  expect(again.route.revoked()).toEqual([MEMBER]);
  expect((await json("keys rotate depot-oslo")).staying.by).toEqual([MEMBER]);
  expect(await json(`keys rotate ${MEMBER}`)).toMatchObject({
    staying: { agents: 0 },
    states: { valid: 1 },
  });
});

test("an unknown name is refused with the agents whose key it is, also after a listing", async () => {
  const { directory } = projectWith({
    "kinds.js": `import { defineKind } from "mesh-30k";
export const meter = defineKind({ state: () => ({ n: 0 }), actions: { read(ctx) { ctx.state.n++; } } });`,
  });
  const { mesh, run, prompt } = await depots({ kinds: join(directory, "kinds.js") });
  await mesh.get("meter", "SN7").read();
  for (const command of ["inspect", "why", "status", "logs", "trace", "heal", "restart", "freeze"])
    expect
      .soft((await run(`${command} SN7`)).text, command)
      .toContain(`unknown, but it is the key of ${MEMBER}, meter:SN7`);
  expect((await run("inspect P1")).text).toMatch(
    /key of depot-\w+\/site\/P1, depot-\w+\/site\/P1\n/,
  );
  const listing = await prompt("agents");
  for (const line of [
    "inspect SN005001",
    "inspect zanzibar",
    "inspect MARK",
    "inspect mark",
    "freeze mark",
    "restart SN005001",
    "freeze SN7",
    "show me the state of SN005001",
  ]) {
    const text = await prompt("agents", line);
    expect.soft(text, line).not.toMatch(/running: (inspect|why)|Shall I/);
    expect.soft(text.length, line).toBeLessThan(listing.length + 600);
  }
});

test("plain words take the path of a child", async () => {
  const { mesh, prompt } = await depots();
  await crash(mesh, CHILD);
  for (const name of [CHILD, mesh.address(mesh.ref(CHILD))]) {
    expect.soft(await prompt(`why did ${name} restart?`)).toContain("unreadable reading");
    const [, answer] = (await prompt(`agents ${name}`, "why did it restart?")).split("running:");
    expect.soft(answer).toContain("unreadable reading");
  }
});

test("restart and heal take a role, and leave the other roles alone", async () => {
  const supervision = { intensity: { maxRestarts: 0 } };
  const { mesh, json } = await depots({ supervision });
  expect((await json("restart sensor --dry-run")).agents.touched).toBe(2);
  for (const name of SENSORS) await call(mesh, name, 1);
  expect(await json("restart sensor")).toMatchObject({ restarted: 2 });
  for (const name of SENSORS) expect(await call(mesh, name, 1)).toBe(1);
  for (const name of [...SENSORS, CHILD]) await crash(mesh, name);
  expect(await json("heal depot-rome/sensor")).toMatchObject({ replaced: 1, healthy: true });
  expect(await json("heal sensor")).toMatchObject({ replaced: 1, healthy: true });
  expect(await json("heal depot")).toMatchObject({ replaced: 1, healthy: true });
});

test("freeze and thaw take a role, with its later members", async () => {
  const { mesh, json } = await depots();
  expect(await json("freeze sensor")).toMatchObject({ scope: "sensor", agents: 2 });
  await mesh.add("depot-oslo/sensor", "SN9");
  const names = [...SENSORS, "sensor-SN9"];
  const answers = Promise.all(names.map((name) => call(mesh, name, 1)));
  for (const site of ["depot-oslo/site", "depot-rome/site"]) await call(mesh, site, "P9");
  for (const name of names)
    expect(await json(`inspect ${name}`)).toMatchObject({
      handled: 0,
      frozen: [{ scope: "sensor" }],
    });
  expect(await json("thaw sensor")).toMatchObject({ agents: 3, still: [] });
  expect(await answers).toEqual([1, 1, 1]);
});

test("route takes roles that overlap, and keeps them through a restart", async () => {
  const { mesh, dataDir, run } = await depots();
  const avoided = async (of) =>
    (await of.listAgents())
      .filter(({ isAvoided }) => isAvoided)
      .map(({ agentId }) => agentId)
      .sort();
  for (const role of ["sensor", "depot-oslo/sensor"]) await run(`route avoid ${role}`);
  expect((await run("why sensor-SN8")).text).toContain("as sensor (route list)");
  expect((await run("status depot-rome")).text).toContain("route allow sensor");
  await mesh.stop();
  const again = await openMesh({ agent, tree, dataDir, workers: 2 });
  expect(await avoided(again)).toEqual(SENSORS);
  await run("route allow sensor");
  expect(await avoided(again)).toEqual([MEMBER]);
});

test("the freeze and the route of a role within a cluster end with that cluster", async () => {
  const { mesh, run } = await depots();
  for (const line of ["freeze", "route avoid"]) await run(`${line} depot-oslo/sensor`);
  await mesh.remove("depot-oslo");
  expect([mesh.status().frozen, mesh.route.list()]).toEqual([undefined, []]);
  for (const key of ["oslo", "bern"]) {
    await mesh.add("depot", key);
    const { name } = await mesh.add(`depot-${key}/sensor`, key);
    expect(await call(mesh, name, 1)).toBe(1);
    expect(await mesh.listAgents({ within: name })).toMatchObject([{ isAvoided: false }]);
  }
});

test("the guard against harmful operators counts the agents of a role", async () => {
  const { mesh } = await depots();
  const freeze = COMMANDS.find(({ name }) => name === "freeze");
  expect(actOf(mesh, freeze, { scope: "sensor" }, { name: "ada" }).share).toBe(0.5);
});
