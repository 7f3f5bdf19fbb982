// The console on a tree with members, on real threads.
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Client, StreamableHTTPClientTransport } from "@modelcontextprotocol/client";
import { expect, onTestFinished, test } from "vitest";
import { COMMANDS } from "../../console/cli/commands.ts";
import { complete } from "../../console/command/completion.ts";
import { ControlClient } from "../../console/control/control-client.ts";
import { MemberFollower } from "../../console/process/member-follower.ts";
import { meshMetrics, serveMesh } from "../../dist/index.js";
import { commandLine, newDirectory, openMesh } from "../support/embedded.ts";
import { agentModule, createMesh, until } from "../support/mesh.ts";
import { Person } from "../support/person.ts";
import { fileOf } from "../support/snippets.ts";

const agent = agentModule("site-sensors");
const SITES = { site: { max: 4, agents: { hub: 1, sensor: { max: 250 } } } };

async function fleet(tree: object = SITES, more: object = {}) {
  const dataDir = newDirectory();
  const mesh = await openMesh({ agent, tree, dataDir, ...more });
  const run = async (line, options?) => {
    const { code, stdout, stderr } = await commandLine(dataDir, line, options);
    return { code, text: stderr + stdout };
  };
  const page = async (line) => (await run(line)).text;
  const json = async (line) => JSON.parse(await page(`${line} --json`));
  const names = () => mesh.select("all").map((ref) => mesh.address(ref));
  return { mesh, dataDir, run, page, json, names };
}

async function withOslo(more: object = {}) {
  const opened = await fleet(SITES, more);
  await opened.mesh.add("site", "oslo");
  for (const key of ["SN7", "door"]) await opened.mesh.add("site-oslo/sensor", key);
  return opened;
}

test("add passes JSON, and the audit log has the key but no secret", async () => {
  const { mesh, dataDir, page, json } = await fleet();
  expect(await page("add site oslo")).toBe("Added site-oslo (site: 1 of 4)\n");
  const args = { limit: 8, key: "opens-the-door", password: "hunter2" };
  expect(await json(`add site-oslo/sensor SN7 '${JSON.stringify(args)}'`)).toEqual({
    name: "site-oslo/sensor-SN7",
    added: true,
    dryRun: false,
    places: { part: "sensor", members: 1, free: 249, max: 250 },
  });
  expect(await page("add site-oslo/sensor SN7 1")).toContain("is a member already");
  expect((await mesh.ask("sensor-SN7", {})).value).toEqual(args);
  const audit = readdirSync(join(dataDir, "audit"))
    .map((file) => readFileSync(join(dataDir, "audit", file), "utf8"))
    .join("");
  expect(audit).toContain('"key":"SN7","args":{"limit":8,"key":"•••","password":"•••"}');
  expect(audit).not.toMatch(/hunter2|opens-the-door/);
});

test("add refuses bad JSON, and its dry run fails where it would", async () => {
  const { run, page, names } = await fleet({ site: { max: 2, agents: { sensor: { max: 1 } } } });
  expect(await page("add site oslo --dry-run")).toContain("Would add site-oslo");
  for (const line of ["site oslo", "site rome", "site-oslo/sensor SN7"]) await run(`add ${line}`);
  expect(await run("add site-rome/sensor SN8 '{limit: 8}'")).toMatchObject({
    code: 2,
    text: expect.stringContaining(`args: {limit: 8} is not JSON; write '{"limit":8}'`),
  });
  const wrong = ["site bern", "site-oslo/sensor SN8", "site-rome/sensor SN7", "site-x/sensor 1"];
  for (const line of [...wrong, "sensor SN8", "site-rome/sensor a.b"]) {
    const refused = await run(`add ${line}`);
    expect(refused.text, line).toMatch(/^error: /);
    expect(await run(`add ${line} --dry-run`), line).toEqual(refused);
  }
  expect(names()).toEqual(["site-oslo/sensor-SN7"]);
});

test("remove says what it would delete, and needs a yes", async () => {
  const { run, page, names } = await withOslo();
  const plan = "Would remove site-oslo with its 3 agents, and delete their states";
  expect(await page("remove site-oslo --dry-run")).toContain(plan);
  expect((await run("remove site-oslo")).code).toBe(2);
  expect((await run("remove site-oslo", { isTTY: true, input: "n\n" })).text).toContain(plan);
  expect((await run("attach", { input: "remove site-oslo\nno\n" })).text).toContain(plan);
  expect(await page("remove site-oslo/hub --dry-run")).toContain("what the tree declares");
  expect(names()).toHaveLength(3);
  expect((await run("remove sensor-SN7", { isTTY: true, input: "y\n" })).code).toBe(0);
  expect(names()).toEqual(["site-oslo/hub", "site-oslo/sensor-door"]);
  expect((await run("remove sensor-SN7 --yes")).code).toBe(1);
  expect(await page("remove site-oslo --yes")).toContain("Removed site-oslo with its 2 agents");
  expect(names()).toEqual([]);
  expect(await page("undo")).toContain("remove cannot be undone");
});

