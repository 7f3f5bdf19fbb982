// Starts runs that sleep for a day, and then calls another agent, in a fresh process.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { createMesh } from "../../index.ts";
import { peakRssBytes } from "../harness/peak-memory.ts";
import { answer, question } from "../harness/processes.ts";
import { moduleUrl } from "../harness/threads.ts";
import { liveBytes } from "../harness/used.ts";

/** `calls` are timed after as many for warming up. */
export interface SleepingQuestion {
  readonly dataDir: string;
  readonly runs: number;
  readonly calls: number;
  /** An earlier process has started the runs. */
  readonly isRestart: boolean;
}

/** Resident memory once all runs sleep, and the median time of the other agent's call. */
export interface SleepingAnswer {
  readonly rssBytes: number;
  /** The most that it was while they began. */
  readonly peakBytes: number;
  readonly callMs: number;
}

const DAY_MS = 86_400_000;
const BATCH = 1000;
const UNLOAD_WAIT_MS = 600_000;

const { dataDir, runs, calls, isRestart } = question<SleepingQuestion>();
const mesh = await createMesh({ kinds: moduleUrl("named/sleeping-kinds"), dataDir, log: "silent" });

for (let from = 0; !isRestart && from < runs; from += BATCH) {
  const start = (_: unknown, i: number): Promise<unknown> =>
    mesh.get("trial", `t${from + i}`, { oneWay: true }).sleep(DAY_MS);
  await Promise.all(Array.from({ length: Math.min(BATCH, runs - from) }, start));
}
for (const untilMs = performance.now() + UNLOAD_WAIT_MS; runs > 0; await sleep(250)) {
  const { trial } = await mesh.named.counts();
  if (trial.active === 0 && trial.stored === runs) break;
  assert.ok(performance.now() < untilMs, `${trial.active} runs are still loaded`);
}
await mesh.named.flush();
// The workers return their memory once their agents have left.
await sleep(2000);

const counter = mesh.get("counter", "c");
const times: number[] = [];
for (let i = 0; i < 2 * calls; i++) {
  const fromMs = performance.now();
  await counter.add();
  if (i >= calls) times.push(performance.now() - fromMs);
}
const rssBytes = liveBytes().resident;
await mesh.stop();
const peakBytes = peakRssBytes();
answer({
  rssBytes,
  peakBytes,
  callMs: times.sort((a, b) => a - b)[calls >> 1],
} satisfies SleepingAnswer);
