// Serves a fleet of devices, which runs in another process, and answers with the heartbeats that arrive in a second.
import assert from "node:assert/strict";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { HeaderAt } from "../../base/api/protocol/heartbeat.ts";
import { answer, question } from "../harness/processes.ts";
import { withFleet } from "./fleet.ts";
import type { FleetOptions } from "./fleet-process.ts";

/** What to run. */
export interface ServerQuestion extends Pick<FleetOptions, "connections" | "agentsEach"> {
  readonly burst: number;
  readonly server: "mesh" | "ws";
  /** The warm-up and the measurement each take several windows of this length, ms. */
  readonly windowMs: number;
}

interface Server {
  readonly url: string;
  heartbeats(): number;
  /** Throws unless this many agents are active. */
  check(agents: number): void;
  stop(): Promise<unknown>;
}

const JOIN_TOKEN = "benchmark";
const [WARM_UP_WINDOWS, WINDOWS] = [2, 6];
const asked = question<ServerQuestion>();
const heartbeatMs = 5000;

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

async function heartbeatsPerSecond(server: Server): Promise<number> {
  await sleep(WARM_UP_WINDOWS * asked.windowMs);
  const [before, startMs] = [server.heartbeats(), performance.now()];
  await sleep(WINDOWS * asked.windowMs);
  return (1000 * (server.heartbeats() - before)) / (performance.now() - startMs);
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
    const perSecond = await heartbeatsPerSecond(server);
    server.check(agents);
    answer(perSecond);
  });
} finally {
  await server.stop();
}
