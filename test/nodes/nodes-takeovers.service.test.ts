// Another node takes over agents that are busy.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, assert, beforeEach } from "vitest";
import type {
  Answer,
  BroadcastResult,
  CircuitStatus,
  FreezeResult,
  Frozen,
  Inspection,
  MeshStatus,
  Threat,
} from "../../index.ts";
import { pause, until } from "../support/mesh.ts";
import { type Counted, count, NodeProcess, sectorsOf } from "../support/mesh-node.ts";
import { NatsServer } from "../support/nats-server.ts";
import { say, startOtherSide } from "../support/other-side.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("nats-server");

const SECTORS = ["sector-1", "sector-2", "sector-3", "sector-4"];

let server: NatsServer;
let folder: string;
let all: NodeProcess[];

beforeEach(async () => {
  folder = mkdtempSync(join(tmpdir(), "mesh-nodes-takeovers-"));
  all = [];
  server = await NatsServer.start();
});
afterEach(async () => {
  await Promise.all(all.map((node) => node.kill()));
  await server.stop();
  rmSync(folder, { recursive: true, force: true });
});

function start(name: string, more: object = {}): NodeProcess {
  const node = new NodeProcess(name, server.url, { dataDir: join(folder, name), ...more });
  all.push(node);
  return node;
}

/** The first sector that `node` sees on the named node. */
function sectorOf(node: NodeProcess, name: string): Promise<string> {
  return until(`a sector of ${name}`, async () => {
    for (const each of SECTORS) if ((await node.do("hostOf", each)) === name) return each;
    return "";
  });
}

test("a node that leaves or joins loses no work in progress, however long it takes", async () => {
  const [a, b] = [start("a"), start("b")];
  await Promise.all([a.ready, b.ready]);
  const agents = SECTORS.map((sector) => `${sector}/cluster-1/agent-1`);
  /**
   * Longer than a node waits for its agents before handing them over, and eventually longer than another node takes to
   * join.
   */
  let lateMs = 5_000;
  const late = (agent: string): object => ({ late: agent, lateMs, add: 1 });
  /** Runs an operation. Each selected agent acts once, and the result reports all as READY. */
  const operate = async (select: string): Promise<Pick<Counted, "state">> => {
    const operation = { payload: late("all"), at: "now", verb: "decide" };
    const options = { select, timeoutMs: 50_000 };
    const { ready } = await a.do<BroadcastResult>("scatter", operation, options);
    return { state: ready === 5 ? 1 : 0 };
  };
  const begin = async (): Promise<Promise<Pick<Counted, "state">>[]> => {
    for (const agent of agents) await a.do("tell", agent, late(agent), { durable: true });
    const others = SECTORS.map((sector) => `${sector}/cluster-1/agent-2`);
    return [
      ...others.map((other) => a.do<Counted>("ask", other, late(other), { timeoutMs: 50_000 })),
      ...SECTORS.map((sector) => operate(`${sector}/cluster-2`)),
    ];
  };
  const leaving = await begin();
  await b.do("stop");
  assert.equal(await b.exited, 0);
  for (const { state } of await Promise.all(leaving)) assert.equal(state, 1);
  lateMs = 8_000;
  const arriving = await begin();
  await start("b").ready;
  await until("half of the sectors are b's", async () => (await sectorsOf(a)).b === 2);
  for (const { state } of await Promise.all(arriving)) assert.equal(state, 1);
  agents.push(...SECTORS.map((sector) => `${sector}/cluster-2/agent-1`));
  for (const agent of agents)
    await until(`${agent} has done both`, async () => (await count(a, agent)).total === 2);
});

test("a freeze during a handover has every sector", async () => {
  const a = start("a", { nodes: { join: server.url, name: "a", leaseMs: 5_000 } });
  await a.ready;
  const agents = SECTORS.map((sector) => `${sector}/cluster-1/agent-1`);
  await Promise.all(agents.map((agent) => count(a, agent, 5)));
  const b = start("b", { nodes: { join: server.url, name: "b", leaseMs: 5_000 } });
  await until("b is known", async () => "b" in (await sectorsOf(a)));
  await until("half of the sectors are b's", async () => {
    const { preserved } = await a.do<FreezeResult>("freeze", "all", { file: false });
    assert.equal(preserved?.snapshots, 4);
    await a.do("thaw");
    return (await sectorsOf(a)).b === 2;
  });
  await b.ready;
  for (const agent of agents) assert.equal((await count(b, agent)).total, 5);
});

