// Repeats one event in a fresh process, and measures after the first run of it and after the tenth.
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { answer, question } from "../harness/processes.ts";
import { usedBy } from "../harness/used.ts";
import { EVENTS } from "./event-table.ts";
import { diskBytes, heapGauge, openDescriptors, startSoakMesh } from "./soak-mesh.ts";

/** One run warms up, and `runs` follow it. */
export interface EventsQuestion {
  readonly directory: string;
  readonly event: string;
  readonly perRun: number;
  readonly runs: number;
  /** Time for the spare thread to start and warm up, which is no cost of an event, ms. */
  readonly settleMs: number;
}

/** The process after a run. */
export interface AfterRun {
  /** Live objects of the main thread and the workers. */
  readonly heapBytes: number;
  readonly descriptors: number;
  /** How much the files have grown in that run, and its processor time, for one event. */
  readonly diskBytes: number;
  readonly coreMs: number;
}

/** The first and the last run. */
export type EventsAnswer = Readonly<Record<"early" | "late", AfterRun>>;

const CLUSTERS = 10;

const { directory, event, perRun, runs, settleMs } = question<EventsQuestion>();
const { happen, atOnce = 50 } = EVENTS[event];
mkdirSync(join(directory, "other"));
// The failures of months come within seconds here, which must not quarantine an agent or open a breaker.
const mesh = await startSoakMesh(directory, CLUSTERS, {
  supervision: { intensity: { maxRestarts: 1000, withinMs: 1 } },
  breakers: { windowMs: 1, clusterFailures: 10_000, sectorFailures: 10_000 },
});
mesh.on("emit", () => {});
const heaps = await heapGauge(mesh);
const meters = mesh.select("meter");
let count = 0;

async function run(): Promise<void> {
  for (let done = 0; done < perRun; done += atOnce) {
    const together = Array.from({ length: Math.min(atOnce, perRun - done) }, () => {
      const number = count++;
      return happen({ mesh, directory, number, meter: meters[number % meters.length] });
    });
    await Promise.all(together);
  }
}

async function measuredRun(): Promise<AfterRun> {
  // Each measured run then begins with a young generation of the same size.
  await heaps(true);
  const diskBefore = diskBytes(directory);
  const { coreMs } = await usedBy(run);
  const diskAfter = diskBytes(directory);
  // A killed worker's spare is replaced.
  await sleep(settleMs / 5);
  return {
    heapBytes: (await heaps(true)).reduce((sum, { used }) => sum + used, 0),
    descriptors: openDescriptors(),
    diskBytes: (diskAfter - diskBefore) / perRun,
    coreMs: coreMs / perRun,
  };
}

await run();
await sleep(settleMs);
const early = await measuredRun();
for (let i = 2; i < runs; i++) await run();
const late = await measuredRun();
await mesh.stop({ deadlineMs: 1000 });
answer({ early, late } satisfies EventsAnswer);
