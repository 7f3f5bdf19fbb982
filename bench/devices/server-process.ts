// Serves a fleet of devices, which runs in another process, and measures this one with tinybench.
import assert from "node:assert/strict";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { Bench } from "tinybench";
import { HeaderAt } from "../../api/protocol/heartbeat.ts";
import { answer, question } from "../harness/processes.ts";
import { withFleet } from "./fleet.ts";
import type { FleetOptions } from "./fleet-process.ts";

/** What to run. */
export interface ServerQuestion extends Pick<FleetOptions, "connections" | "agentsEach" | "burst"> {
  readonly server: "mesh" | "ws";
  /** Length of one measurement, ms. Without `burst`, it is also the heartbeat period. */
  readonly windowMs: number;
}

/** Means over the windows, and the memory after the last. */
export interface ServerAnswer {
  /** Of one core, all threads together, %. */
  readonly cpu: number;
  /** MiB. */
  readonly rss: number;
  /** Heartbeats a second. */
  readonly perSecond: number;
}

interface Server {
  readonly url: string;
  heartbeats(): number;
  /** Throws unless this many agents are active. */
  check(agents: number): void;
  stop(): Promise<unknown>;
}

const JOIN_TOKEN = "benchmark";
const WINDOWS = 6;
const asked = question<ServerQuestion>();
const heartbeatMs = asked.burst === undefined ? asked.windowMs : 5000;

async function meshServer(): Promise<Server> {
  const { createMesh, serveMesh } = await import("../../index.ts");
  const remoteKinds = { lamp: { joinToken: JOIN_TOKEN } };
  const mesh = await createMesh({ remoteKinds, heartbeatMs, log: "warn" });
  const served = await serveMesh(mesh, { port: 0 });
  return {
    url: `${served.origin.replace("http", "ws")}/join`,
    heartbeats: () => mesh.devices.heartbeats,
    check: (agents) => assert.equal(mesh.status().agents.active, agents),
    stop: () => mesh.stop().then(() => served.close()),
  };
}

async function bareServer(): Promise<Server> {
  const { WebSocketServer } = await import("ws");
  const server = new WebSocketServer({ host: "127.0.0.1", port: 0 });
  let heartbeats = 0;
  const count = (frame: Buffer): void => {
    heartbeats += frame.readUInt32LE(HeaderAt.COUNT);
  };
  const ignore = (): void => {};
  server.on("connection", (socket) => socket.on("message", count).on("error", ignore));
  await once(server, "listening");
  return {
    url: `ws://127.0.0.1:${(server.address() as AddressInfo).port}`,
    heartbeats: () => heartbeats,
    check: (agents) => assert.equal(server.clients.size * asked.agentsEach, agents),
    stop: () => new Promise((resolve) => server.close(resolve)),
  };
}

/** The means of CPU time per second and of heartbeats per second, over the same windows. */
async function measure(server: Server): Promise<Pick<ServerAnswer, "cpu" | "perSecond">> {
  const rates: number[] = [];
  const bench = new Bench({
    warmupIterations: 2,
    warmupTime: 0,
    iterations: WINDOWS,
    time: 0,
    throws: true,
  });
  bench.add(
    "window",
    async () => {
      const [usage, heartbeats, startMs] = [process.cpuUsage(), server.heartbeats(), bench.now()];
      await sleep(asked.windowMs);
      const seconds = (bench.now() - startMs) / 1000;
      const { user, system } = process.cpuUsage(usage);
      rates.push((server.heartbeats() - heartbeats) / seconds);
      return { overriddenDuration: (user + system) / 1000 / seconds };
    },
    { async: true },
  );
  const [{ result }] = await bench.run();
  if (result.state !== "completed") throw new Error(`the measurement ended as ${result.state}`);
  const perSecond = rates.slice(-WINDOWS).reduce((sum, rate) => sum + rate) / WINDOWS;
  return { cpu: result.latency.mean / 10, perSecond };
}

const server = await (asked.server === "mesh" ? meshServer() : bareServer());
const agents = asked.connections * asked.agentsEach;
const options: FleetOptions = {
  ...asked,
  url: server.url,
  heartbeatMs,
  ...(asked.server === "mesh" && { joinToken: JOIN_TOKEN }),
};
try {
  await withFleet(options, async () => {
    // The first heartbeats are those of the joins.
    while (server.heartbeats() <= 2 * agents) await sleep(20);
    const figures = await measure(server);
    server.check(agents);
    answer({ ...figures, rss: process.memoryUsage.rss() / 2 ** 20 } satisfies ServerAnswer);
  });
} finally {
  await server.stop();
}