test("a node that dies during a snapshot does not leave the others paused", async () => {
  // The busy agent blocks for as long as the default watchdog allows.
  const [a, b] = [start("a"), start("b", { watchdogMs: 60_000 })];
  await Promise.all([a.ready, b.ready]);
  const hosts = await Promise.all(SECTORS.map((sector) => b.do("hostOf", sector)));
  const busy = `${SECTORS[hosts.indexOf("b")]}/cluster-1/agent-1`;
  await b.do("tell", busy, { blockMs: 2_000 });
  await until("it is at it", async () => (await b.do<Inspection>("inspect", busy)).current);
  // The node waits for that agent, and is gone by the time the agent pauses.
  a.do("liveCut");
  await until("the mesh is to stand", async () => (await a.do<MeshStatus>("status")).frozen);
  await a.kill();
  await until("b has all sectors", async () => (await sectorsOf(b)).b === 4);
  for (const sector of SECTORS) await count(b, `${sector}/cluster-1/agent-2`);
});

test("messages acknowledged by a node without sectors are completed when it is lost with its disk", async () => {
  const one = { topology: { sectors: 1, clustersPerSector: 1, agentsPerCluster: 1 }, workers: 1 };
  const agent = "sector-1/cluster-1/agent-1";
  const a = start("a", { ...one, nodes: { join: server.url, name: "a", leaseMs: 60_000 } });
  await a.ready;
  const b = start("b", one);
  await b.ready;
  // None of this arrives: the link to a paused node is full after 64 frames.
  a.signal("SIGSTOP");
  for (let i = 0; i < 100; i++)
    assert.equal(await b.do("tell", agent, { add: 1 }, { durable: true }), "accepted");
  await b.kill();
  rmSync(join(folder, "b"), { recursive: true });
  a.signal("SIGCONT");
  await until("all is done", async () => (await count(a, agent)).total === 100);
});

test("what a node handed over is not lost when it restarts and gets it back", async () => {
  let a = start("a");
  const b = start("b");
  await Promise.all([a.ready, b.ready]);
  const sector = await sectorOf(a, "b");
  const agent = `${sector}/cluster-1/agent-1`;
  const late = { onceIn: join(folder, "begun"), lateMs: 60_000, add: 1 };
  for (const message of [late, { add: 10 }]) await a.do("tell", agent, message, { durable: true });
  await a.do("stop");
  await a.exited;
  a = start("a");
  await a.ready;
  await b.do("stop");
  await b.exited;
  await until("it has done both", async () => (await count(a, agent)).total === 11);
});

test("what a node handed over is not lost when it dies while the other node holds it for a third", async () => {
  const topology = { sectors: 6, clustersPerSector: 1, agentsPerCluster: 1 };
  const small = { topology, workers: 1 };
  const [a, b] = [start("a", small), start("b", small)];
  await Promise.all([a.ready, b.ready]);
  const agents = Array.from({ length: 6 }, (_, i) => `sector-${i + 1}/cluster-1/agent-1`);
  const hosts = await Promise.all(agents.map((agent) => a.do("hostOf", agent)));
  // The sector that b gives up when a third node joins.
  const agent = agents[hosts.lastIndexOf("b")];
  const heldAt = async (node: NodeProcess): Promise<number | undefined> =>
    (await node.do<MeshStatus>("status")).nodes?.held;
  const late = { onceIn: join(folder, "begun"), lateMs: 60_000, add: 1 };
  await a.do("tell", agent, late, { durable: true });
  await until("b answers for it", async () => (await heldAt(a)) === 0);
  await a.do("flushed");
  const c = start("c", { ...small, nodes: { join: server.url, name: "c", leaseMs: 60_000 } });
  await until("the third is there", async () => "c" in (await sectorsOf(b)));
  c.signal("SIGSTOP");
  await until("b holds it for the sector's next owner", async () => (await heldAt(b)) === 1);
  await a.kill();
  await until("b has gone on from a", async () => {
    return (await sectorsOf(b)).b === 3 && !("a" in (await sectorsOf(b)));
  });
  await pause(500);
  c.signal("SIGCONT");
  await until("it is done", async () => (await count(b, agent)).total === 1);
});

