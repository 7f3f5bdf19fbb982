// Times small durable calls while other agents do heavy work, in a fresh process. A call is due every 5 ms whether or
// not the last has been answered, and is timed from when it was due.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { setEnvironmentData } from "node:worker_threads";
import { createMesh } from "../../index.ts";
import { peakRssBytes } from "../harness/peak-memory.ts";
import { answer, question } from "../harness/processes.ts";
import { moduleUrl } from "../harness/threads.ts";
import type * as kinds from "./kinds.ts";
import { inLanes } from "./lanes.ts";

/** `size` counts the scene's agents or calls. With `isCold`, each timed call goes to a new agent. */
export interface BystandersQuestion {
  readonly dataDir: string;
  readonly scene: "one-way" | "all" | "scheduled" | "workflows" | "backlog" | "heavy" | "hang";
  readonly size: number;
  readonly isCold: boolean;
  /** The pause before the heavy work, in which the workers warm up, ms. */
  readonly restMs: number;
}

/** The 99th percentile of the timed calls, the time of the heavy work, and the process's peak memory. */
export interface BystandersAnswer {
  readonly p99Ms: number;
  readonly workMs: number;
  readonly peakBytes: number;
}

const BYSTANDERS = 40;
const PERIOD_MS = 5;

const { dataDir, scene, size, isCold, restMs } = question<BystandersQuestion>();
const ended = new Int32Array(new SharedArrayBuffer(4));
setEnvironmentData("ended jobs", ended);
const mesh = await createMesh<typeof kinds>({
  kinds: moduleUrl("load/kinds"),
  dataDir,
  log: "silent",
});
const job = (key: number | string) => mesh.get("job", String(key));

async function allEnded(): Promise<void> {
  while (Atomics.load(ended, 0) < size) await sleep(10);
}

/** Prepares the scene, and returns its heavy work. */
async function prepare(): Promise<() => Promise<unknown>> {
  switch (scene) {
    case "one-way":
      return () => job("root").fanOut(size).then(allEnded);
    case "all":
      await inLanes(size, 200, (key) => job(key).work(0));
      return async () => assert.equal((await mesh.all("job").work(1)).ready, size);
    case "scheduled": {
      const atMs = Date.now() + size;
      await inLanes(size, 200, (key) => job(key).plan(atMs));
      await sleep(Math.max(0, atMs - Date.now()));
      return allEnded;
    }
    case "workflows": {
      const start = (key: number) => mesh.get("job", String(key), { oneWay: true }).workflow();
      return () => inLanes(size, 500, start).then(allEnded);
    }
    case "backlog":
      return () => inLanes(size, size, () => job("one").work(20));
    case "heavy":
      return () => inLanes(size, 1, () => job("one").work(200));
    case "hang":
      return () => assert.rejects(job("one").hang());
  }
}

await inLanes(100 * BYSTANDERS, BYSTANDERS, (i) =>
  mesh.get("bystander", String(i % BYSTANDERS)).step(),
);
await sleep(restMs);
const work = await prepare();
const beganMs = performance.now();
let workMs: number | undefined;
const done = work().finally(() => {
  workMs = performance.now() - beganMs;
});
const calls: Promise<number>[] = [];
for (let i = 0; workMs === undefined; i++) {
  const dueMs = beganMs + PERIOD_MS * i;
  const waitMs = dueMs - performance.now();
  if (waitMs > 0) await sleep(waitMs);
  const fromMs = Math.min(dueMs, performance.now());
  const call = mesh.get("bystander", isCold ? `new ${i}` : String(i % BYSTANDERS)).step();
  calls.push(call.then(() => performance.now() - fromMs));
}
await done;
const times = (await Promise.all(calls)).sort((a, b) => a - b);
const peakBytes = peakRssBytes();
await mesh.stop();
const p99Ms = times[Math.floor(0.99 * (times.length - 1))];
answer({ p99Ms, workMs, peakBytes } satisfies BystandersAnswer);