test("add needs the role operate, and remove admin, over the socket, HTTP and MCP", async () => {
  const { mesh, run, names } = await withOslo();
  const as = async (role, input) => (await run(`attach --role ${role}`, { input })).text;
  expect(await as("observe", "add site rome\n")).toContain("needs the role operate");
  expect(await as("operate", "remove site-oslo --yes\n")).toContain("needs the role admin");
  const server = await serveMesh(mesh);
  onTestFinished(() => server.close());
  const { origin, searchParams } = new URL(server.url);
  const headers = { authorization: `Bearer ${searchParams.get("token")}` };
  // More than the alarm rules allow for other changes.
  for (let i = 0; i < 70; i++) {
    const response = await fetch(`${origin}/v1/commands/add`, {
      method: "POST",
      headers: { ...headers, "content-type": "application/json" },
      body: JSON.stringify({ part: "site-oslo/sensor", key: `K${i}`, args: "text" }),
    });
    expect(await response.json()).toMatchObject({ added: true });
  }
  expect((await mesh.ask("sensor-K0", {})).value).toBe("text");
  const client = new Client({ name: "test", version: "1" });
  const url = new URL("/mcp", origin);
  await client.connect(new StreamableHTTPClientTransport(url, { requestInit: { headers } }));
  onTestFinished(() => client.close());
  const name = "sensor-SN7";
  const offer = await client.callTool({ name: "remove", arguments: { name } });
  expect(names()).toContain("site-oslo/sensor-SN7");
  const { confirm } = offer.structuredContent;
  await client.callTool({ name: "remove", arguments: { name, confirm } });
  expect(names()).not.toContain("site-oslo/sensor-SN7");
});

test("an empty tree is healthy, and has no agents", async () => {
  const { mesh, run, page, json } = await fleet();
  const reads = ["status", "status site", "status sensor", "status sector-1", "health", "why"];
  for (const line of [...reads, "heal", "dead-letters", "logs sensor", "top", "incident sensor"])
    expect(await run(line), line).toMatchObject({ code: 0 });
  expect(await json("agents")).toEqual([]);
  expect(await page("tree --depth 3")).toMatch(/└─ site {2}0\/0 active.*; site: 0 of 4\n$/);
  expect((await json("tree sector-1")).below).toEqual([]);
  for (const place of ["sector-1/cluster-1", "sector-1/cluster-1/agent-2"])
    expect(await page(`inspect ${place}`)).toContain("this place is vacant");
  expect(await meshMetrics(mesh)).toContain('mesh_role_agents{group="site",role="sensor"} 0');
});

test("tree has members and free places at once, without waiting for a heartbeat", async () => {
  const tree = { ...SITES, depot: { agents: { worker: { max: 5 } } } };
  const { mesh, page, json } = await fleet(tree, { heartbeatMs: 600_000 });
  for (const site of ["oslo", "rome", "bern"]) await mesh.add("site", site);
  for (const key of ["SN7", "SN8"]) await mesh.add("site-oslo/sensor", key);
  await mesh.remove("site-rome");
  await mesh.remove("sensor-SN8");
  const text = (await page("tree --depth 2")).replaceAll(/, impedance \d+/g, "");
  expect(text.split("\n").slice(1, -1)).toEqual([
    "├─ site  3/3 active; site: 2 of 4, sensor: 1 of 500",
    "│  ├─ site-oslo  2/2 active; sensor: 1 of 250",
    "│  └─ site-bern  1/1 active; sensor: 0 of 250",
    "└─ depot  0/0 active; worker: 0 of 5",
  ]);
  const oslo = await json("tree site-oslo");
  expect(oslo.places).toEqual([{ part: "sensor", members: 1, free: 249, max: 250 }]);
  expect(oslo.below.map(({ address }) => address)).toEqual([
    "site-oslo/hub",
    "site-oslo/sensor-SN7",
  ]);
  expect((await json("tree sensor")).places).toMatchObject([{ members: 1, max: 500 }]);
  await mesh.add("depot/worker", "7F");
  expect(await page("why worker-7F")).toContain("depot/worker-7F");
});

test("commands take a short name, and logs that of a removed member", async () => {
  const { mesh, run, page } = await withOslo({ log: "warn", logFile: join(newDirectory(), "log") });
  await mesh.ask("sensor-door", {});
  await mesh.ask("sensor-SN7", {});
  const hasLogged = () => mesh.logs().filter(({ message }) => message === "a reading").length === 2;
  await until("the lines", hasLogged);
  const reads = ["status", "tree", "agents --within", "inspect", "why", "logs", "trace"];
  const changes = ["restart", "heal", "freeze", "thaw", "route avoid", "route allow", "incident"];
  for (const command of [...reads, ...changes])
    expect(await run(`${command} sensor-door`), command).toMatchObject({
      code: 0,
      text: expect.stringContaining("site-oslo/sensor-door"),
    });
  await mesh.remove("site-oslo");
  expect((await page("logs sensor-SN7")).match(/sensor-\w+/g)).toEqual(["sensor-SN7"]);
  for (const name of ["site-oslo", "site", "sensor"])
    expect((await page(`logs ${name} --grep reading`)).match(/sensor-\w+/g), name).toHaveLength(2);
});

