// Several local processes run one mesh over a real NATS server. They are really killed and stopped.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { afterAll, assert, beforeAll, describe } from "vitest";
import type {
  BroadcastResult,
  CascadeResult,
  CircuitStatus,
  ConflictHistory,
  DeadLetter,
  FreezeResult,
  GrowResult,
  InboxItem,
  Incident,
  Kpis,
  LiveOperation,
  MeshStatus,
  RecordedConflict,
  RecordedOperation,
  ShrinkResult,
  Verification,
} from "../../index.ts";
import { Cable } from "../support/cable.ts";
import { until } from "../support/mesh.ts";
import { type Count, type Counted, count, NodeProcess, sectorsOf } from "../support/mesh-node.ts";
import { NatsServer } from "../support/nats-server.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("nats-server");

/** One agent on node a and one on b, once the sectors are distributed. */
let inA = "sector-1/cluster-1/agent-1";
let inB = "sector-4/cluster-2/agent-5";

const BUILD = new URL("../../dist/index.js", import.meta.url).href;

let server: NatsServer;
/** The connection from b to the server. */
let cable: Cable;
let a: NodeProcess;
let b: NodeProcess;
const all = new Set<NodeProcess>();
const folder = mkdtempSync(join(tmpdir(), "mesh-nodes-"));

function start(name: string, data = name): NodeProcess {
  const way = name === "b" ? `nats://127.0.0.1:${cable.port}` : server.url;
  const node = new NodeProcess(name, way, { dataDir: join(folder, data) });
  all.add(node);
  return node;
}

beforeAll(async () => {
  server = await NatsServer.start();
  cable = await Cable.to(server.port);
  [a, b] = [start("a"), start("b")];
  await Promise.all([a.ready, b.ready]);
  if ((await a.do("hostOf", inA)) === "b") [inA, inB] = [inB, inA];
}, 60_000);

afterAll(async () => {
  await Promise.all([...all].map((node) => node.kill()));
  await cable?.close();
  await server?.stop();
  rmSync(folder, { recursive: true, force: true });
});

/** An agent that `node` currently runs. On a slow machine, sectors may have moved. */
async function agentOf(name: string): Promise<string> {
  return until<string>(`a sector of ${name}`, async () => {
    for (let sector = 1; sector <= 4; sector++)
      if ((await a.do("hostOf", `sector-${sector}`)) === name)
        return `sector-${sector}/cluster-2/agent-3`;
    return "";
  });
}

