// A tree with names on real threads, and at the prompt.
import { readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { COMMANDS } from "../../console/cli/commands.ts";
import { complete } from "../../console/command/completion.ts";
import { localLine } from "../../console/command/line.ts";
import { Repl } from "../../console/repl.ts";
import { agentModule, call, createMesh, until } from "../support/mesh.ts";
import { temporaryDirectory } from "../support/named.ts";
import { Person } from "../support/person.ts";
import { Program } from "../support/program.ts";

const tree = {
  line: { clusters: 3, strategy: "rest-for-one", agents: { meter: 2 } },
  office: { agents: { reader: 1 } },
  pool: { clusters: 2, agents: { crunch: 1 } },
};
const start = (options = {}) =>
  createMesh({ agent: agentModule("tree"), tree, workers: 2, log: "silent", ...options });

test.each(["off", "all"])(
  "with trust %s, a pool uses all workers, and answers and events cross them",
  async (trust) => {
    await using mesh = await start({ trust, agentOptions: { unit: "kWh" } });
    const events = [];
    mesh.on("emit", (event) => events.push(event));
    expect(new Set(await call(mesh, "office/reader", { tasks: 20 })).size).toBe(2);
    for (const forward of ["line-1/meter-2", "line-3/meter-1"])
      expect(await call(mesh, "office/reader", { forward })).toMatchObject({
        name: forward,
        unit: "kWh",
      });
    await until("the events", () => events.length === 2);
    expect(events).toContainEqual({ agent: "line-3/meter-1", name: "sum", value: 1 });
  },
);

test("a role may be an adapter", async () => {
  const server = createServer((_, response) =>
    response.setHeader("content-type", "application/json").end('{"state":1,"value":"up"}'),
  );
  await new Promise((resolve) => server.listen(0, "127.0.0.1", resolve));
  onTestFinished(() => void server.close().closeAllConnections());
  const edge = { count: 2, agent: { http: { url: `http://127.0.0.1:${server.address().port}` } } };
  await using mesh = await start({ tree: { ...tree, cloud: { agents: { edge } } } });
  expect(JSON.stringify(await call(mesh, "office/reader", { forward: "cloud/edge-2" }))).toContain(
    "up",
  );
});

test("a reload switches every role, and one that lacks a role changes nothing", async () => {
  const file = join(temporaryDirectory(), "roles.mjs");
  const source = readFileSync(agentModule("tree"), "utf8").replace(
    "../../dist/index.js",
    new URL("../../dist/index.js", import.meta.url).href,
  );
  writeFileSync(file, source);
  await using mesh = await start({ agent: file });
  await call(mesh, "line-2/meter-1", { add: 5 });
  writeFileSync(file, source.replace("VERSION = 1", "VERSION = 2"));
  await mesh.reload();
  expect(await call(mesh, "line-2/meter-1", {})).toMatchObject({ sum: 5, version: 2 });
  expect(await call(mesh, "office/reader", { tasks: 2 })).toHaveLength(2);

  writeFileSync(file, source.replace("export const crunch", "const crunch"));
  expect(await mesh.reload()).toMatchObject([
    { outcome: "refused", why: expect.stringContaining("tree.pool.agents.crunch") },
  ]);
  expect(await call(mesh, "line-2/meter-1", {})).toMatchObject({ sum: 5, version: 2 });
});

test("the prompt completes names", async () => {
  await using mesh = await start();
  const size = { ...mesh.topology, workers: 2 };
  expect(complete("inspect off", COMMANDS, size)[0]).toEqual(["office"]);
  expect(complete("inspect line-2/m", COMMANDS, size)[0]).toEqual([
    "line-2/meter-1",
    "line-2/meter-2",
  ]);
});

test("the prompt reads names in sentences, and does not guess at a mistyped one", async () => {
  await using mesh = await start();
  const typed = async (line) => {
    const person = new Person({ cwd: temporaryDirectory() });
    person.stdin.end(`${line}\n`);
    await new Repl(person.face, localLine(mesh, person.face.commands)).run();
    return person.out + person.talk;
  };
  expect(await typed("How is line-2 doing?")).toContain("status line-2");
  expect(await typed("Show me the details of office/reader")).toContain("inspect office/reader");
  expect(await typed("Please restart line-3/meter-1.")).toMatch(
    /restart line-3\/meter-1.*Shall I/s,
  );
  expect(await typed("restart pool")).toContain("pool: 2 agents restarted");
  expect(await typed("inspect crunch")).toContain("the role crunch: pool-1/crunch, pool-2/crunch");
  await call(mesh, "office/reader", { sensor: "s1" });
  expect(await typed("ask office/reader/s1 {}")).toContain('"name": "s1"');
  expect(await typed("inspect office/reader/s1")).toMatch(/address +spawned-\d+\/s1/);
  expect(mesh.ref(mesh.ref("line-1/meter-1"))).toBe(mesh.ref("line-1/meter-1"));
  expect(await typed("status line")).toContain("6/6 agents active");
  expect(await typed("inspect line")).toMatch(/^error: .*line-1/);
  expect(await typed("freeze line")).toContain("6 agents paused");
  await mesh.thaw("line");
  expect(mesh.status().threats).toBeUndefined();
  expect(await typed("ask line-2/metre-1 1")).toContain('no actor "line-2/metre-1"');
});

test("mesh.yaml takes a tree, and commands take and show its names", async () => {
  const cwd = temporaryDirectory();
  const agent = agentModule("tree").pathname;
  writeFileSync(
    join(cwd, "mesh.yaml"),
    JSON.stringify({ agent, tree, workers: 2, agentOptions: { unit: "kWh" } }),
  );
  const lines = [
    `ask line-2/meter-1 '{"add": 7}'`,
    `ask office/reader '{"sensor": "boiler"}'`,
    "ask line-3/meter-1 null",
    `broadcast '{}' --select meter`,
    "tree",
    "tree office --depth 2",
    "inspect sector-3/cluster-1/agent-1",
    "agents --restarts",
    "restart line-2 --keep-state --yes",
    "logs line-3",
  ];
  const { out } = await new Program(
    cwd,
    ["start", "--config", "mesh.yaml", "--no-http"],
    `${lines.join("\n")}\n`,
  ).ended;
  expect(out).toContain('"name": "line-2/meter-1"');
  expect(out).toMatch(/spawned-\d+\/boiler/);
  expect(out).toMatch(/├─ line +6\/6 active/);
  expect(out).toContain('"unit": "kWh"');
  expect(out).toContain("6 received");
  expect(out).toMatch(/address +line-3\/meter-1/);
  expect(out).toMatch(/^line-3\/meter-2 +1 /m);
  expect(out).toContain("line-2: 2 agents restarted");
  expect(out).toMatch(/WARN .*line-3\/meter-1: restart/);
});

test("mesh.yaml takes treeChanges", async () => {
  const cwd = temporaryDirectory();
  const agent = agentModule("tree").pathname;
  const run = (group, more) => {
    const lines = [`agent: ${agent}`, `tree: { ${group}: { agents: { meter: 1 } } }`, ...more];
    writeFileSync(join(cwd, "mesh.yaml"), lines.join("\r\n"));
    const input = `ask ${group}/meter '{"add": 7}'\n`;
    return new Program(cwd, ["start", "--config", "mesh.yaml", "--no-http"], input).ended;
  };
  await run("line", []);
  expect(JSON.stringify(await run("row", ["tree-changes: { removed: line }"]))).toMatch(
    /treeChanges.removed.*mesh.yaml:3/,
  );
  const { out } = await run("row", ["treeChanges:", "  renamed:", "    line: row"]);
  expect(out).toContain('"sum": 14');
});

test("a stop waits for the tasks of later, also for those that are delegated while it drains", async () => {
  const mesh = await start();
  const events = [];
  mesh.on("emit", (event) => events.push(event));
  for (let i = 0; i < 6; i++) await mesh.tell("office/reader", { report: i });
  await mesh.stop({ deadlineMs: 60_000 });
  expect(events).toHaveLength(6);
});

test("what stopped has emitted and cleared is not emitted at the next stop, however large the states are", async () => {
  const dataDir = temporaryDirectory();
  const topology = { sectors: 1, clustersPerSector: 4, agentsPerCluster: 100 };
  const counts = [];
  for (const isFirst of [true, false]) {
    const mesh = await createMesh({
      agent: agentModule("flushing"),
      topology,
      dataDir,
      log: "silent",
    });
    let count = 0;
    mesh.on("emit", () => count++);
    if (isFirst) await mesh.broadcast("item");
    await mesh.stop();
    counts.push(count);
  }
  expect(counts).toEqual([400, 0]);
});
