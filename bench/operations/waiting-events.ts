import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { withDirectory } from "../capacity/directory.ts";
import { type Bench, type Measured, median, parameter } from "../harness/harness.ts";
import { nowMs } from "../harness/threads.ts";
import { onMesh } from "../workloads/on-mesh.ts";
import type { Prepared } from "../workloads/workload.ts";

/*
 * 30,000 stored agents poll each other as in `workload.heartbeats-stored`. Then a plan of cascades on all of them is issued at
 * once, with their Ts hours away, and the polls are repeated. The memory is the growth of the process's resident size.
 */
const LEADS = parameter("waiting-events clusters", { smoke: 10, full: 1_000 });
const EVENTS = parameter("waiting-events events", { smoke: 3, full: 672 });
const POLLS = parameter("waiting-events polls", { smoke: 2, full: 30 });
const SETTLE_MS = parameter("waiting-events settle ms", { smoke: 100, full: 3_000 });
const RUNS = 5;

async function medianRunMs({ run }: Prepared): Promise<number> {
  const times: number[] = [];
  for (let i = 0; i < RUNS; i++) times.push(await run());
  return median(times);
}

async function measure(measured: Measured, dataDir: string): Promise<void> {
  const workload = { kind: "heartbeats", leads: LEADS, rounds: POLLS } as const;
  const polls = await onMesh(workload, { dataDir }, "mesh-agent-stored");
  const { mesh } = polls;
  await medianRunMs(polls);
  const withoutMs = await medianRunMs(polls);
  await sleep(SETTLE_MS);
  const beforeBytes = process.memoryUsage.rss();
  const issuedMs = nowMs();
  const results = Array.from({ length: EVENTS }, (_, i) =>
    mesh
      .cascade({ id: `event-${i}`, payload: i, at: `in ${60 + i} minutes` })
      .catch(({ code }) => code),
  );
  await sleep(0);
  assert.equal(mesh.operations.list().length, EVENTS, "the events that wait");
  measured("issue", nowMs() - issuedMs);
  await sleep(SETTLE_MS);
  measured("memory", (process.memoryUsage.rss() - beforeBytes) / EVENTS);
  measured("heartbeats", (100 * withoutMs) / (await medianRunMs(polls)));
  const fromMs = nowMs();
  await polls.stop();
  measured("stop", nowMs() - fromMs);
  assert.deepEqual(await Promise.all(results), Array(EVENTS).fill("MESH_STOPPED"));
}

/** What a week's plan costs while it waits. */
export const waitingEvents: Bench = {
  name: "waiting-events",
  question:
    "With 672 cascades that wait for hours: the time to issue them, the memory for each, the heartbeats' share of their rate, and the time for a stop?",
  metrics: {
    issue: { unit: "ms", better: "less", goal: 2_000 },
    memory: { unit: "B", better: "less", goal: 100 * 2 ** 10 },
    heartbeats: { unit: "%", better: "more" },
    stop: { unit: "ms", better: "less", goal: 2_000 },
  },
  ours: (measured) => withDirectory((dataDir) => measure(measured, dataDir)),
  peers: {},
};
