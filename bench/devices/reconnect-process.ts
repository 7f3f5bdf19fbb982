// Serves a fleet, and takes all its connections away twice: by closing the server, after which the devices have
// tickets, and by restarting the mesh, after which they sign again. Every agent has a call open during the outage.
import assert from "node:assert/strict";
import { fork } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { monitorEventLoopDelay } from "node:perf_hooks";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { loaderFlags } from "../../base/platform/package-files.ts";
import { createMesh, serveMesh } from "../../index.ts";
import { answer, question } from "../harness/processes.ts";
import { moduleUrl } from "../harness/threads.ts";
import type { CountersQuestion } from "./counters-process.ts";

/** The size of the fleet. Each connection has two agents. */
export interface ReconnectQuestion {
  readonly connections: number;
}

/** Times in ms, from when the server listens again until all agents are active. */
export interface ReconnectAnswer {
  readonly afterOutage: number;
  readonly afterRestart: number;
  /** The delay of the main thread's event loop meanwhile. */
  readonly pauseP99: number;
}

const JOIN_TOKEN = "the-join-token-of-a-benchmark";
const PROCESSES = 2;
const POLL_MS = 100;
const CALL_MS = 120_000;

const { connections } = question<ReconnectQuestion>();
const keys = Array.from({ length: 2 * connections }, (_, i) => `${i >> 1}-${i & 1}`);
const dataDir = mkdtempSync(join(tmpdir(), "mesh-30k-bench-"));
const pauses = monitorEventLoopDelay({ resolution: 1 });
const opened: string[] = [];

async function startMesh() {
  const remoteKinds = { counter: { joinToken: JOIN_TOKEN } };
  const started = await createMesh({ remoteKinds, dataDir, log: "error" });
  started.on("circuit", (event) => opened.push(JSON.stringify(event)));
  return started;
}

let mesh = await startMesh();
let server = await serveMesh(mesh);
const port = Number(new URL(server.origin).port);
const count = (key: string): Promise<unknown> =>
  mesh.get("counter", key, { timeoutMs: CALL_MS }).count();

/** Serves again, and returns the time until all are back. */
async function timeReturn(): Promise<number> {
  pauses.enable();
  const startMs = performance.now();
  server = await serveMesh(mesh, { port });
  while (mesh.devices.endpoint.status().agents < keys.length) await sleep(POLL_MS);
  assert.equal(mesh.status().agents.active, keys.length);
  pauses.disable();
  return performance.now() - startMs;
}

async function measure(): Promise<ReconnectAnswer> {
  // Half of the calls are on their way when the connections end, and half are made afterwards.
  const before = Promise.all(keys.slice(0, connections).map(count));
  await sleep(1);
  await server.close();
  const during = Promise.all(keys.slice(connections).map(count));
  const [afterOutage, ...counts] = await Promise.all([timeReturn(), before, during]);
  assert.deepEqual(new Set(counts.flat()), new Set([1]), "a call ran twice");

  await server.close();
  await mesh.stop();
  mesh = await startMesh();
  const afterRestart = await timeReturn();
  assert.deepEqual(new Set(await Promise.all(keys.map(count))), new Set([2]), "a call ran twice");
  assert.deepEqual(opened, [], "a breaker opened");
  return { afterOutage, afterRestart, pauseP99: pauses.percentile(99) / 1e6 };
}

const fleets = Array.from({ length: PROCESSES }, (_, i) => {
  const bound = (part: number): number => Math.floor((part * connections) / PROCESSES);
  const gateways = [bound(i), bound(i + 1)] as const;
  const asked: CountersQuestion = { url: server.origin, joinToken: JOIN_TOKEN, gateways };
  const path = fileURLToPath(moduleUrl("devices/counters-process"));
  return fork(path, [JSON.stringify(asked)], { execArgv: [...loaderFlags()] });
});
const failed = Promise.race(fleets.map((fleet) => once(fleet, "exit"))).then(([code]) =>
  Promise.reject(new Error(`a fleet ended with ${code}`)),
);
try {
  const joined = Promise.all(fleets.map((fleet) => once(fleet, "message")));
  answer(await Promise.race([joined.then(measure), failed]));
} finally {
  for (const fleet of fleets) fleet.kill("SIGKILL");
  await server.close();
  await mesh.stop({ deadlineMs: 0 });
  rmSync(dataDir, { recursive: true, force: true });
}
