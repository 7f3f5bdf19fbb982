import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { startMesh } from "../harness/mesh.ts";
import { peakRssBytes } from "../harness/peak-memory.ts";
import { answer, question } from "../harness/processes.ts";
import type { Reading } from "./agents.ts";

/** One run on `directory`. Its sensors emit to a listener that works or fails, or it starts with a backlog and passes that on. */
export interface OutageQuestion {
  readonly directory: string;
  readonly clusters: number;
  readonly readings: number;
  /** How long a failing listener's events wait before the memory is read, ms. V8 needs a while to return what it has freed. */
  readonly restMs: number;
  readonly listener: "works" | "fails" | "catches up";
}

/** The peak of resident memory, and the time from the start until the listener had all events or they all waited. */
export interface OutageAnswer {
  readonly peakBytes: number;
  readonly elapsedMs: number;
  /** Resident memory at the end, less that before the first event. */
  readonly addedBytes: number;
}

const SENSORS_A_CLUSTER = 30;
const ASKS_AT_ONCE = 1000;
const PATIENT = { timeoutMs: 600_000 };
const POLL_MS = 20;

const { directory, clusters, readings, restMs, listener } = question<OutageQuestion>();
const startMs = performance.now();
const mesh = await startMesh("events/agents", {
  tree: { site: { clusters, agents: { sensor: SENSORS_A_CLUSTER } } },
  dataDir: directory,
});
const lastNumbers = new Map<string, number>();
let taken = 0;
let misplaced = 0;
mesh.on("emit", async ({ agent, value }) => {
  if (listener === "fails") throw new Error("the service is down");
  const { number } = value as Reading;
  if (number !== (lastNumbers.get(agent) ?? 0) + 1) misplaced++;
  lastNumbers.set(agent, number);
  taken++;
});

const idleBytes = process.memoryUsage.rss();
const sensors = mesh.select("sensor");
for (let round = 0; listener !== "catches up" && round < readings; round++)
  for (let from = 0; from < sensors.length; from += ASKS_AT_ONCE) {
    const some = sensors.slice(from, from + ASKS_AT_ONCE);
    await Promise.all(some.map((each) => mesh.ask(each, "read", PATIENT)));
  }
const count = (): number => (listener === "fails" ? (mesh.status().events?.waiting ?? 0) : taken);
while (count() < sensors.length * readings) await sleep(POLL_MS);
const elapsedMs = performance.now() - startMs;
assert.equal(misplaced, 0);
if (listener === "fails") await sleep(restMs);
const addedBytes = process.memoryUsage.rss() - idleBytes;
await mesh.stop();
answer({ peakBytes: peakRssBytes(), elapsedMs, addedBytes } satisfies OutageAnswer);
