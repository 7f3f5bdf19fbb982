import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { packageUrl } from "../../platform/package-files.ts";
import { withDirectory } from "../capacity/directory.ts";
import {
  argument,
  type Bench,
  type Contestant,
  type Measured,
  parameter,
} from "../harness/harness.ts";
import { askProcess } from "../harness/processes.ts";
import type { BacklogAnswer } from "./backlog-process.ts";
import type { BulkAnswer, BulkQuestion } from "./bulk-process.ts";
import type { EveryAnswer, EveryQuestion } from "./every-process.ts";
import type { LoadsAnswer, LoadsQuestion } from "./loads-process.ts";
import type { PeakQuestion } from "./peak-process.ts";
import type { SleepingAnswer, SleepingQuestion } from "./sleeping-process.ts";
import type { StartAnswer, StartQuestion } from "./start-process.ts";
import type { StoredAnswer } from "./stored-process.ts";
import { TABLES } from "./tables.ts";
import { NAMED_WORKLOADS } from "./workloads.ts";
import type { YearQuestion } from "./year-process.ts";

const TICKING: EveryQuestion = {
  agents: parameter("named.every agents", { smoke: 100, full: 10_000 }),
  periodMs: 100,
  warmUpTicks: parameter("named.every warm-up ticks", { smoke: 2, full: 50 }),
  ticks: parameter("named.every ticks", { smoke: 5, full: 100 }),
};
/** Long enough for the spare thread to have started. */
const LATER_MS = parameter("named.start later ms", { smoke: 10, full: 8_000 });
const STORED = parameter("named.stored agents", { smoke: 2_000, full: 1_000_000 });
const ACTIVE = parameter("named.stored active", { smoke: 50, full: 30_000 });
const LOADED = parameter("named.loads agents", { smoke: 100, full: 25_000 });
const PEAK_AGENTS = parameter("named.peak agents", { smoke: 100, full: 60_000 });
const BACKLOG_CALLS = parameter("named.backlog calls", { smoke: 4_000, full: 1_000_000 });
const BACKLOG_MIB = parameter("named.backlog-bytes MiB", { smoke: 8, full: 1_024 });
const BACKUP_AGENTS = parameter("named.backup agents", { smoke: 500, full: 200_000 });
const DESTROYED_ROWS = parameter("named.destroy rows", { smoke: 2_000, full: 1_000_000 });
const SLEEPING = parameter("named.sleeping runs", { smoke: 200, full: 300_000 });
const SLEEPING_CALLS = parameter("named.sleeping calls", { smoke: 20, full: 5_000 });
const YEAR_DAYS = parameter("named.year days", { smoke: 2, full: 365 });
const TRANSFERRED = parameter("named.export and import agents", { smoke: 500, full: 1_000_000 });
/** For a process that imports that many agents, or starts all sleeping runs, ms. */
const LONG_LIMIT_MS = 1_200_000;
const LARGE_BYTES = 32 * 1024;

function backlog(calls: number, bytes: number): Contestant {
  return async (measured) => {
    const { drainMs, addedBytes } = await withDirectory((dataDir) =>
      askProcess<BacklogAnswer>("named/backlog-process", { dataDir, calls, bytes }),
    );
    measured("perSecond", (1000 * calls) / drainMs);
    measured("added", addedBytes / 2 ** 20);
  };
}

/** Linear time means the same rate as that of a smaller backlog. */
function backlogBench(name: string, what: string, calls: number, bytes: number): Bench {
  return {
    name,
    question: `How fast does one agent drain a backlog of ${what} with a dataDir, and how much memory does that add?`,
    metrics: { perSecond: { unit: "1/s", better: "more" }, added: { unit: "MiB", better: "less" } },
    ours: backlog(calls, bytes),
    peers: { "a quarter as many": backlog(calls / 4, bytes) },
  };
}

function bulkBench(work: BulkQuestion["work"], what: string, full: number): Bench {
  const bulk =
    (size: number): Contestant =>
    async (measured) => {
      const { slowestMs, workMs } = await withDirectory((dataDir) =>
        askProcess<BulkAnswer>("named/bulk-process", {
          dataDir,
          work,
          size,
        } satisfies BulkQuestion),
      );
      measured("slowest", slowestMs);
      measured("work", workMs);
    };
  return {
    name: `named.${work}`,
    question: `How long is the slowest call of another agent during ${what}?`,
    metrics: { slowest: { unit: "ms", better: "less" }, work: { unit: "ms", better: "less" } },
    ours: bulk(full),
    peers: { "a tenth of the data": bulk(full / 10) },
  };
}

function transferBench(work: "export" | "import"): Bench {
  const transfer =
    (question: Omit<BulkQuestion, "dataDir">): Contestant =>
    async (measured) => {
      const { slowestMs, workMs, peakBytes } = await withDirectory((dataDir) =>
        askProcess<BulkAnswer>("named/bulk-process", { ...question, dataDir }, LONG_LIMIT_MS),
      );
      measured("peak", peakBytes / 2 ** 20);
      measured("slowest", slowestMs);
      measured("work", workMs);
    };
  return {
    name: `named.${work}`,
    question: `How much memory does an ${work} of many agents take, and how long is the slowest call meanwhile?`,
    metrics: {
      peak: { unit: "MiB", better: "less" },
      slowest: { unit: "ms", better: "less" },
      work: { unit: "ms", better: "less" },
    },
    ours: transfer({ work, size: TRANSFERRED }),
    peers: {
      "a tenth of the data": transfer({ work, size: TRANSFERRED / 10 }),
      "a backup": transfer({ work: "backup", size: TRANSFERRED }),
    },
  };
}

