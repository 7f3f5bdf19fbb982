import { VALVES } from "./agents/agent-plant.ts";
import { withDirectory } from "./capacity/directory.ts";
import { type Bench, type Contestant, median, parameter } from "./harness/harness.ts";
import { askProcess } from "./harness/processes.ts";
import { dayInErlang } from "./operations/working-day.ts";
import type { Day, DayAnswer, DayRuntime } from "./operations/working-day-process.ts";
import { NO_SPINNING } from "./peers/peer-erlang.ts";
import { inErlang, inNode } from "./workloads/contestants.ts";
import { BEATS, HEARTBEATS } from "./workloads/index.ts";

/*
 * The table of the README. Each contestant runs two programs, each in a fresh process:
 *
 * - `workload.heartbeats` gives `heartbeats`. No contestant stores anything.
 * - A short `working-day.across` gives `cpu` and `lateness`. Only the mesh stores its states.
 *
 *     start ─▶ 5 s ─▶ a cascade ─▶ pause ─▶ 5 s, for `cpu` ─▶ a cascade, for `lateness`
 *
 * The cascade follows a pause, because that is the usual state of a process that runs for days and rarely cascades. The acts run
 * at T, because `aheadMs` is not a default. Each act tells the gateway of any line, so that messages cross threads. `lateness`
 * is the median time from T until that gateway reads the clock. A valve that has not acted counts as infinitely late.
 *
 * Erlang's schedulers do not spin during the day, because spinning would count as processor time.
 */
const DAY: Day = {
  lines: parameter("headline lines of 30 agents", { smoke: 10, full: 1_000 }),
  effect: "across",
  aheadMs: 0,
  rounds: ["start", "pause"],
  gapMs: parameter("headline gap ms", { smoke: 100, full: 500 }),
  // One period of the valves' heartbeats: the load is complete after the first, and the second measures each valve once.
  settleMs: parameter("headline settle ms", { smoke: 100, full: 5_000 }),
};
const REPORTED_ROUND = DAY.rounds.indexOf("pause");
const HEARTBEAT_RATE = { ...BEATS, name: "heartbeats" };

function dayInNode(runtime: DayRuntime): Contestant {
  return async (measured) => {
    const { rounds, coreShare } = await askProcess<DayAnswer>("operations/working-day-process", {
      ...DAY,
      ...runtime,
    });
    const { effectsMs } = rounds[REPORTED_ROUND];
    const missing = Array(DAY.lines * VALVES - effectsMs.length).fill(Number.POSITIVE_INFINITY);
    measured("cpu", 100 * coreShare);
    measured("lateness", median(effectsMs.concat(missing)));
  };
}

const dayOnMesh: Contestant = (measured) =>
  withDirectory((dataDir) => dayInNode({ runtime: "mesh", dataDir })(measured));

const dayOnErlang: Contestant = (measured) =>
  dayInErlang(
    DAY,
    NO_SPINNING,
  )((metric, value) => {
    if (metric === "cpu") measured("cpu", value);
    if (metric === `${REPORTED_ROUND}.effect`) measured("lateness", value);
  });

function both(heartbeats: Contestant, day: Contestant): Contestant {
  return async (measured) => {
    await heartbeats(measured);
    await day(measured);
  };
}

function heartbeatsOn(runtime: "mesh" | "nact" | "postMessage"): Contestant {
  return inNode({ runtime, workload: HEARTBEATS }, HEARTBEAT_RATE);
}

/** The three figures of the README, for the mesh and its three peers. */
export const headline: Bench = {
  name: "headline",
  question:
    "How do 30,000 agents compare with nact, plain postMessage and Erlang in heartbeats, processor time and lateness at T?",
  metrics: {
    heartbeats: { ...BEATS.metric, label: "heartbeats a second" },
    cpu: { unit: "%", better: "less", label: "share of a core at 16,000 messages a second" },
    lateness: { unit: "ms", better: "less", label: "median lateness at T" },
  },
  ours: both(heartbeatsOn("mesh"), dayOnMesh),
  peers: {
    nact: both(heartbeatsOn("nact"), dayInNode({ runtime: "nact" })),
    postMessage: both(heartbeatsOn("postMessage"), dayInNode({ runtime: "postMessage" })),
    Erlang: both(inErlang(HEARTBEATS, HEARTBEAT_RATE), dayOnErlang),
  },
};
