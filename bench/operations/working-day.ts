import { type Effect, VALVES } from "../agents/agent-plant.ts";
import { withDirectory } from "../capacity/directory.ts";
import {
  type Bench,
  type Contestant,
  type Measured,
  type Metric,
  median,
  parameter,
} from "../harness/harness.ts";
import { askProcess } from "../harness/processes.ts";
import { erlang, NO_SPINNING } from "../peers/peer-erlang.ts";
import type { Day, DayAnswer, DayQuestion } from "./working-day-process.ts";

/*
 *   29 valves ── a heartbeat every 5 s, and a message at T ──▶ their gateway        × 1,000 lines:
 *             ◀──────────── ten readings a second ────────────                     16,000 messages a second
 *
 *   start ─▶ first ─▶ four more ─▶ warm ─▶ pause ─▶ paused ─▶ one more ─▶ three processes compute ─▶ busy
 *
 * Every agent has a snapshot, the mesh has a data directory, and it chooses each T. The pause is four full collections on
 * each thread, which is what V8 does to an idle heap within minutes. Each `act` has one effect: a tell to its gateway, a tell to
 * any line's gateway, or an event. `effect` and `arrived` are the median and the last time from T until a receiver reads the
 * clock, and `within50` is the share of all valves whose effect took at most 50 ms. `median` is the lateness of the acts
 * themselves, and `wait` the time from the call to T. `cpu` is the share of a core that the steady load takes after the
 * pause, and `peak` the process's resident memory. Each effect is measured with acts at T, and with `aheadMs`.
 *
 * Erlang's processes have the same load, but store nothing. They prepare and answer, and act 150 ms after the last answer.
 * Acts that run ahead use `send_after` with T. One process takes all events.
 */
const LINES = parameter("working-day.* lines of 30 agents", { smoke: 10, full: 1_000 });
const GAP_MS = parameter("working-day.* gap ms", { smoke: 10, full: 1_000 });
const SETTLE_MS = parameter("working-day.* settle ms", { smoke: 10, full: 8_000 });
const ROUNDS: Day["rounds"] = [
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
const AHEAD_MS = parameter("working-day.* ahead ms", { smoke: 50, full: 500 });

const OF_EACH_ROUND: Readonly<Record<string, Metric>> = {
  acted: { unit: "%", better: "more", goal: 100 },
  effect: { unit: "ms", better: "less" },
  arrived: { unit: "ms", better: "less" },
  within50: { unit: "%", better: "more" },
  median: { unit: "ms", better: "less", goal: TOLERANCE_MS },
  wait: { unit: "ms", better: "less" },
};

async function measure(measured: Measured, question: DayQuestion): Promise<void> {
  const { rounds, coreShare, peakBytes } = await askProcess<DayAnswer>(
    "operations/working-day-process",
    question,
  );
  const percent = (valves: number): number => (100 * valves) / (LINES * VALVES);
  for (const [name, round] of Object.entries(REPORTED)) {
    const { lateMs, waitMs, effectsMs } = rounds[round];
    measured(`${name}.acted`, percent(lateMs.length));
    measured(`${name}.effect`, median(effectsMs));
    measured(
      `${name}.arrived`,
      effectsMs.reduce((a, b) => Math.max(a, b), 0),
    );
    measured(`${name}.within50`, percent(effectsMs.filter((ms) => ms <= TOLERANCE_MS).length));
    measured(`${name}.median`, median(lateMs));
    measured(`${name}.wait`, waitMs);
  }
  measured("cpu", 100 * coreShare);
  measured("peak", peakBytes / 2 ** 20);
}

/** Runs a day in Erlang, with these flags of the emulator. A round's metrics begin with its index, as in `0.effect`. */
export function dayInErlang(day: Day, flags: readonly string[] = []): Contestant {
  const { effect, lines, gapMs, settleMs, aheadMs, rounds } = day;
  const args = [lines, gapMs, settleMs, aheadMs, ...rounds];
  return erlang(effect, args, { module: "peers/erlang_day", flags });
}

/** Keeps only the reported rounds of a day in Erlang, under their names. */
function reportedRounds(inErlang: Contestant): Contestant {
  const names = new Map(Object.entries(REPORTED).map(([name, round]) => [String(round), name]));
  return (measured) =>
    inErlang((metric, value) => {
      const [round, key] = metric.split(".");
      if (key === undefined) measured(metric, value);
      else if (names.has(round)) measured(`${names.get(round)}.${key}`, value);
    });
}

const EFFECTS: Readonly<Record<Effect, string>> = {
  tells: "tells within a worker",
  across: "tells across workers",
  events: "events",
};

function workingDay(effect: Effect, aheadMs: number): Bench {
  const acts = aheadMs === 0 ? "acts at T" : `acts ${aheadMs} ms ahead`;
  const day: Day = {
    lines: LINES,
    effect,
    aheadMs,
    rounds: ROUNDS,
    gapMs: GAP_MS,
    settleMs: SETTLE_MS,
  };
  return {
    name: `working-day.${effect}${aheadMs === 0 ? "" : "-ahead"}`,
    question: `How punctual are the ${EFFECTS[effect]} of 30,000 stored agents under load, with ${acts}: at first, after a pause, and next to busy processes?`,
    metrics: {
      ...Object.fromEntries(
        Object.keys(REPORTED).flatMap((name) =>
          Object.entries(OF_EACH_ROUND).map(([key, metric]) => [`${name}.${key}`, metric]),
        ),
      ),
      cpu: { unit: "%", better: "less" },
      peak: { unit: "MiB", better: "less" },
    },
    ours: (measured) =>
      withDirectory((dataDir) => measure(measured, { ...day, runtime: "mesh", dataDir })),
    peers: {
      Erlang: reportedRounds(dayInErlang(day)),
      "Erlang, not spinning": reportedRounds(dayInErlang(day, NO_SPINNING)),
    },
  };
}

/** The main job as it is used: rarely, amid other work, on agents that store their states. */
export const WORKING_DAYS: readonly Bench[] = (Object.keys(EFFECTS) as Effect[]).flatMap(
  (effect) => [workingDay(effect, 0), workingDay(effect, AHEAD_MS)],
);