function stored(agents: number): Contestant {
  return async (measured) => {
    const { startMs, rssBytes } = await withDirectory(async (dataDir) => {
      await askProcess("named/stored-process", { dataDir, stored: agents });
      const question = { dataDir, stored: agents, active: ACTIVE };
      return askProcess<StoredAnswer>("named/stored-process", question);
    });
    measured("start", startMs);
    measured("rss", rssBytes / 2 ** 20);
  };
}

function peakBench(
  name: string,
  what: string,
  load: Omit<PeakQuestion, "dataDir" | "hasClient">,
): Bench {
  const peak =
    (hasClient: boolean): Contestant =>
    async (measured) => {
      const bytes = await withDirectory((dataDir) =>
        askProcess<number>("named/peak-process", { ...load, dataDir, hasClient }),
      );
      measured("peak", bytes / 2 ** 20);
    };
  return {
    name,
    question: `How much memory does a mesh take at most while a client ${what}?`,
    metrics: { peak: { unit: "MiB", better: "less" } },
    ours: peak(true),
    peers: { "called from its own process": peak(false) },
  };
}

const SLEEPING_METRICS = {
  rss: { unit: "MiB", better: "less" },
  peak: { unit: "MiB", better: "less" },
  call: { unit: "ms", better: "less" },
  rssRestarted: { unit: "MiB", better: "less" },
  callRestarted: { unit: "ms", better: "less" },
} as const;

function sleeping(runs: number, action: SleepingQuestion["action"] = "sleep"): Contestant {
  return (measured) =>
    withDirectory(async (dataDir) => {
      const ask = (isRestart: boolean): Promise<SleepingAnswer> => {
        const question: SleepingQuestion = {
          dataDir,
          action,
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

function year(action: YearQuestion["action"]): Contestant {
  const question: YearQuestion = { action, days: YEAR_DAYS };
  return async (measured) =>
    measured("cpu", await askProcess<number>("named/year-process", question));
}

/** The root of another built clone, whose own `start-process.js` then takes turns with this one. */
const AGAINST = argument("--against");

function loadsOf(dist: URL): Contestant {
  return async (measured) => {
    const { loads, durable } = await withDirectory((dataDir) =>
      askProcess<LoadsAnswer>("named/loads-process", {
        dataDir,
        agents: LOADED,
        dist: dist.href,
      } satisfies LoadsQuestion),
    );
    measured("loads", loads);
    measured("durable", durable);
  };
}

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
  ...TABLES,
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
  {
    name: "named.loads",
    question:
      "How fast are stored agents loaded, and how fast are sequential calls that wait for the disk?",
    metrics: { loads: { unit: "1/s", better: "more" }, durable: { unit: "1/s", better: "more" } },
    ours: loadsOf(packageUrl("dist")),
    peers: AGAINST ? { "the other build": loadsOf(pathToFileURL(join(AGAINST, "dist"))) } : {},
  },
  {
    name: "named.stored",
    question: "Do start time and memory grow with the number of stored agents?",
    metrics: { start: { unit: "ms", better: "less" }, rss: { unit: "MiB", better: "less" } },
    ours: stored(STORED),
    peers: { "a tenth as many stored": stored(STORED / 10) },
  },
  peakBench("named.peak", "creates twice maxActive small agents", {
    agents: PEAK_AGENTS,
    length: 16,
    rounds: 1,
  }),
  peakBench("named.peak-busy", "keeps changing active agents of 1 kB", {
    agents: ACTIVE,
    length: 960,
    rounds: 4,
  }),
  {
    name: "named.sleeping",
    question: "Do memory and another agent's calls grow with the number of sleeping runs?",
    metrics: SLEEPING_METRICS,
    ours: sleeping(SLEEPING),
    peers: { "a tenth as many": sleeping(SLEEPING / 10), "no runs": sleeping(0) },
  },
  {
    name: "named.waiting",
    question: "Do runs that wait for a signal take more memory than sleeping ones?",
    metrics: SLEEPING_METRICS,
    ours: sleeping(SLEEPING / 10, "receive"),
    peers: { "sleeping runs": sleeping(SLEEPING / 10) },
  },
  {
    name: "named.year",
    question: "How much processor time does a run take to sleep through a year in a test mesh?",
    metrics: { cpu: { unit: "ms", better: "less" } },
    ours: year("sleep"),
    peers: { "a scheduled call": year("plan") },
  },
  bulkBench("backup", "a backup of many stored agents", BACKUP_AGENTS),
  bulkBench("destroy", "the destruction of a large table", DESTROYED_ROWS),
  transferBench("export"),
  transferBench("import"),
  backlogBench("named.backlog", "small one-way calls", BACKLOG_CALLS, 16),
  backlogBench(
    "named.backlog-bytes",
    "calls of 32 KiB",
    (BACKLOG_MIB * 2 ** 20) / LARGE_BYTES,
    LARGE_BYTES,
  ),
];
