// A program with one kind that starts a mesh and makes one call, in a fresh process.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { answer, question } from "../harness/processes.ts";
import { moduleUrl } from "../harness/threads.ts";
import type * as kinds from "./kinds.ts";

/** Without `dataDir`, the process starts no mesh and measures Node itself. */
export interface StartQuestion {
  readonly dataDir?: string;
  readonly laterMs: number;
}

/** Times count from the start of the process. */
export interface StartAnswer {
  readonly answeredMs: number;
  /** Processor time of all threads until the answer. */
  readonly coreMs: number;
  readonly rssBytes: number;
  readonly laterRssBytes: number;
}

const { dataDir, laterMs } = question<StartQuestion>();

async function startAndCall(dataDir: string): Promise<{ stop(): Promise<void> }> {
  const { createMesh } = await import("../../index.ts");
  const mesh = await createMesh<typeof kinds>({ kinds: moduleUrl("named/kinds"), dataDir });
  assert.equal(await mesh.get("counter", "first").add(1), 1);
  return mesh;
}

const mesh = dataDir === undefined ? undefined : await startAndCall(dataDir);
const answeredMs = performance.now();
const { user, system } = process.cpuUsage();
const rssBytes = process.memoryUsage.rss();
await sleep(laterMs);
const laterRssBytes = process.memoryUsage.rss();
await mesh?.stop();
const coreMs = (user + system) / 1_000;
answer({ answeredMs, coreMs, rssBytes, laterRssBytes } satisfies StartAnswer);
