import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { withDirectory } from "../capacity/directory.ts";
import {
  argument,
  type Bench,
  type Contestant,
  type Measured,
  parameter,
} from "../harness/harness.ts";
import { askProcess } from "../harness/processes.ts";
import type { EveryAnswer, EveryQuestion } from "./every-process.ts";
import { LISTS_AND_STEPS } from "./lists-and-steps.ts";
import type { PeakQuestion } from "./peak-process.ts";
import type { SleepingAnswer, SleepingQuestion } from "./sleeping-process.ts";
import type { StartAnswer, StartQuestion } from "./start-process.ts";
import { NAMED_WORKLOADS } from "./workloads.ts";

const TICKING: EveryQuestion = {
  agents: parameter("named.every agents", { smoke: 100, full: 10_000 }),
  periodMs: 100,
  warmUpTicks: parameter("named.every warm-up ticks", { smoke: 2, full: 50 }),
  ticks: parameter("named.every ticks", { smoke: 5, full: 100 }),
};
/** Long enough for the spare thread to have started. */
const LATER_MS = parameter("named.start later ms", { smoke: 10, full: 8_000 });
const ACTIVE = parameter("named.peak-busy agents", { smoke: 50, full: 30_000 });
const SLEEPING = parameter("named.sleeping runs", { smoke: 200, full: 300_000 });
const SLEEPING_CALLS = parameter("named.sleeping calls", { smoke: 20, full: 5_000 });
/** For a process that starts all sleeping runs, ms. */
const LONG_LIMIT_MS = 1_200_000;

function peak(hasClient: boolean): Contestant {
  return async (measured) => {
    const bytes = await withDirectory((dataDir) => {
      const question: PeakQuestion = { agents: ACTIVE, length: 960, rounds: 4, dataDir, hasClient };
      return askProcess<number>("named/peak-process", question);
    });
    measured("peak", bytes / 2 ** 20);
  };
}

const SLEEPING_METRICS = {
  rss: { unit: "MiB", better: "less" },
  peak: { unit: "MiB", better: "less" },
  call: { unit: "ms", better: "less" },
  rssRestarted: { unit: "MiB", better: "less" },
  callRestarted: { unit: "ms", better: "less" },
} as const;

function sleeping(runs: number): Contestant {
  return (measured) =>
    withDirectory(async (dataDir) => {
      const ask = (isRestart: boolean): Promise<SleepingAnswer> => {
        const question: SleepingQuestion = {
          dataDir,
          runs,
          calls: SLEEPING_CALLS,
          isRestart,
        };
        return askProcess("named/sleeping-process", question, LONG_LIMIT_MS);
      };
      const first = await ask(false);
      measured("rss", first.rssBytes / 2 ** 20);
      measured("peak", first.peakBytes / 2 ** 20);
      measured("call", first.callMs);
      const restarted = await ask(true);
      measured("rssRestarted", restarted.rssBytes / 2 ** 20);
      measured("callRestarted", restarted.callMs);
    });
}

/** The root of another built clone, whose own `start-process.js` then takes turns with this one. */
const AGAINST = argument("--against");

function startMesh(build?: string): Contestant {
  const program = build && pathToFileURL(join(build, "dist/bench/named/start-process.js"));
  return (measured) =>
    withDirectory((dataDir) => start(measured, { dataDir, laterMs: LATER_MS }, program));
}

async function start(
  measured: Measured,
  question: StartQuestion,
  program?: string | URL,
): Promise<void> {
  const started = await askProcess<StartAnswer>(program || "named/start-process", question);
  measured("firstAnswer", started.answeredMs);
  measured("cpu", started.coreMs);
  measured("rss", started.rssBytes / 2 ** 20);
  measured("rssLater", started.laterRssBytes / 2 ** 20);
}

async function every(measured: Measured): Promise<void> {
  const { overruns, cores } = await askProcess<EveryAnswer>("named/every-process", TICKING);
  measured("overruns", overruns);
  measured("cpu", 100 * cores);
}

/** The benchmarks of named agents. */
export const NAMED: readonly Bench[] = [
  ...NAMED_WORKLOADS,
  ...LISTS_AND_STEPS,
  // `overruns` counts the ticks that any agent missed after the warm-up. `cpu` is the process's share of one core
  // meanwhile.
  {
    name: "named.every",
    question: "How many ticks of mesh.every do named agents miss at ten a second, once warm?",
    metrics: {
      overruns: { unit: "1", better: "less", goal: 0 },
      cpu: { unit: "%", better: "less" },
    },
    ours: every,
    peers: {},
  },
  // A fresh process with an empty `dataDir`, from its start to the answer of its first call. `rssLater` is its
  // resident memory when the spare thread has started.
  {
    name: "named.start",
    question:
      "How soon does a program with a dataDir get its first answer, and in how much memory?",
    metrics: {
      firstAnswer: { unit: "ms", better: "less", goal: 350 },
      cpu: { unit: "ms", better: "less" },
      rss: { unit: "MiB", better: "less", goal: 120 },
      rssLater: { unit: "MiB", better: "less", goal: 120 },
    },
    ours: startMesh(),
    peers: {
      ...(AGAINST !== undefined && { "the other build": startMesh(AGAINST) }),
      "Node alone": (measured) => start(measured, { laterMs: 0 }),
    },
  },
  // A client in a second process changes each agent four times, with 256 calls outstanding. `peak` is the highest
  // resident memory of the mesh's process.
  {
    name: "named.peak-busy",
    question:
      "How much memory does a mesh take at most while a client keeps changing active agents of 1 kB?",
    metrics: { peak: { unit: "MiB", better: "less" } },
    ours: peak(true),
    peers: { "called from its own process": peak(false) },
  },
  // The runs sleep for a day. Once all are unloaded, it takes the median of another agent's calls, and the process's
  // resident memory. It measures both again in a new process on the same data directory. Memory should be that of a
  // tenth as many runs, and a call at most a tenth slower than with none.
  {
    name: "named.sleeping",
    question: "Do memory and another agent's calls grow with the number of sleeping runs?",
    metrics: SLEEPING_METRICS,
    ours: sleeping(SLEEPING),
    peers: { "a tenth as many": sleeping(SLEEPING / 10), "no runs": sleeping(0) },
  },
];
