// Several processes resume from a frozen file, and are inspected and controlled as one mesh.
import { copyFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { afterAll, assert, beforeAll, describe } from "vitest";
import type {
  DelegationResult,
  FreezeResult,
  Inspection,
  MeshOptions,
  MeshStatus,
  OpenTask,
  OperationTrace,
  ReassignResult,
  RecordedOperation,
  ReloadResult,
  Trace,
} from "../../index.ts";
import { until } from "../support/mesh.ts";
import { type Counted, count, NodeProcess, sectorsOf } from "../support/mesh-node.ts";
import { NatsServer } from "../support/nats-server.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("nats-server");

const BUILD = new URL("../../dist/index.js", import.meta.url).href;
const FIRST = "sector-1/cluster-1/agent-1";
const LAST = "sector-4/cluster-2/agent-5";

const folder = mkdtempSync(join(tmpdir(), "mesh-as-one-"));
/** The agent module of both nodes. One test modifies it. */
const module = join(folder, "agent.mjs");
let server: NatsServer;
let a: NodeProcess;
let b: NodeProcess;
const all = new Set<NodeProcess>();

function start(name: string, from: string): NodeProcess {
  const node = new NodeProcess(name, server.url, {
    from,
    dataDir: join(folder, name),
    agent: pathToFileURL(module).href,
  });
  all.add(node);
  return node;
}

/**
 * Writes a frozen mesh with agent states, in-flight messages and a timer. With `nodes` it also leaves its records on
 * the server, under the mesh name used by the nodes that resume from the file.
 */
async function freeze(file: string, nodes?: MeshOptions["nodes"]): Promise<void> {
  const { createMesh } = (await import(BUILD)) as typeof import("../../index.ts");
  const mesh = await createMesh({
    agent: pathToFileURL(module),
    topology: {
      sectors: 4,
      clustersPerSector: 2,
      agentsPerCluster: 5,
      spawnCapacity: 64,
      growth: 20,
      classes: { CLASS_A_EDGE: 1 },
    },
    workers: 1,
    log: "silent",
    ...(nodes !== undefined && { nodes, dataDir: join(folder, "before") }),
  });
  await mesh.ask(LAST, { add: 1_000 });
  await mesh.ask(FIRST, { inMs: 3_000, later: 10_000 });
  // Later messages wait behind it, and end up in the file.
  mesh.tell(LAST, { late: LAST, lateMs: 300, add: 0 });
  for (let i = 0; i < 500; i++) for (const agent of [FIRST, LAST]) mesh.tell(agent, { add: 1 });
  const { preserved } = await mesh.freeze("all", { file });
  assert.isAbove(preserved?.messages ?? 0, 500);
  await mesh.stop();
}

beforeAll(async () => {
  copyFileSync(new URL("../agents/node-agent.mjs", import.meta.url), module);
  const file = join(folder, "frozen.mesh");
  server = await NatsServer.start();
  const secret = "what the nodes of the tests all share";
  await freeze(file, { join: server.url, name: "b", leaseMs: 1_200, secret });
  [a, b] = [start("a", file), start("b", file)];
  await Promise.all([a.ready, b.ready]);
}, 60_000);

afterAll(async () => {
  await Promise.all([...all].map((node) => node.kill()));
  await server?.stop();
  rmSync(folder, { recursive: true, force: true });
});

describe("nodes that start from one file", () => {
  test("share its sectors, and restore each state, message and timer once", async () => {
    assert.deepEqual(await sectorsOf(a), { a: 2, b: 2 });
    await until("all messages are handled", async () => (await count(a, LAST)).total === 1_500);
    await until("the timer has come", async () => (await count(b, FIRST)).total === 10_500);
    for (const node of [a, b]) {
      const { lost, messages } = await node.do<MeshStatus>("status");
      assert.deepEqual([lost, messages.deadLettered], [0, 0]);
    }
  });

  test("do not replace another mesh", async () => {
    const file = join(folder, "other.mesh");
    await freeze(file);
    const other = start("c", file);
    const refused = await other.ready.then(
      () => "ready",
      (error: Error) => error.message,
    );
    assert.match(refused, /a mesh with this name is already running on a, b;/);
    assert.equal((await count(a, LAST)).total, 1_500);
  });
});

describe("any of the nodes", () => {
  /** One agent on each node. */
  let atA: string;
  let atB: string;
  beforeAll(async () => {
    const isFirstAtA = (await a.do("hostOf", FIRST)) === "a";
    [atA, atB] = isFirstAtA ? [FIRST, LAST] : [LAST, FIRST];
  });

  test("reports all operations, and the full path of each", async () => {
    await b.do("scatter", { payload: { add: 0 }, at: "now", correlationId: "whole" });
    const [last] = await a.do<RecordedOperation[]>("history");
    assert.deepInclude(last, { elsewhere: "b", end: "reported" });
    const ways = await Promise.all(
      [last.operationId, "last"].map((id) => a.do<OperationTrace>("way", id, { limit: 100 })),
    );
    for (const { total, selected, operationId, isPart } of ways)
      assert.deepEqual(
        [operationId, total, selected, isPart],
        [last.operationId, last.selected, last.selected, undefined],
      );
    assert.isAbove(last.selected, 20);
  });

  test("freezes all nodes while another takes a snapshot, and they stay frozen", async () => {
    const stood = a.do<number>("liveCut");
    const stands = async (): Promise<boolean> =>
      (await b.do<MeshStatus>("status")).frozen !== undefined;
    await until("the cut is on its way", stands);
    const { late } = await b.do<FreezeResult>("freeze", "all", { file: false });
    assert.deepEqual(late, []);
    await stood;
    for (const node of [a, b]) assert.equal((await node.do<MeshStatus>("status")).state, "frozen");
    // This node did not freeze them, but still gets their snapshot.
    assert.equal(await a.do("liveCut"), 0);
    await a.do("thaw");
    for (const node of [a, b]) assert.equal((await node.do<MeshStatus>("status")).state, "running");
    assert.ok((await a.do<number>("liveCut")) > 0);
  });

  test("traces a message across nodes, and reports what it caused", async () => {
    const other = atA.replace(/agent-\d/, "agent-3");
    await a.do("ask", atA, { path: [atB, other] });
    await until("it has arrived", async () => {
      const { hops } = await b.do<Trace>("trace", other).catch(() => ({ hops: [] }));
      return hops.length === 3;
    });
    const [{ hops, reachedOrigin }, told] = await Promise.all(
      [a, b].map((node) => node.do<Trace>("trace", other)),
    );
    const ways = [
      ["outside", atA],
      [atA, atB],
      [atB, other],
    ];
    assert.deepEqual(
      hops.map(({ from, to }) => [from, to]),
      ways,
    );
    assert.isTrue(reachedOrigin);
    assert.deepEqual(
      told.hops.map(({ messageId }) => messageId),
      hops.map(({ messageId }) => messageId),
    );
    for (const node of [a, b]) {
      const { effects } = await node.do<Trace>("trace", hops[1].messageId);
      assert.deepEqual(
        effects.map(({ to }) => to),
        [other],
      );
    }
  });

  test("lists tasks delegated on another node, and reassigns them", async () => {
    const cluster = atB.replace(/\/agent-\d/, "");
    // The first agent to get it does not finish it.
    const task = { onceIn: join(folder, "task"), lateMs: 60_000 };
    const given = a.do<DelegationResult>("delegate", task, { to: cluster });
    const [{ agent }] = await until("b lists it", async () => {
      const tasks = await b.do<OpenTask[]>("tasks");
      return tasks.length > 0 ? tasks : undefined;
    }).then((tasks) => tasks ?? []);
    const { tasks, released } = await b.do<ReassignResult>("reassign", [agent]);
    const { agent: finisher } = await given;
    assert.notEqual(finisher, agent);
    assert.deepEqual(released, [agent]);
    assert.deepInclude(tasks[0], { from: agent, to: finisher, state: 1 });
  });

  test("receives another node's events", async () => {
    await a.do("kill", atB);
    await until("a hears of it", async () => (await a.do<string[]>("heard")).includes(`b: ${atB}`));
  });

  test("reaches children spawned by another node's agents", async () => {
    const spawned = await a.do<Counted & { value: { address: string } }>("ask", atB, {
      spawn: true,
    });
    const child = `b/${spawned.value.address}`;
    assert.equal(await a.do("tell", child, { add: 2 }), "accepted");
    assert.deepEqual(
      [await count(a, child, 3), (await a.do<Inspection>("inspect", child)).worker.slice(0, 9)],
      [{ ...spawned.value, total: 5 }, "b/worker-"],
    );
  });

  test("reloads a module on all nodes, and rolls all back when it fails on one", async () => {
    const source = readFileSync(module, "utf8");
    const versions = async (): Promise<unknown[]> =>
      Promise.all([atA, atB].map(async (agent) => ({ ...(await count(a, agent)) }).version));
    writeFileSync(module, source.replace("value: { total,", "value: { version: 2, total,"));
    const options = { windowMs: 300 };
    const [good] = await a.do<ReloadResult[]>("reload", "agent.mjs", options);
    assert.deepInclude(good, { outcome: "reloaded", agents: 40 });
    assert.deepEqual(await versions(), [2, 2]);
    const { pid } = await count(a, atB);
    const bad = `if (process.pid === ${pid}) throw new Error("not here");\n`;
    writeFileSync(module, bad + source);
    const [taken] = await a.do<ReloadResult[]>("reload", "agent.mjs", options);
    assert.equal(taken.outcome, "reverted");
    assert.match(taken.why ?? "", /node b: .*not here/s);
    assert.deepEqual(await versions(), [2, 2]);
  });
});