test.each(["stop", "kill"] as const)(
  "an open turn's durable sends are sent once when its node is ended by %s",
  async (end) => {
    const [a, b] = [start("a"), start("b")];
    await Promise.all([a.ready, b.ready]);
    const worker = `${await sectorOf(a, "b")}/cluster-1/agent-1`;
    const bank = `${await sectorOf(a, "a")}/cluster-1/agent-2`;
    // Send a different message shape first, so that the two nodes' shape tables differ from here on.
    await b.do("tell", worker, { of: 1, another: 2, shape: 3 }, { durable: true });
    const work = { pay: bank, onceIn: join(folder, "begun"), lateMs: 60_000, add: 1 };
    await a.do("tell", worker, work, { durable: true });
    await until("it has paid", async () => (await count(a, bank)).total === 1);
    await (end === "stop" ? b.do("stop") : b.kill());
    await until("its work is done", async () => (await count(a, worker)).total === 1);
    assert.equal((await count(a, bank)).total, 1);
  },
);

test("an operation continues when the node that started it is stopped", async () => {
  const [a, b] = [start("a"), start("b")];
  await Promise.all([a.ready, b.ready]);
  const operation = { payload: { add: 1 }, at: "in 8s", verb: "act" };
  // Not a wave, which fails at once if a busy machine takes over 200 ms to confirm it.
  const ended = a.do("cascade", operation, { strategy: "parallel" }).catch(String);
  await until("b has its part", async () => (await b.do<unknown[]>("operations")).length > 0);
  // So short a deadline may end the handover.
  await a
    .do("stop", { deadlineMs: 200 })
    .catch((error) => assert.match(error.message, /MESH_HANDOVER/));
  assert.match(String(await ended), /MESH_STOPPED/);
  const agents = SECTORS.map((sector) => `${sector}/cluster-1/agent-1`);
  await until("all have done it", async () => {
    const counted = await Promise.all(agents.map((agent) => count(b, agent)));
    return counted.every(({ total }) => total === 1);
  });
});

test.each(["before", "after"])(
  "a stopping node loses no states when the server goes down just then and returns %s the node has exited",
  async (back) => {
    const [a, b] = [start("a"), start("b")];
    await Promise.all([a.ready, b.ready]);
    const hosts = await Promise.all(SECTORS.map((sector) => a.do("hostOf", sector)));
    const agents = SECTORS.filter((_, i) => hosts[i] === "b").map(
      (sector) => `${sector}/cluster-1/agent-1`,
    );
    const promised = agents.map((agent) => a.do("tell", agent, { add: 5 }, { durable: true }));
    await Promise.all(promised);
    // One sector is released immediately. The other has work to finish, during which the server goes down.
    await a.do("tell", agents[0], { late: agents[0], lateMs: 1_000, add: 1 });
    const isAtIt = async (): Promise<boolean> =>
      (await b.do<Inspection>("inspect", agents[0])).current?.suspended === true;
    await until("it is at it", isAtIt);
    const stopped = b.do("stop", { deadlineMs: back === "before" ? 30_000 : 2_500 }).catch(String);
    await pause(60);
    await server.kill();
    await (back === "before" ? pause(1_500) : stopped);
    await server.start();
    assert.equal(String(await stopped).includes("MESH_HANDOVER"), back === "after");
    const totals = async (): Promise<string> =>
      String((await Promise.all(agents.map((agent) => count(a, agent)))).map(({ total }) => total));
    await until("a has both", async () => (await totals()) === "6,5");
  },
);

test("a node that is stopped while the mesh is frozen hands over its states, even without a data directory", async () => {
  const [a, b] = ["a", "b"].map((name) => start(name, { dataDir: undefined }));
  await Promise.all([a.ready, b.ready]);
  const agents = SECTORS.map((sector) => `${sector}/cluster-1/agent-1`);
  await Promise.all(agents.map((agent) => count(a, agent, 5)));
  await a.do("freeze", "all");
  await b.do("stop");
  await b.exited;
  const c = start("c", { dataDir: undefined });
  await c.ready;
  assert.equal((await c.do<MeshStatus>("status")).state, "frozen", "who comes stands at once");
  await c.do("stop");
  await a.do("thaw");
  await until("a has all", async () => (await sectorsOf(a)).a === 4);
  const counted = await Promise.all(agents.map((agent) => count(a, agent)));
  assert.deepEqual(
    counted.map(({ total }) => total),
    [5, 5, 5, 5],
  );
});

