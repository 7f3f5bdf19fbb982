import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { startMesh } from "../harness/mesh.ts";
import { peakRssBytes } from "../harness/peak-memory.ts";
import { answer, question } from "../harness/processes.ts";
import { SERVICE_DOWN } from "./backlog-agents.ts";

/** One run on `directory`: it either stores a backlog of `tells`, or starts with that and handles it. */
export interface BacklogQuestion {
  readonly directory: string;
  readonly workers: number;
  readonly tells: number;
  readonly stores: boolean;
}

const PATIENT = { timeoutMs: 600_000 };
const POLL_MS = 100;

const { directory, workers, tells, stores } = question<BacklogQuestion>();
if (stores) process.env[SERVICE_DOWN] = "1";
const mesh = await startMesh("journal/backlog-agents", {
  tree: { station: { clusters: workers, agents: { uploader: 1, sensor: 1 } } },
  dataDir: directory,
  workers,
});
if (stores) {
  assert.equal(await sumOf("sensor", tells / workers), tells);
} else {
  assert.equal(mesh.journal?.status().restored.messages, tells);
  while (mesh.status().messages.inFlight > 0) await sleep(POLL_MS);
  assert.equal(await sumOf("uploader", "count"), tells);
}
await mesh.stop({ deadlineMs: 0 });
answer(peakRssBytes());

async function sumOf(role: string, message: unknown): Promise<number> {
  const answers = await Promise.all(
    mesh.select(role).map((each) => mesh.ask(each, message, PATIENT)),
  );
  return answers.reduce((sum, each) => sum + (each.state === 1 ? Number(each.value) : 0), 0);
}
