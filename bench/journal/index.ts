/*
 * The journal's three limits, each with two and with eight workers, at the usual size and at ten times it.
 *
 *   delay    all stored documents of 60 kB pass edits to other workers, while a stored counter is asked
 *   size     the same with an eighth of the documents, so that compaction has to rewrite the others
 *   memory   tells wait for a service that is down; the mesh stops gracefully, starts again and handles them
 */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Bench, type Metric, parameter } from "../harness/harness.ts";
import { askProcess } from "../harness/processes.ts";
import { askInDirectory } from "../soak/in-directory.ts";
import type { BacklogQuestion } from "./backlog-process.ts";
import type { LoadAnswer, LoadQuestion } from "./load-process.ts";

const DOCUMENTS = parameter("journal.* documents", { smoke: 64, full: 1_600 });
const TELLS = parameter("journal.* waiting tells", { smoke: 2_400, full: 300_000 });
const LOAD_MS = parameter("journal.* load ms", { smoke: 300, full: 20_000 });
/** The factor of the benchmarks whose names end in `-large`. */
const LARGE = parameter("journal.* large", { smoke: 2, full: 10 });
const WORKERS = [2, 8] as const;
const LIMIT_MS = 900_000;
const MIB = 1024 * 1024;

/** Two checkpoints. The disk's own time comes on top. */
const DELAY: Metric = { unit: "ms", better: "less", goal: 2_000 };
const SIZE: Metric = { unit: "MiB", better: "less" };
/** The journal's peak as a share of its limit. */
const OF_LIMIT: Metric = { unit: "%", better: "less", goal: 100 };
/** The start's peak as a share of that of the run before. */
const OF_RUN: Metric = { unit: "%", better: "less", goal: 125 };

/** Measures one of the limits, and returns its values by metric. */
type Measure = (workers: number, scale: number) => Promise<Record<string, number>>;

function underLoad(workers: number, scale: number, busyOneIn: number): Promise<LoadAnswer> {
  const load: Omit<LoadQuestion, "directory"> = {
    workers,
    documents: DOCUMENTS * scale,
    busyOneIn,
    loadMs: LOAD_MS,
  };
  return askInDirectory("journal/load-process", load, LIMIT_MS);
}

const delay: Measure = async (workers, scale) => ({
  longest: (await underLoad(workers, scale, 1)).delayMs,
});

const size: Measure = async (workers, scale) => {
  const { journalBytes, stateBytes } = await underLoad(workers, scale, 8);
  return { peak: journalBytes / MIB, "of-limit": (100 * journalBytes) / (4 * stateBytes + 100e6) };
};

const memory: Measure = async (workers, scale) => {
  const directory = mkdtempSync(join(tmpdir(), "backlog-"));
  const peakBytes = (stores: boolean): Promise<number> => {
    const run: BacklogQuestion = { directory, workers, tells: TELLS * scale, stores };
    return askProcess("journal/backlog-process", run, LIMIT_MS);
  };
  try {
    const run = await peakBytes(true);
    const start = await peakBytes(false);
    return { run: run / MIB, start: start / MIB, "of-run": (100 * start) / run };
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
};

function atBothSizes(
  name: string,
  question: string,
  metrics: Record<string, Metric>,
  measure: Measure,
): Bench[] {
  const keyOf = (metric: string, workers: number): string => `${metric}.${workers}-workers`;
  const byWorkers = WORKERS.flatMap((workers) =>
    Object.entries(metrics).map(([metric, kind]) => [keyOf(metric, workers), kind]),
  );
  return [1, LARGE].map((scale) => ({
    name: scale === 1 ? name : `${name}-large`,
    question: scale === 1 ? `${question}?` : `${question}, at ten times the size?`,
    metrics: Object.fromEntries(byWorkers),
    async ours(measured) {
      for (const workers of WORKERS)
        for (const [metric, value] of Object.entries(await measure(workers, scale)))
          measured(keyOf(metric, workers), value);
    },
    peers: {},
  }));
}

/** The benchmarks of the journal's delay, size and memory. */
export const JOURNAL: readonly Bench[] = [
  ...atBothSizes(
    "journal.delay",
    "How long does a change wait for the disk while large states change on all workers",
    { longest: DELAY },
    delay,
  ),
  ...atBothSizes(
    "journal.size",
    "How large does the journal get while an eighth of the states change",
    { peak: SIZE, "of-limit": OF_LIMIT },
    size,
  ),
  ...atBothSizes(
    "journal.memory",
    "How much memory does a start with a backlog take, compared with the run that stored it",
    { run: SIZE, start: SIZE, "of-run": OF_RUN },
    memory,
  ),
];