test("a message has the same idempotency key when another node takes it over", async () => {
  let isSilent = true;
  await using service = await startOtherSide(({ json }, response) => {
    if (!isSilent) say(response, 200, json.id);
  });
  const agent = { http: { url: service.url, timeoutMs: 30_000 } };
  const [a, b] = [start("a", { agent }), start("b", { agent })];
  await Promise.all([a.ready, b.ready]);
  const sector = await sectorOf(a, "b");
  const at = (agent: number): string => `${sector}/cluster-1/agent-${agent}`;
  await a.do("tell", at(1), "of the other node, durable", { durable: true });
  await b.do("tell", at(2), "of its own node, durable", { durable: true });
  const asked = a.do<Answer>("ask", at(3), "asked", { timeoutMs: 40_000 });
  await until("the service has heard all", async () => service.heard.length === 3);
  const before = service.heard.map(({ json }) => json.id);
  isSilent = false;
  await b.kill();
  await until("it is asked again", async () => service.heard.length === 6);
  const again = service.heard.slice(3).map(({ json }) => json.id);
  assert.deepEqual(again.sort(), before.sort());
  assert.equal(new Set(before).size, 3);
  assert.equal((await asked).state, 1);
});

test("a sector isolated for a threat stays isolated on its next node, until a person lifts it", async () => {
  const agent = new URL("../agents/lying-agent.mjs", import.meta.url).href;
  const [a, b] = [start("a", { agent }), start("b", { agent })];
  await Promise.all([a.ready, b.ready]);
  const sector = await sectorOf(b, "a");
  const cluster = `${sector}/cluster-1`;
  const liars = [`${cluster}/agent-1`, `${cluster}/agent-2`, `${cluster}/agent-3`];
  const loner = `${sector}/cluster-2/agent-4`;
  const isolated = [loner, ...liars];
  const isIsolated = async (node: NodeProcess): Promise<boolean> => {
    const circuits = await node.do<readonly CircuitStatus[]>("circuits");
    const found = await node.do<readonly string[]>("quarantined");
    const isOpen = circuits.some(({ target, state }) => target === cluster && state === "OPEN");
    return isOpen && isolated.every((agent) => found.includes(agent));
  };
  // One at a time, because a majority must be honest.
  for (const liar of isolated) {
    await a.do("ask", liar, { lie: true });
    await until(`${liar} is found out`, async () => {
      const question = { payload: { question: 1 } };
      await a.do("scatter", question, { select: sector, oneTruth: true }).catch(() => {});
      return (await a.do<readonly string[]>("quarantined")).includes(liar);
    });
  }
  await until("isolated", () => isIsolated(a));
  await a.do("stop");
  await until("b has the sector", async () => (await b.do("hostOf", sector)) === "b");
  await until("isolated after a hand-over", () => isIsolated(b));
  const c = start("c", { agent });
  await c.ready;
  await b.kill();
  await until("c has the sector", async () => (await c.do("hostOf", sector)) === "c");
  await until("isolated after a death", () => isIsolated(c));
  await assertRejects(c.do("resetCircuit", cluster), /held open for a threat/);
  // If the sector moved before the kill, the dead node's last gossip has the threats too, until it is declared dead.
  await until("b is gone", async () => (await sectorsOf(c)).c === 4);
  const threats = await c.do<readonly Threat[]>("threats");
  const open = threats.filter(({ state }) => state === "open");
  assert.sameMembers(
    open.map(({ subject }) => subject),
    [cluster, ...isolated],
  );
  const { id = "" } = open.find(({ subject }) => subject === cluster) ?? {};
  await c.do("liftThreat", id, { by: "grace" });
  assert.isFalse(await isIsolated(c));
}, 90_000);

