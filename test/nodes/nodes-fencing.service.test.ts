// Two nodes on a real server: one loses its lease while it handles durable messages, or the server fails.
import { cpSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { Kvm } from "@nats-io/kv";
import { connect } from "@nats-io/transport-node";
import { expect, onTestFinished } from "vitest";
import { openBus } from "../../features/network/nodes/open-bus.ts";
import { Cable } from "../support/cable.ts";
import { count, NodeProcess, sectorsOf } from "../support/mesh-node.ts";
import { NatsServer } from "../support/nats-server.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("nats-server");
const PATIENT = { timeout: 60_000, interval: 100 };
const AGENTS = ["sector-1/cluster-1/agent-1", "sector-2/cluster-1/agent-1"];

function directory() {
  const path = mkdtempSync(join(tmpdir(), "mesh-fencing-"));
  onTestFinished(() => rmSync(path, { recursive: true, force: true, maxRetries: 5 }));
  return path;
}

async function startServer(options = []) {
  const server = await NatsServer.start(options);
  onTestFinished(() => server.stop());
  return server;
}

function startNode(name, url, nodes = {}) {
  const node = new NodeProcess(name, url, {
    agent: fileURLToPath(new URL("../agents/relay-agent.mjs", import.meta.url)),
    topology: { sectors: 2, clustersPerSector: 1, agentsPerCluster: 2 },
    workers: 1,
    dataDir: directory(),
    nodes: { join: url, name, expected: 2, ...nodes },
  });
  onTestFinished(() => node.kill());
  return node;
}

const tell = (node, to, routes = []) => node.do("tell", to, { routes }, { durable: true });
const totals = (node, agents) =>
  Promise.all(agents.map((agent) => count(node, agent).then(({ total }) => total, String)));

async function isAtRest(node) {
  const { nodes, messages } = await node.do("status");
  const isShared = nodes.nodes.length === 2 && nodes.nodes.every(({ sectors }) => sectors === 1);
  return isShared && nodes.copied && nodes.held === 0 && messages.inFlight === 0;
}

test.each([
  ["paused", "core"],
  ["paused", "jetstream"],
  ["partitioned", "core"],
  ["partitioned", "jetstream"],
])(
  "chains of durable sends take effect once when a node is %s past its lease (frames: %s)",
  async (fault, frames) => {
    const server = await startServer();
    const cable = await Cable.to(server.port);
    onTestFinished(() => cable.close());
    const one = startNode("one", server.url, { frames });
    const two = startNode("two", `nats://127.0.0.1:${cable.port}`, { frames });
    await Promise.all([one.ready, two.ready]);
    await expect.poll(() => isAtRest(one), PATIENT).toBe(true);
    const isFirstHere = (await one.do("hostOf", AGENTS[0])) === "one";
    const [payee, payer] = isFirstHere ? AGENTS : AGENTS.toReversed();
    const neighbour = payer.replace(/1$/, "2");
    // The payer pays twice directly, and once through its neighbour on the same node. One payment is answered.
    const routes = [
      [payee, []],
      [payee, [[neighbour, []]]],
      [neighbour, [[payee, []]]],
    ];
    const receipts = [];
    const load = setInterval(
      () => receipts.push(tell(one, payer, routes), tell(two, payer, routes)),
      40,
    );
    onTestFinished(() => clearInterval(load));
    await expect.poll(() => receipts.length, PATIENT).toBeGreaterThan(20);

    if (fault === "paused") two.signal("SIGSTOP");
    else cable.cut();
    await expect.poll(() => sectorsOf(one), PATIENT).toMatchObject({ one: 2 });
    if (fault === "paused") two.signal("SIGCONT");
    else cable.reconnect();
    await expect.poll(() => sectorsOf(one), PATIENT).toEqual({ one: 1, two: 1 });
    clearInterval(load);

    const accepted = (await Promise.all(receipts)).filter((status) => status === "accepted").length;
    const expected = [accepted, 3 * accepted, 2 * accepted];
    await expect.poll(() => totals(one, [payer, payee, neighbour]), PATIENT).toEqual(expected);
    for (const node of [two, one]) await expect.poll(() => isAtRest(node), PATIENT).toBe(true);
    expect(await totals(one, [payer, payee, neighbour])).toEqual(expected);
  },
  180_000,
);

test("after the server lost its last writes, a takeover finds the newest states and commands", async () => {
  const server = await startServer();
  const [one, two] = ["one", "two"].map((name) => startNode(name, server.url));
  await Promise.all([one.ready, two.ready]);
  const [store, synced] = [join(server.folder, "jetstream"), directory()];
  const restart = async (change) => {
    await server.kill();
    change();
    await server.start();
    // Commands are written only once the node has reconnected to the server.
    await expect.poll(() => one.do("autoMode").then(() => true, String), PATIENT).toBe(true);
  };
  await restart(() => cpSync(store, synced, { recursive: true }));
  for (const agent of AGENTS) expect(await tell(one, agent)).toBe("accepted");
  await expect.poll(() => totals(one, AGENTS), PATIENT).toEqual([1, 1]);
  for (const node of [one, two]) await expect.poll(() => isAtRest(node), PATIENT).toBe(true);

  await restart(() => {
    rmSync(store, { recursive: true });
    cpSync(synced, store, { recursive: true });
  });
  for (const node of [one, two]) await expect.poll(() => isAtRest(node), PATIENT).toBe(true);
  await one.do("setMode", "DEGRADED_LIGHT");
  await expect
    .poll(async () => JSON.stringify((await two.do("status")).mode), PATIENT)
    .toContain("DEGRADED_LIGHT");
  await two.kill();
  await expect.poll(() => totals(one, AGENTS), PATIENT).toEqual([1, 1]);
}, 180_000);

test("an account with too few streams is refused at the start", async () => {
  const config = join(directory(), "nats.conf");
  const account = "jetstream { max_streams: 2 }, users: [{ user: ann, password: word }]";
  writeFileSync(config, `accounts { MESH { ${account} } }`);
  const { url } = await startServer(["-c", config]);
  const log = { debug() {}, info() {}, warn() {}, error() {} };
  await expect(openBus({ join: url, user: "ann", password: "word" }, "mesh", log)).rejects.toThrow(
    /room for 3 streams .*KV_mesh-states.*max_streams/,
  );
}, 60_000);

test("a sector keeps running on its node until the server stores its states", async () => {
  const server = await startServer();
  const one = startNode("one", server.url, { expected: 1 });
  await one.ready;
  for (const agent of AGENTS) await tell(one, agent);
  const connection = await connect({ servers: server.url });
  onTestFinished(() => connection.close());
  const { streams } = await new Kvm(connection).js.jetstreamManager();
  await streams.update("KV_mesh-states", { max_msg_size: 1 });

  const two = startNode("two", server.url, { expected: 1 });
  await expect
    .poll(async () => JSON.stringify(await one.do("incidents")), PATIENT)
    .toContain("does not store its states");
  expect(await sectorsOf(one)).toEqual({ one: 2, two: 0 });
  expect(await totals(one, AGENTS)).toEqual([1, 1]);

  await streams.update("KV_mesh-states", { max_msg_size: -1 });
  await expect.poll(() => sectorsOf(one), PATIENT).toEqual({ one: 1, two: 1 });
  await two.ready;
  await expect.poll(() => totals(two, AGENTS), PATIENT).toEqual([1, 1]);
}, 180_000);
