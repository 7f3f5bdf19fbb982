// Calls a whole fleet, which runs in another process, or as many named agents.
import assert from "node:assert/strict";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { WebSocketServer } from "ws";
import { systemClock } from "../../base/platform/clock.ts";
import { createMesh, type MeshWithKinds, serveMesh } from "../../index.ts";
import { answer, question } from "../harness/processes.ts";
import { moduleUrl } from "../harness/threads.ts";
import { withFleet } from "./fleet.ts";
import type { FleetOptions } from "./fleet-process.ts";

/** What to run. */
export interface CallQuestion extends Pick<FleetOptions, "connections" | "agentsEach"> {
  readonly server: "mesh" | "ws" | "named";
}

/** Medians over the rounds, ms. The bare server has no T, so both of its times are the same. */
export interface CallAnswer {
  /** From a call without T to its last answer. */
  readonly untimed: number;
  /** From a call at the earliest T to its last report, and to that T. */
  readonly timed: number;
  readonly lead?: number;
  /** The 99th percentile of how long after T the agents acted. */
  readonly lateP99?: number;
}

const [WARM_ROUNDS, ROUNDS, PAUSE_MS] = [2, 3, 50];
const joinToken = "benchmark";
const asked = question<CallQuestion>();
const agents = asked.connections * asked.agentsEach;

/** The medians of a round's time, and of the figures that it returns. */
async function medians(round: () => Promise<number[]>): Promise<number[]> {
  const rows: number[][] = [];
  for (let i = -WARM_ROUNDS; i < ROUNDS; i++) {
    await sleep(PAUSE_MS);
    const startMs = systemClock.nowMs();
    const figures = await round();
    if (i >= 0) rows.push([systemClock.nowMs() - startMs, ...figures]);
  }
  return rows[0].map((_, i) => rows.map((row) => row[i]).sort((a, b) => a - b)[ROUNDS >> 1]);
}

async function callAll(mesh: MeshWithKinds): Promise<CallAnswer> {
  const round = (at: "now" | "earliest-quorum") => async () => {
    const startMs = Date.now();
    const result = await mesh.all("lamp", { at, quorum: 1, quorumOf: "selected" }).flash("red");
    assert.equal(result.ready, agents);
    return [(result.arrivalMs ?? startMs) - startMs, result.acting?.p99 ?? 0];
  };
  const [untimed] = await medians(round("now"));
  const [timed, lead, lateP99] = await medians(round("earliest-quorum"));
  return { untimed, timed, lead, lateP99 };
}

async function onMesh(): Promise<CallAnswer> {
  await using mesh = await createMesh({ remoteKinds: { lamp: { joinToken } }, log: "warn" });
  await using served = await serveMesh(mesh, { port: 0 });
  const url = `${served.origin.replace("http", "ws")}/join`;
  return await withFleet({ ...asked, url, joinToken, heartbeatMs: 5000 }, async () => {
    // At full size two heartbeats, which replace the latencies that were measured while the fleet was signing.
    await sleep(agents / 3);
    return callAll(mesh);
  });
}

async function onNamed(): Promise<CallAnswer> {
  await using mesh = await createMesh({ kinds: moduleUrl("devices/call-kinds"), log: "warn" });
  for (let gateway = 0; gateway < asked.connections; gateway++)
    await Promise.all(
      Array.from({ length: asked.agentsEach }, (_, i) =>
        mesh.get("lamp", `${gateway}-${i}`).flash(),
      ),
    );
  return await callAll(mesh);
}

async function onBareServer(): Promise<CallAnswer> {
  const server = new WebSocketServer({ host: "127.0.0.1", port: 0 });
  const slots = Array.from({ length: asked.agentsEach }, (_, agent) => agent);
  const message = {
    type: "message",
    id: "0".repeat(22),
    action: "flash",
    args: ["red"],
    act: true,
  };
  const frame = JSON.stringify({ ...message, agents: slots });
  let left = 0;
  const count = (_: unknown, isHeartbeat: boolean): void => {
    if (!isHeartbeat && --left === 0) server.emit("answered");
  };
  server.on("connection", (socket) => socket.on("message", count).on("error", () => {}));
  await once(server, "listening");
  const url = `ws://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const round = (): Promise<number[]> => {
    left = asked.connections;
    for (const socket of server.clients) socket.send(frame);
    return once(server, "answered");
  };
  const [ms] = await withFleet({ ...asked, url, heartbeatMs: 5000 }, () => medians(round));
  server.close();
  return { untimed: ms, timed: ms };
}

answer(await { mesh: onMesh, named: onNamed, ws: onBareServer }[asked.server]());
