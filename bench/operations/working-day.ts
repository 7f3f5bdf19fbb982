import { VALVES } from "../agents/agent-plant.ts";
import { withDirectory } from "../capacity/directory.ts";
import { type Bench, type Measured, type Metric, median, parameter } from "../harness/harness.ts";
import { askProcess } from "../harness/processes.ts";
import { erlang } from "../peers/peer-erlang.ts";
import type { DayAnswer, DayQuestion } from "./working-day-process.ts";

/*
 *   29 valves ── a heartbeat every 5 s, and a message at T ──▶ their gateway        × 1,000 lines:
 *             ◀──────────── ten readings a second ────────────                     16,000 messages a second
 *
 *   start ─▶ first ─▶ four more ─▶ warm ─▶ pause ─▶ paused ─▶ one more ─▶ three processes compute ─▶ busy
 *
 * Every agent has a snapshot, the mesh has a data directory, and it chooses each T. The pause is four full collections on
 * each thread, which is what V8 does to an idle heap within minutes. Each `act` reads the clock. A median is of the
 * valves that acted, and a share is of all valves. `wait` is the time from the call to T, and `arrived` the time from T
 * until the acts' last message has been handled.
 *
 * Erlang's processes have the same load, but store nothing. They prepare and answer, and T is 150 ms after the last answer.
 */
const LINES = parameter("working-day lines of 30 agents", { smoke: 10, full: 1_000 });
const GAP_MS = parameter("working-day gap ms", { smoke: 10, full: 1_000 });
const SETTLE_MS = parameter("working-day settle ms", { smoke: 10, full: 8_000 });
const ROUNDS: DayQuestion["rounds"] = [
  "start",
  "gap",
  "gap",
  "gap",
  "gap",
  "gap",
  "pause",
  "gap",
  "neighbours",
];
/** The rounds that are reported. */
const REPORTED = { first: 0, warm: 5, paused: 6, busy: 8 };
const TOLERANCE_MS = 50;

const OF_EACH_ROUND: Readonly<Record<string, Metric>> = {
  acted: { unit: "%", better: "more", goal: 100 },
  median: { unit: "ms", better: "less", goal: TOLERANCE_MS },
  within50: { unit: "%", better: "more" },
  wait: { unit: "ms", better: "less" },
  arrived: { unit: "ms", better: "less" },
};

async function measure(measured: Measured, dataDir: string): Promise<void> {
  const question: DayQuestion = {
    lines: LINES,
    rounds: ROUNDS,
    gapMs: GAP_MS,
    settleMs: SETTLE_MS,
    dataDir,
  };
  const { rounds, peakBytes } = await askProcess<DayAnswer>(
    "operations/working-day-process",
    question,
  );
  const percent = (valves: number): number => (100 * valves) / (LINES * VALVES);
  for (const [name, round] of Object.entries(REPORTED)) {
    const { lateMs, waitMs, arrivedMs } = rounds[round];
    measured(`${name}.acted`, percent(lateMs.length));
    measured(`${name}.median`, median(lateMs));
    measured(`${name}.within50`, percent(lateMs.filter((ms) => ms <= TOLERANCE_MS).length));
    measured(`${name}.wait`, waitMs);
    measured(`${name}.arrived`, arrivedMs);
  }
  measured("peak", peakBytes / 2 ** 20);
}

/** The main job as it is used: rarely, amid other work, on agents that store their states. */
export const workingDay: Bench = {
  name: "working-day",
  question:
    "How punctual are 30,000 stored agents under load: at first, after a pause, and next to busy processes?",
  metrics: {
    ...Object.fromEntries(
      Object.keys(REPORTED).flatMap((name) =>
        Object.entries(OF_EACH_ROUND).map(([key, metric]) => [`${name}.${key}`, metric]),
      ),
    ),
    peak: { unit: "MiB", better: "less" },
  },
  ours: (measured) => withDirectory((dataDir) => measure(measured, dataDir)),
  peers: { Erlang: erlang("day", [LINES, GAP_MS, SETTLE_MS], { module: "peers/erlang_day" }) },
};