describe("two nodes", () => {
  test("share the sectors, and each answers for the agents of both", async () => {
    assert.deepEqual(await sectorsOf(a), { a: 2, b: 2 });
    const pids = new Set<number>();
    for (const node of [a, b])
      for (const address of [inA, inB]) pids.add((await count(node, address)).pid);
    assert.equal(pids.size, 2);
    assert.deepEqual(
      [await a.do("hostOf", inA), await b.do("hostOf", inA), await a.do("hostOf", inB)],
      ["a", "a", "b"],
    );
  });

  test("forward all tells and asks between their agents", async () => {
    await Promise.all(Array.from({ length: 300 }, () => a.do("ask", inA, { tell: inB, add: 1 })));
    await until("all arrived", async () => (await count(b, inB)).total === 300);
    // The sender keeps them in custody until they are acknowledged as done.
    await until(
      "nothing is held",
      async () => (await a.do<MeshStatus>("status")).messages.inFlight === 0,
    );
    const asked = await b.do<Counted>("ask", inB, { ask: inA });
    assert.equal(asked.state === 1 && asked.value.pid, (await count(a, inA)).pid);
  });

  test("drop the durable send of a rolled-back turn, and count refusals", async () => {
    const { total } = await count(b, inB);
    const result = await b.do<BroadcastResult>("broadcast", { pay: inB, refuses: true });
    assert.isAtLeast(result.addressed, 30);
    assert.deepEqual([result.refused, result.transit], [result.addressed, result.addressed]);
    // The ask cannot overtake what inA has sent before it.
    const asked = await a.do<Counted>("ask", inA, { ask: inB });
    assert.equal(asked.state === 1 && asked.value.total, total);
  });

  test("broadcast and cascade as one mesh", async () => {
    const all = await b.do<BroadcastResult>("broadcast", { add: 0 });
    assert.equal(all.ready, all.addressed);
    // An agent whose latency spiked, as on a briefly slow machine, is routed around for a while.
    assert.isAtLeast(all.ready, 30);
    const operation = { payload: { add: 0 }, at: "in 1s" };
    // A wave reaches no agent if a busy machine takes over 200 ms to confirm it.
    const cascade = await until("a wave that passes its gate", async () => {
      const wave = await a.do<CascadeResult>("cascade", operation, { strategy: "wave" });
      return wave.status !== "FAILED_AT_SECTOR" && wave;
    });
    assert.deepEqual([cascade.ready, cascade.quorum.decision], [cascade.addressed, "PROCEED"]);
    assert.isAtLeast(cascade.ready, 30);
    const scatter = await b.do<CascadeResult>("scatter", operation);
    assert.deepEqual([scatter.ready, scatter.acting.count], [scatter.addressed, scatter.addressed]);
  });

  test("inspect and control each other's agents", async () => {
    const seen = await a.do<{ worker: string; state: { value: string } }>("inspect", inB);
    assert.match(seen.worker, /^b\/worker-\d$/);
    assert.match(seen.state.value, /total: 300/);
    assert.equal((await a.do<{ restarted: number }>("restart", inB)).restarted, 1);
    assert.equal((await count(a, inB)).total, 300);
    await a.do("restart", inB, { keepState: false });
    assert.equal((await count(a, inB)).total, 0);
    await until("b's agents in a's registry", async () => {
      const { agents, sectors } = await a.do<MeshStatus>("status");
      return agents.active === 40 && sectors.healthy === 4;
    });
    // An agent that was briefly slow, as on a busy machine, is routed around for half a minute.
    const best = (): Promise<string[]> => a.do("best", "count", 40);
    await until("b's may be chosen, too", async () => (await best()).length > 30);
  });

  test("appear as one mesh: each reports the other's events", async () => {
    await a.do("kill", inB);
    const subjects = async (node: NodeProcess): Promise<string[]> => {
      const incidents = await node.do<Incident[]>("incidents");
      return incidents.map(({ node: at, subject }) => `${at}: ${subject}`);
    };
    await until("a reports b's incident", async () => (await subjects(a)).includes(`b: ${inB}`));
    assert.include(await subjects(b), `b: ${inB}`);
    // The cascade was a's, the scatter-gather b's.
    const counted = async (node: NodeProcess): Promise<number> =>
      (await node.do<Kpis>("kpis")).coordinationSuccessRate.count;
    await until("both have counted both", async () => {
      const counts = await Promise.all([counted(a), counted(b)]);
      return counts[0] >= 2 && counts[0] === counts[1];
    });
    const [ofA, ofB] = await Promise.all([a.do<Kpis>("kpis"), b.do<Kpis>("kpis")]);
    const kinds = ({ operations }: Kpis): string[] => operations.map(({ kind }) => kind).sort();
    assert.deepEqual(kinds(ofA), kinds(ofB));
    await a.do("kill", "b/worker-1");
    await until("a new worker at b", async () => {
      const { nodes } = await a.do<MeshStatus>("status");
      return nodes?.nodes.find(({ name }) => name === "b")?.workers?.[0].restarts === 1;
    });
  });

  test("list their dead letters together, and replay each on the node that holds it", async () => {
    // A stopped agent's messages are dead letters of the node that has it.
    await a.do("ask", inB, { stop: true }).catch(() => {});
    await a.do("tell", inB, { add: 5 });
    const letter = await until<DeadLetter | undefined>("b's dead letter at a", async () =>
      (await a.do<DeadLetter[]>("letters")).find(({ target }) => target === inB),
    );
    assert.equal(letter?.node, "b");
    await a.do("restart", inB);
    assert.isTrue(await a.do("replay", letter?.id, "b"));
    await until("it has arrived", async () => (await count(a, inB)).total === 5);
    await until("it has left all lists", async () => {
      const lists = await Promise.all([a, b].map((node) => node.do<DeadLetter[]>("letters")));
      return lists.flat().length === 0;
    });
  });

  test("answer for each other's conflicts", async () => {
    await a.do("ask", inB, { doubt: true });
    const conflict = await until<RecordedConflict | undefined>("the conflict at a", async () => {
      return (await a.do<RecordedConflict[]>("conflicts"))[0];
    });
    assert.exists(conflict);
    assert.equal(conflict.elsewhere, "b");
    assert.equal(conflict.record.agent, inB);
    const { conflictId } = conflict.record;
    await a.do("resolve", conflictId, { outcome: "looked at it", by: "ops" });
    const told = await b.do<ConflictHistory>("conflict", conflictId);
    assert.deepInclude(told.resolutions.at(-1), { by: "ops", state: "resolved" });
    const { ok, chains } = await a.do<Verification>("verify");
    assert.isTrue(ok);
    assert.deepEqual(
      chains?.map(({ node }) => node),
      ["a", "b"],
    );
  });

  test("share one inbox: a request pending on one node can be decided on another", async () => {
    const { itemId } = await b.do<InboxItem>("openQuestion", { kind: "drill", text: "Go on?" });
    const decided = b.do<InboxItem>("decision", itemId);
    const waiting = await a.do<InboxItem[]>("questions");
    assert.include(
      waiting.map((item) => item.itemId),
      itemId,
    );
    await a.do("approve", itemId, { by: "anna" });
    assert.deepInclude(await decided, { state: "approved", decidedBy: "anna" });
    assert.deepInclude(await a.do<InboxItem>("decision", itemId), { decidedBy: "anna" });
  });

  test("are in one operating mode, whichever node sets it", async () => {
    const modes = (): Promise<(string | undefined)[]> =>
      Promise.all([a, b].map(async (node) => (await node.do<MeshStatus>("status")).mode));
    for (const [node, mode] of [
      [a, "DEGRADED_MODERATE"],
      [b, "FULL"],
    ] as const) {
      await node.do("setMode", mode);
      await until(`both in ${mode}`, async () => (await modes()).every((one) => one === mode));
    }
    await a.do("autoMode");
  });

  test("block traffic to targets that any node has tripped, frozen or routed around", async () => {
    const [sector] = inB.split("/");
    /**
     * Waits until both nodes reach agents of that sector, or neither does. On a slow machine, some agents of other
     * sectors are routed around.
     */
    const reached = async (isReached: boolean): Promise<void> => {
      await until(`${sector} is ${isReached ? "" : "not "}reached`, async () => {
        const counts = [a, b].map(async (node) => {
          const none = { addressed: 0 };
          // An agent that is not yet known to be frozen does not answer, so there is no need to wait for it.
          const told = node.do<BroadcastResult>("broadcast", { add: 0 }, { timeoutMs: 500 });
          return (await told.catch(() => none)).addressed;
        });
        return (await Promise.all(counts)).every((count) => count > 30 === isReached);
      });
    };
    await a.do("trip", sector);
    assert.include(
      (await a.do<CircuitStatus[]>("circuits")).map(({ target }) => target),
      sector,
    );
    await reached(false);
    // The earlier kills may have opened some breakers too.
    await until("all are closed", async () => {
      const circuits = await a.do<CircuitStatus[]>("circuits");
      for (const { target } of circuits) await a.do("resetCircuit", target);
      return circuits.length === 0;
    });
    await reached(true);
    // The orchestrator owns the mesh-wide breaker, whichever node gets the request.
    const { nodes } = await a.do<MeshStatus>("status");
    const other = nodes?.nodes.find(({ here }) => here)?.orchestrator === true ? b : a;
    await other.do("trip", "orchestrator");
    await reached(false);
    await other.do("resetCircuit", "orchestrator");
    await reached(true);
    await a.do("freeze", sector);
    await reached(false);
    await a.do("thaw");
    await reached(true);
    await a.do("command", "route", { action: "avoid", target: sector });
    await reached(false);
    await b.do("command", "undo", {});
    await reached(true);
  });

  test("grow and shrink as one, each with the agents of its sectors", async () => {
    const added = await a.do<GrowResult>("grow", 12, { stableBeats: 1 });
    assert.deepEqual([added.started, added.vacant], [12, 8]);
    const hosts = await Promise.all(added.clusters.map(({ cluster }) => a.do("hostOf", cluster)));
    assert.deepEqual([...new Set(hosts)].sort(), ["a", "b"]);
    const agents = async (node: NodeProcess): Promise<number> =>
      (await node.do<MeshStatus>("status")).agents.total;
    await until("both have 52", async () => (await agents(a)) === 52 && (await agents(b)) === 52);
    const removed = await b.do<ShrinkResult>("shrink", 12, {});
    assert.deepEqual([removed.removed, removed.vacant], [12, 20]);
    await until("both have 40", async () => (await agents(a)) === 40 && (await agents(b)) === 40);
    await until("both keep 40", async () => [a, b].every((one) => one.agentsOnDisk === 40));
  });

  test("freeze together, into one file from which a single process can resume", async () => {
    const folder = mkdtempSync(join(tmpdir(), "mesh-nodes-"));
    const file = join(folder, "all.mesh");
    const before = [await count(a, inA), await count(a, inB)].map(({ total }) => total);
    const patient = { timeoutMs: 30_000 };
    const told = Promise.all(
      Array.from({ length: 200 }, () => a.do("ask", inA, { tell: inB, add: 1 }, patient)),
    );
    await a.do("hostOf", inA);
    // Some messages are handled, some in flight between the nodes, and some not started.
    const frozen = await b.do<FreezeResult>("freeze", "all", { file });
    assert.deepEqual([frozen.agents, frozen.late.length, frozen.file], [40, 0, file]);
    for (const node of [a, b]) assert.equal((await node.do<MeshStatus>("status")).state, "frozen");
    await a.do("thaw");
    for (const node of [a, b]) assert.equal((await node.do<MeshStatus>("status")).state, "running");
    await told;
    await until("all arrived", async () => (await count(a, inB)).total === before[1] + 200);

    // Import from the build, as the nodes do.
    const { createMesh, readCut } = (await import(BUILD)) as typeof import("../../index.ts");
    const agent = new URL("../agents/node-agent.mjs", import.meta.url);
    const mesh = await createMesh({ agent, from: await readCut(file), workers: 1, log: "silent" });
    try {
      const total = async (address: string): Promise<unknown> => {
        const answer = await mesh.ask(address, { add: 0 });
        return answer.state === 1 && (answer.value as { total: number }).total;
      };
      // Each message arrives once, although every node held a part of them.
      await until("all arrived there, too", async () => (await total(inB)) === before[1] + 200);
      assert.equal(await total(inA), before[0]);
      assert.equal(mesh.status().lost, 0);
    } finally {
      await mesh.stop();
      rmSync(folder, { recursive: true });
    }
  });

  test("keep running without the server, and catch up when it returns empty", async () => {
    // Without the server, a node reaches only the sectors that it runs now.
    await until("the sectors are shared", async () =>
      isDeepStrictEqual(await sectorsOf(a), { a: 2, b: 2 }),
    );
    [inA, inB] = [await agentOf("a"), await agentOf("b")];
    await count(a, inA);
    const before = await count(b, inB);
    await server.kill(true);
    await until(
      "the outage is seen",
      async () => !(await a.do<MeshStatus>("status")).nodes?.connected,
    );
    assert.equal((await a.do<Counted>("ask", inA, { add: 1 })).state, 1);
    const receipts = await Promise.all(
      Array.from({ length: 50 }, () => a.do("tell", inB, { add: 1 })),
    );
    assert.deepEqual([...new Set(receipts)], ["accepted"]);
    await server.start();
    await until("all arrived", async () => (await count(b, inB)).total === before.total + 50);
    assert.deepEqual(await sectorsOf(a), { a: 2, b: 2 });
  });
});