test("an attached console gets only the changes, and completes the members that exist now", async () => {
  const { mesh, dataDir } = await withOslo();
  const client = await ControlClient.connect(dataDir, {});
  onTestFinished(() => client.close());
  const offered = async (line) => {
    await client.updateMembers();
    return complete(line, COMMANDS, client.size)[0];
  };
  expect(await offered("inspect sensor-")).toEqual(["sensor-SN7", "sensor-door"]);
  expect(await client.updateMembers()).toBe(false);
  await mesh.remove("site-oslo");
  await mesh.add("site", "rome");
  await mesh.add("site-rome/sensor", "R1");
  expect(await offered("add s")).toEqual(["site", "site-rome/sensor"]);
  expect(await offered("remove site-")).toEqual(["site-rome"]);
  expect(await offered("why site-rome/")).toEqual(["site-rome/hub", "site-rome/sensor-R1"]);
  await Promise.all(
    Array.from({ length: 200 }, (_, i) => mesh.add("site-rome/sensor", `R${100 + i}`)),
  );
  expect(await offered("why sensor-")).toEqual(["sensor-R1", "sensor-R2"]);

  const follower = new MemberFollower(mesh.topology.tree);
  expect(follower.next()).toHaveLength(202);
  await mesh.remove("sensor-R1");
  expect(follower.next()).toEqual([[expect.any(Number), expect.any(Number), ""]]);
  expect(follower.next()).toEqual([]);
});

test("plain words know a member that was added after the console has attached", async () => {
  const { run, page } = await withOslo();
  const input = [
    "what is wrong with sensor-door?",
    "add site new-york",
    "add site-new-york/sensor Gate",
    "what is wrong with sensor gate?",
    "how is site-new-york doing?",
    "bounce site-new-york/hub",
    "no",
  ].join("\n");
  const { text } = await run("attach", { input });
  expect(text.match(/(?<=running: | {2})(?:why|status|restart) \S+/g)).toEqual([
    "why site-oslo/sensor-door",
    "why site-new-york/sensor-Gate",
    "status site-new-york",
    "restart site-new-york/hub",
  ]);
  expect(await page("say bounce sensor-gate")).toContain("restart site-new-york/sensor-Gate");
});

test("start reads max from mesh.yaml, and its prompt completes a new member", async () => {
  const cwd = newDirectory();
  writeFileSync(join(cwd, "mesh.yaml"), fileOf("docs/console.md", "mesh.yaml").text);
  writeFileSync(join(cwd, "package.json"), '{ "type": "module" }');
  writeFileSync(join(cwd, "agents.js"), `export * from "${agent}";`);
  const person = new Person({ cwd, terminal: true, createMesh });
  const running = person.run("start", "--config", "mesh.yaml", "--workers", "1");
  await person.hears(/mesh> /);
  expect(person.talk).toMatch(/mesh ready: 0 agents.*\nmembers \(site: 0 of 120\)/);
  person.type("add site oslo", "add site-oslo/sensor SN7");
  await person.hears(/\(sensor: 1 of 250\).*mesh> /s);
  person.stdin.write("why sensor-");
  await person.hears(/why sensor-/);
  person.stdin.write("\t");
  await person.hears(/why sensor-SN7 /);
  person.type("", ".exit");
  expect(await running).toBe(0);
  expect(person.out).toContain("Idle: no message in progress");
});

test("status, a dry run and cascade --resume find the operations of members", async () => {
  const { mesh, page, json } = await withOslo();
  await mesh.add("site", "cairo");
  await mesh.add("site-cairo/sensor", "SN9");
  await page("route avoid sensor-door");
  await page("cascade sync {} --select site-oslo");
  expect((await json("status site-oslo")).lastCascadeMs).toBeGreaterThanOrEqual(0);
  expect((await json("status site-cairo")).lastCascadeMs).toBeNull();
  await page("route allow sensor-door");
  expect(await page("cascade --resume --dry-run")).toContain(
    "1 of 5 agents (site-oslo/sensor-door)",
  );

  mesh.cascade({ payload: {}, at: "in 1h" }, { select: "site-cairo" }).catch(() => {});
  const operationsAt = async (site) => (await json(`restart ${site} --dry-run`)).operations.count;
  await expect.poll(() => operationsAt("site-cairo")).toBe(1);
  expect(await operationsAt("site-oslo")).toBe(0);
});