test("a separately frozen sector stays frozen on its next node, until it is thawed", async () => {
  const [a, b] = [start("a"), start("b")];
  await Promise.all([a.ready, b.ready]);
  const sector = await sectorOf(b, "a");
  const agent = `${sector}/cluster-1/agent-1`;
  await count(b, agent, 10);
  await b.do("freeze", sector);
  await b.do("tell", agent, { add: 1 }, { durable: true });
  const isFrozen = async (node: NodeProcess): Promise<boolean> => {
    const { frozen = [] } = await node.do<MeshStatus>("status");
    const { state } = await node.do<Answer>("ask", agent, { add: 0 }, { timeoutMs: 500 });
    return frozen.length === 1 && frozen[0].scope === sector && state === 0;
  };
  await a.do("stop");
  await until("b has the sector", async () => (await b.do("hostOf", sector)) === "b");
  await until("frozen after a hand-over", () => isFrozen(b));
  const c = start("c");
  await c.ready;
  const hosts = await Promise.all(SECTORS.map((each) => c.do("hostOf", each)));
  const other = SECTORS.find((each, i) => each !== sector && hosts[i] === "b") as string;
  await b.kill();
  await until("nobody has the others", async () => (await c.do("hostOf", other)) !== "b");
  assert.equal((await c.do<Frozen>("freeze", other)).agents, 10);
  const asked = await c.do<Answer>("ask", `${other}/cluster-1/agent-1`, {}, { timeoutMs: 500 });
  assert.equal(asked.state, 0);
  await c.do("thaw", other);
  await until("c has the sector", async () => (await c.do("hostOf", sector)) === "c");
  await until("frozen after a death", () => isFrozen(c));
  await c.do("thaw", sector);
  assert.equal((await count(c, agent)).total, 11);
  assert.isUndefined((await c.do<MeshStatus>("status")).frozen);
}, 90_000);

test("data loaded from a file outlives the nodes that loaded it: states, durable messages, isolation", async () => {
  const agent = "sector-4/cluster-2/agent-5";
  const file = join(folder, "frozen.mesh");
  const before = [start("a"), start("b")];
  await Promise.all(before.map(({ ready }) => ready));
  const [a] = before;
  await count(a, agent, 1_000);
  // Later messages wait behind it, both here and in the mesh that resumes from the file.
  await a.do("tell", agent, { late: agent, lateMs: 3_000, add: 100 }, { durable: true });
  for (let i = 0; i < 20; i++) await a.do("tell", agent, { add: 1 }, { durable: true });
  await a.do("freeze", "all", { file });
  await Promise.all(before.map((node) => node.do("stop")));
  const threat = { id: "threat-1", kind: "cluster_compromise", subject: "sector-4/cluster-1" };
  const open = { ...threat, detectedMs: 1, evidence: ["liars"], responses: [], state: "open" };
  const more = { from: file, threats: [open] };
  const after = new Map(["c", "d"].map((name) => [name, start(name, more)]));
  await Promise.all([...after.values()].map(({ ready }) => ready));
  const host = await after.get("c")?.do<string>("hostOf", agent);
  await after.get(host ?? "")?.kill();
  const other = after.get(host === "c" ? "d" : "c") as NodeProcess;
  await until("all are handled", async () => {
    const { total } = await count(other, agent).catch(() => ({ total: 0 }));
    return total === 1_120;
  });
  assert.equal((await other.do<MeshStatus>("status")).lost, 0);
  await assertRejects(other.do("resetCircuit", threat.subject), /held open for a threat/);
  const threats = await other.do<readonly Threat[]>("threats");
  assert.deepEqual(
    threats.map(({ subject }) => subject),
    [threat.subject],
  );
  // The isolation also outlasts a stop of all nodes.
  await other.do("stop");
  const again = start(host === "c" ? "d" : "c");
  await again.ready;
  await until("it is isolated again", async () => (await again.do<Threat[]>("threats")).length > 0);
  await assertRejects(again.do("resetCircuit", threat.subject), /held open for a threat/);
}, 90_000);

async function assertRejects(promise: Promise<unknown>, why: RegExp): Promise<void> {
  const said = await promise.then(
    () => "nothing",
    (error: Error) => error.message,
  );
  assert.match(said, why);
}