describe("a node that is lost", () => {
  let lost = "";
  let expected = 0;
  let before: Record<string, number>;
  let begun: LiveOperation;

  test("is replaced within its lease, with its agents' states and unfinished work", async () => {
    lost = await agentOf("b");
    await until("the server has b's journal again", async () => {
      return (await b.do<MeshStatus>("status")).nodes?.copied;
    });
    before = await a.do("totals");
    // The work to take over: one of a's agents is late, and all others have finished when b dies.
    const payload = { add: 1, late: await agentOf("a"), lateMs: 4_500 };
    b.do("scatter", { payload, at: "now" }, { timeoutMs: 30_000 });
    await until("b's agents have done it", async () => {
      [begun] = await b.do<LiveOperation[]>("operations");
      return begun?.agents.ready > 0 && begun.agents.sent === 0;
    });
    const { total } = await count(b, lost, 7);
    // The state is journaled with the message, and the journal is on the server.
    await a.do("tell", lost, { add: 1 }, { durable: true });
    await until("it is handled", async () => (await count(b, lost)).total === total + 1);
    await b.do("flushed");
    b.signal("SIGSTOP");
    const receipts = await Promise.all(
      Array.from({ length: 50 }, () => a.do("tell", lost, { add: 1 })),
    );
    assert.deepEqual([...new Set(receipts)], ["accepted"]);
    await b.kill();
    // A single ask is answered: it waits for the takeover, and needs no retry.
    expected = (await count(a, lost)).total;
    assert.equal(expected, total + 1 + 50);
    assert.deepEqual(await sectorsOf(a), { a: 4 });
    const { lost: unaccounted, messages } = await a.do<MeshStatus>("status");
    assert.deepEqual([unaccounted, messages.deadLettered], [0, 0]);
  });

  test("has its operation completed anyway, once by each agent", async () => {
    const { selected } = begun.agents;
    const ended = await until("a tells how it ended", async () => {
      const operations = await a.do<RecordedOperation[]>("history");
      return operations.find((one) => one.operationId === begun.id && one.selected === selected);
    });
    assert.deepInclude(ended, { end: "reported", ready: selected });
    const addresses = Object.keys(before).filter((agent) => agent !== lost);
    const done = await Promise.all(
      addresses.map(async (agent) => (await count(a, agent)).total - before[agent]),
    );
    assert.isAtMost(Math.max(...done), 1);
    assert.isAtLeast(done.filter((times) => times === 1).length, selected - 1);
  });

  test("gets its share back when it returns, and states move with their agents", async () => {
    b = start("b");
    await b.ready;
    await until("half of the sectors are b's", async () => (await sectorsOf(a)).b === 2);
    await agentOf("b");
    assert.equal((await count(a, lost)).total, expected);
  });

  test("but was only paused detects that its sectors were taken over, and reports it", async () => {
    const address = await agentOf("b");
    const [sector] = address.split("/");
    b.signal("SIGSTOP");
    await until("a has all", async () => (await sectorsOf(a)).a === 4);
    const { pid } = await count(a, address, 7);
    b.signal("SIGCONT");
    await until("b has noticed", async () => {
      const incidents = await b.do<{ subject: string; error: string }[]>("incidents");
      return incidents.some(({ subject, error }) => subject === sector && /lease/.test(error));
    });
    await until("the sectors are shared again", async () => (await sectorsOf(b)).b === 2);
    // Whichever node is asked, the same agent answers.
    await until("both know where it is", async () => {
      const [fromA, fromB] = await Promise.all([count(a, address), count(b, address)]);
      return fromA.pid === fromB.pid && pid > 0;
    });
  });

  test("to a partition is reconciled: its acknowledged messages apply, and contradictions become conflicts", async () => {
    const address = await agentOf("b");
    const { total } = await count(a, address);
    // A shared baseline, so that the rest is what each node did alone.
    await a.do("tell", address, { add: 1 }, { durable: true });
    await until("it is handled", async () => (await count(b, address)).total === total + 1);
    await b.do("flushed");
    cable.cut();
    await until("a has all", async () => (await sectorsOf(a)).a === 4);
    await count(a, address, 10);
    // Messages that b had not yet acknowledged as done are redelivered, possibly later.
    await until("a goes on from there", async () => (await count(a, address)).total === total + 11);
    assert.equal(await b.do("tell", address, { add: 100 }, { durable: true }), "accepted");
    assert.equal((await count(b, address, 1_000)).total, total + 1_101);
    cable.reconnect();
    // A machine that stalled for longer than a lease produces additional conflicts.
    await until("the conflict is recorded", async () => {
      const conflicts = await Promise.all(
        [a, b].map((node) => node.do<RecordedConflict[]>("conflicts")),
      );
      return conflicts.flat().some(({ record: { agent, type, received } }) => {
        const made = (received as Partial<Count> | undefined)?.total;
        return agent === address && type === "CONTEXT_DIVERGENCE" && made === total + 1_101;
      });
    });
    await until("what was promised counts", async () => {
      return (await count(a, address)).total === total + 111;
    });
    await until("the sectors are shared again", async () => (await sectorsOf(b)).b === 2);
  });

  test("by a graceful leave first hands everything to the other node", async () => {
    const address = await agentOf("b");
    const { total } = await count(a, address);
    await count(a, address, 11);
    await b.do("stop");
    assert.equal(await b.exited, 0);
    assert.equal((await count(a, address)).total, total + 11, "its state went with it");
    await until("FULL", async () => (await a.do<MeshStatus>("status")).mode === "FULL");
    const { ready, addressed, out } = await a.do<CascadeResult & { out: unknown }>(
      "scatterNow",
      {},
    );
    assert.equal(JSON.stringify(out), "[]");
    assert.equal(ready, addressed);
    // An agent whose latency spiked, as on a briefly slow machine, is routed around for a while.
    assert.isAtLeast(ready, 30);
    assert.deepEqual(await sectorsOf(a), { a: 4 });
    assert.equal((await a.do<MeshStatus>("status")).lost, 0);
  });
});

