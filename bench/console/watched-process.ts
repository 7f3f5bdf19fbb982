import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { COMMANDS } from "../../console/cli/commands.ts";
import { openControl } from "../../console/control/control.ts";
import { type Mesh, type MeshServer, serveMesh } from "../../index.ts";
import { startMesh } from "../harness/mesh.ts";
import { answer, askProcess, question } from "../harness/processes.ts";
import { coresOf, usedBy } from "../harness/used.ts";
import { openTop } from "./top-screen.ts";
import type { ViewerAnswer, ViewerQuestion } from "./viewer-process.ts";

/** An idle mesh that is watched by a dashboard, then also by `top`, then by neither. */
export interface WatchedQuestion {
  readonly sectors: number;
  readonly heartbeatMs: number;
  readonly settleMs: number;
  readonly windowMs: number;
}

export interface WatchedAnswer {
  /** Extra CPU of the server's process while a dashboard is open, % of one core. */
  readonly cpu: number;
  /** The same after it has closed. */
  readonly cpuAfter: number;
  readonly framesPerSecond: number;
  readonly bytesPerSecond: number;
  /** From connecting to the first cells, ms. */
  readonly firstMs: number;
  /** From the start of the process of `top` to its first frame, ms. */
  readonly topFirstMs: number;
  /** Heartbeats per second before any viewer has connected. */
  readonly beatsPerSecond: number;
  /** The same while `top` and a page are open, and once both have gone, as shares of that. */
  readonly beatsWatched: number;
  readonly beatsAfter: number;
}

const { sectors, heartbeatMs, settleMs, windowMs } = question<WatchedQuestion>();
answer(await watched());

async function watched(): Promise<WatchedAnswer> {
  await using mesh = await startMesh("agents/agent-count", { topology: { sectors }, heartbeatMs });
  await using server = await serveMesh(mesh);
  await sleep(settleMs);
  const alone = await cpuOver(() => beatsOver(mesh, () => sleep(windowMs)));
  const seen = await look(server, mesh.topology.agents);
  const both = await lookWithTop(mesh, server);
  const after = await cpuOver(() => beatsOver(mesh, () => sleep(windowMs)));
  return {
    topFirstMs: both.topFirstMs,
    beatsPerSecond: alone.value,
    beatsWatched: both.beatsPerSecond / alone.value,
    beatsAfter: after.value / alone.value,
    cpu: seen.cpu - alone.cpu,
    cpuAfter: after.cpu - alone.cpu,
    framesPerSecond: (seen.value.frames / seen.value.elapsedMs) * 1_000,
    bytesPerSecond: (seen.value.bytes / seen.value.elapsedMs) * 1_000,
    firstMs: seen.value.firstMs,
  };
}

/** The viewer runs in a separate process, so its CPU is not counted. */
async function look(server: MeshServer, agents: number): Promise<Cost<ViewerAnswer>> {
  const asked: ViewerQuestion = { url: server.origin, token: server.token, agents, windowMs };
  const cost = await cpuOver(() => askProcess<ViewerAnswer>("console/viewer-process", asked));
  assert.ok(cost.value.frames > 0, "the viewer has seen nothing");
  return cost;
}

/** `top` and a page at once. */
async function lookWithTop(
  mesh: Mesh,
  server: MeshServer,
): Promise<{ readonly topFirstMs: number; readonly beatsPerSecond: number }> {
  const data = mkdtempSync(join(tmpdir(), "bench-watched-"));
  const size = { ...mesh.topology, workers: mesh.status().workers.length };
  const control = await openControl({
    data,
    size,
    env: process.env,
    commands: COMMANDS,
    mesh: Promise.resolve(mesh),
  });
  try {
    const top = await openTop(data);
    const beatsPerSecond = await beatsOver(mesh, () => look(server, mesh.topology.agents));
    await top.leave();
    return { topFirstMs: top.firstMs, beatsPerSecond };
  } finally {
    await control.close();
    rmSync(data, { recursive: true, force: true });
  }
}

/** Heartbeats a second of the whole mesh meanwhile. */
async function beatsOver(mesh: Mesh, act: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  const before = mesh.status().heartbeats;
  await act();
  const beats = mesh.status().heartbeats - before;
  assert.ok(beats > 0, "no heart beats");
  return (beats / (performance.now() - startMs)) * 1_000;
}

interface Cost<T> {
  readonly value: T;
  readonly cpu: number;
}

async function cpuOver<T>(act: () => Promise<T>): Promise<Cost<T>> {
  const used = await usedBy(act);
  return { value: used.value, cpu: coresOf(used) * 100 };
}
