// Nodes that send frames through a JetStream stream, on a real server.
import { Kvm } from "@nats-io/kv";
import { connect, type NatsConnection } from "@nats-io/transport-node";
import { afterAll, beforeAll, describe, expect } from "vitest";
import { openBus } from "../../features/network/nodes/open-bus.ts";
import { streamedSubject } from "../../features/network/nodes/transport/frame-stream.ts";
import { createMesh, type MeshStatus } from "../../index.ts";
import { SILENT } from "../../testing/simulator/simulation.ts";
import { Cable } from "../support/cable.ts";
import { until } from "../support/mesh.ts";
import { count, NodeProcess } from "../support/mesh-node.ts";
import { NatsServer } from "../support/nats-server.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("nats-server");

const STREAM = "mesh-frames";
const MESSAGES = 600;

let server: NatsServer;
let onlooker: NatsConnection;
const nodes: Record<string, NodeProcess> = {};
/** One agent on each node. */
const agents: Record<string, string> = {};

beforeAll(async () => {
  server = await NatsServer.start();
  onlooker = await connect({
    servers: server.url,
    reconnectTimeWait: 50,
    maxReconnectAttempts: -1,
  });
  const ways = { a: "jetstream", b: "jetstream", c: "core" };
  for (const [name, frames] of Object.entries(ways)) {
    const own = { join: server.url, name, expected: 3, leaseMs: 10_000, frames };
    const topology = { sectors: 3, clustersPerSector: 1, agentsPerCluster: 2 };
    nodes[name] = new NodeProcess(name, server.url, { nodes: own, workers: 1, topology });
  }
  await Promise.all(Object.values(nodes).map(({ ready }) => ready));
  for (let sector = 1; sector <= 3; sector++) {
    const address = `sector-${sector}/cluster-1/agent-1`;
    agents[await nodes.a.do<string>("hostOf", address)] = address;
  }
});

afterAll(async () => {
  await Promise.all(Object.values(nodes).map((node) => node.kill()));
  await onlooker?.close();
  await server?.stop();
});

function jetStream(): ReturnType<Kvm["js"]["jetstreamManager"]> {
  return new Kvm(onlooker).js.jetstreamManager();
}

/** The number of messages that the stream has delivered to a node, or 0 while it does not exist. */
async function handedTo(name: string): Promise<number> {
  const consumer = await jetStream()
    .then(({ consumers }) => consumers.info(STREAM, name))
    .catch(() => undefined);
  return consumer?.delivered.consumer_seq ?? 0;
}

/** Sends a burst of tells to another node's agent, and checks that each takes effect once. */
async function tell(from: string, to: string): Promise<void> {
  const { total } = await count(nodes[to], agents[to]);
  const one = (): Promise<unknown> => nodes[from].do("tell", agents[to], { add: 1 });
  await Promise.all(Array.from({ length: MESSAGES }, one));
  expect((await count(nodes[from], agents[to])).total).toBe(total + MESSAGES);
  await until("the sender has let go of them", async () => {
    return (await nodes[from].do<MeshStatus>("status")).nodes?.held === 0;
  });
}

describe("frames through JetStream", () => {
  test("carry messages and their acknowledgements", async () => {
    const before = await Promise.all(["a", "b"].map(handedTo));
    await tell("a", "b");
    expect(await handedTo("a")).toBeGreaterThan(before[0]);
    expect(await handedTo("b")).toBeGreaterThan(before[1]);
  });

  test("interoperate in both directions with a node that does not use JetStream", async () => {
    await tell("a", "c");
    await tell("c", "a");
    expect(await handedTo("c")).toBe(0);
  });

  test("are resent directly while the stream is gone, even more than a window of them", async () => {
    const { streams } = await jetStream();
    // Another stream that takes its subjects stops the nodes from recreating it.
    await until("another one is in its place", async () => {
      await streams.delete(STREAM).catch(() => {});
      return streams
        .add({ name: "squatter", subjects: ["mesh30k.mesh.link.x.x.stream"] })
        .catch(() => {});
    });
    await tell("a", "b");
    const frames = Array.from({ length: 70 }, (_, i) => async () => {
      await new Promise((resolve) => setTimeout(resolve, 10 * i));
      return count(nodes.a, agents.b);
    });
    await Promise.all(frames.map((ask) => ask()));
  });

  test.each([
    ["it can be made", async () => void (await (await jetStream()).streams.delete("squatter"))],
    ["the server is back", () => server.kill().then(() => server.start())],
  ])("go through a new stream when %s", async (_, repair) => {
    await repair();
    for (const name of ["a", "b"])
      await until(`the stream hands ${name} something`, async () => (await handedTo(name)) > 0);
    await tell("b", "a");
  });

  test("are queued on the server for a disconnected node", async () => {
    const cable = await Cable.to(server.port);
    const open = (name: string, join: string) =>
      openBus({ join, name, frames: "jetstream" }, "other", SILENT);
    const near = await open("near", server.url);
    const far = await open("far", `nats://127.0.0.1:${cable.port}`);
    try {
      const heard: string[] = [];
      far.subscribe(streamedSubject("*", "far"), (bytes) => heard.push(String(Buffer.from(bytes))));
      cable.cut();
      await until("the server has nobody to hand it to", async () => {
        const { consumers } = await jetStream();
        return !far.connected && (await consumers.info("other-frames", "far")).push_bound !== true;
      });
      near.publish(streamedSubject("near", "far"), Buffer.from("meanwhile"));
      await near.append("after", Buffer.from("."), undefined);
      cable.reconnect();
      await until("it has come", () => heard.length > 0);
      expect(heard).toEqual(["meanwhile"]);
    } finally {
      await Promise.all([near.close(), far.close(), cable.close()]);
    }
  });

  test("are one of two transports, and any other is rejected", async () => {
    const agent = new URL("../agents/node-agent.mjs", import.meta.url);
    const options = { join: server.url, secret: "s".repeat(32), frames: "kafka" as "core" };
    const topology = { sectors: 1, clustersPerSector: 1, agentsPerCluster: 1 };
    await expect(
      createMesh({ agent, topology, workers: 1, log: "silent", nodes: options }),
    ).rejects.toThrow(/nodes\.frames.*core or jetstream.*kafka|nodes\.frames.*kafka.*core or/);
  });
});