describe("joining", () => {
  test("under the name of a live node is rejected", async () => {
    const twin = start("a", "twin");
    const failed = await twin.ready.then(
      () => "ready",
      (error: Error) => error.message,
    );
    assert.match(failed, /expected a name that no other node has, got a/);
    assert.equal((await sectorsOf(a)).a, 4);
  });
});

describe("the orchestrator", () => {
  test("is replaced when it dies, and its successor keeps the effects of earlier commands", async () => {
    const c = start("c");
    await c.ready;
    // It was the only node, so it holds the role.
    const leads = async (node: NodeProcess, name: string): Promise<boolean> => {
      const { nodes } = await node.do<MeshStatus>("status");
      return nodes?.nodes.some((one) => one.name === name && one.orchestrator) === true;
    };
    assert.isTrue(await leads(c, "a"));
    await a.do("setMode", "DEGRADED_LIGHT");
    await a.do("freeze", "all", {});
    await a.kill();
    await until("c leads", () => leads(c, "c"));
    const { mode, state, nodes } = await c.do<MeshStatus>("status");
    assert.deepEqual([mode, state], ["DEGRADED_LIGHT", "frozen"]);
    assert.equal(nodes?.lost.map(({ name }) => name).join(), "a");
    // No sector moves while the mesh is frozen.
    assert.isFalse(nodes?.lost[0].isTakenOver);
    await c.do("thaw");
    await until("a is taken over", async () => {
      return (await c.do<MeshStatus>("status")).nodes?.lost[0].isTakenOver === true;
    });
    await until("all agents are c's", async () => {
      const { agents, nodes: seen } = await c.do<MeshStatus>("status");
      return agents.active === 40 && seen?.unhosted === 0 && seen.nodes[0].sectors === 4;
    });
    assert.equal((await count(c, inA)).pid, (await count(c, inB)).pid);
  });
});
