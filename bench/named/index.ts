import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Bench, type Contestant, parameter } from "../harness.ts";
import { askProcess } from "../processes.ts";
import type { BacklogAnswer } from "./backlog-process.ts";
import type { CallsQuestion } from "./calls-process.ts";
import type { StoredAnswer } from "./stored-process.ts";

const OUTSTANDING = parameter("named.calls outstanding", { smoke: 20, full: 1_000 });
const EACH = parameter("named.calls each", { smoke: 5, full: 100 });
const DURABLE_OUTSTANDING = parameter("named.durable outstanding", { smoke: 20, full: 1_000 });
const DURABLE_EACH = parameter("named.durable each", { smoke: 2, full: 40 });
const STORED = parameter("named.stored agents", { smoke: 2_000, full: 1_000_000 });
const ACTIVE = parameter("named.stored active", { smoke: 50, full: 30_000 });
const BACKLOG_CALLS = parameter("named.backlog calls", { smoke: 4_000, full: 1_000_000 });
const BACKLOG_MIB = parameter("named.backlog-bytes MiB", { smoke: 8, full: 1_024 });
const LARGE_BYTES = 32 * 1024;

function backlog(calls: number, bytes: number): Contestant {
  return async (measured) => {
    const dataDir = mkdtempSync(join(tmpdir(), "mesh-30k-bench-"));
    try {
      const { drainMs, addedBytes } = await askProcess<BacklogAnswer>("named/backlog-process", {
        dataDir,
        calls,
        bytes,
      });
      measured("perSecond", (1000 * calls) / drainMs);
      measured("added", addedBytes / 2 ** 20);
    } finally {
      rmSync(dataDir, { recursive: true, force: true });
    }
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

function stored(agents: number): Contestant {
  return async (measured) => {
    const dataDir = mkdtempSync(join(tmpdir(), "mesh-30k-bench-"));
    try {
      await askProcess("named/stored-process", { dataDir, stored: agents });
      const question = { dataDir, stored: agents, active: ACTIVE };
      const { startMs, rssBytes } = await askProcess<StoredAnswer>(
        "named/stored-process",
        question,
      );
      measured("start", startMs);
      measured("rss", rssBytes / 2 ** 20);
    } finally {
      rmSync(dataDir, { recursive: true, force: true });
    }
  };
}

function calls(runtime: CallsQuestion["runtime"], counters: number, each: number): Contestant {
  return async (measured) =>
    measured("perSecond", await askProcess("named/calls-process", { runtime, counters, each }));
}

/** The benchmarks of named agents. */
export const NAMED: readonly Bench[] = [
  {
    name: "named.calls",
    question:
      "How many state-changing calls a second do active named agents take, without a dataDir?",
    metrics: { perSecond: { unit: "1/s", better: "more" } },
    ours: calls("named", OUTSTANDING, EACH),
    peers: {
      "mesh.ask": calls("ask", OUTSTANDING, EACH),
      "mesh.ask without snapshot": calls("ask without snapshot", OUTSTANDING, EACH),
    },
  },
  {
    name: "named.durable",
    question: "How many state-changing calls a second are on disk when they resolve?",
    metrics: { perSecond: { unit: "1/s", better: "more" } },
    ours: calls("named on disk", DURABLE_OUTSTANDING, DURABLE_EACH),
    peers: { "SQLite, one transaction a call": calls("SQLite", DURABLE_OUTSTANDING, 1) },
  },
  {
    name: "named.stored",
    question: "Do start time and memory grow with the number of stored agents?",
    metrics: { start: { unit: "ms", better: "less" }, rss: { unit: "MiB", better: "less" } },
    ours: stored(STORED),
    peers: { "a tenth as many stored": stored(STORED / 10) },
  },
  backlogBench("named.backlog", "small one-way calls", BACKLOG_CALLS, 16),
  backlogBench(
    "named.backlog-bytes",
    "calls of 32 KiB",
    (BACKLOG_MIB * 2 ** 20) / LARGE_BYTES,
    LARGE_BYTES,
  ),
];
