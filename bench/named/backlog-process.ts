// Queues one-way calls for an agent that is blocked, and then lets it drain them, in a fresh process.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { createMesh } from "../../index.ts";
import { peakRssBytes } from "../harness/peak-memory.ts";
import { answer, question } from "../harness/processes.ts";
import { moduleUrl } from "../harness/threads.ts";
import type * as kinds from "./backlog-kinds.ts";

/** The time from the release to the last call, and the peak of resident memory above that of the idle mesh. */
export interface BacklogAnswer {
  readonly drainMs: number;
  readonly addedBytes: number;
}

const { dataDir, calls, bytes } = question<{ dataDir: string; calls: number; bytes: number }>();
const mesh = await createMesh<typeof kinds>({
  kinds: moduleUrl("named/backlog-kinds"),
  dataDir,
  log: "silent",
});
const gate = join(dataDir, "open");
const feeder = mesh.get("stage", "feeder");
await feeder.taken();
await mesh.get("stage", "sink", { oneWay: true }).waitFor(gate);
// The spare worker starts after the mesh, and belongs to the idle size.
await sleep(Math.min(6_000, calls / 4));
const idleBytes = process.memoryUsage.rss();

const step = Math.min(1_000, Math.floor(2 ** 19 / bytes));
for (let from = 0; from < calls; from += step)
  await feeder.feed(from, Math.min(calls, from + step), bytes);
const beganMs = performance.now();
writeFileSync(gate, "");
while (mesh.status().messages.inFlight > 0) await sleep(20);
const drainMs = performance.now() - beganMs;
assert.equal(await mesh.get("stage", "sink").taken(), calls);
const addedBytes = peakRssBytes() - idleBytes;
await mesh.stop();
answer({ drainMs, addedBytes } satisfies BacklogAnswer);
