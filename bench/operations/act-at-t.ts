import { withDirectory } from "../capacity/directory.ts";
import { type Bench, type Measured, median, parameter } from "../harness/harness.ts";
import { askProcess } from "../harness/processes.ts";
import { erlang } from "../peers/peer-erlang.ts";
import type { ActAnswer, ActQuestion } from "./act-at-t-process.ts";

/*
 *   start ─▶ cascade ─▶ each agent's `act` reads the clock ─▶ ask all for their readings ─▶ pause ─▶ cascade …
 */
const QUESTION: ActQuestion = {
  sectors: parameter("act-at-t sectors of 300 agents", { smoke: 2, full: 100 }),
  rounds: parameter("act-at-t cascades", { smoke: 2, full: 6 }),
  pauseMs: parameter("act-at-t pause ms", { smoke: 10, full: 1_000 }),
};
const AGENTS_PER_SECTOR = 300;
const TOLERANCE_MS = 50;

async function measure(measured: Measured, question: ActQuestion): Promise<void> {
  const [first, ...later] = await askProcess<ActAnswer>("operations/act-at-t-process", question);
  measured("first.median", median(first));
  measured("first.within50", punctualPercent(first));
  measured("later.median", median(later.flat()));
  measured("later.within50", punctualPercent(later.flat()));
}

function punctualPercent(lateMs: readonly number[]): number {
  return (100 * lateMs.filter((ms) => ms <= TOLERANCE_MS).length) / lateMs.length;
}

function metrics(firstMs: number, laterPercent: number): Bench["metrics"] {
  return {
    "first.median": { unit: "ms", better: "less", goal: firstMs },
    "first.within50": { unit: "%", better: "more" },
    "later.median": { unit: "ms", better: "less" },
    "later.within50": { unit: "%", better: "more", goal: laterPercent },
  };
}

/** The main job, timed by the agents themselves. */
export const fixedActAtT: Bench = {
  name: "act-at-t",
  question: "How long after T do 30,000 fixed agents act, right after the start and later?",
  metrics: metrics(50, 95),
  ours: (measured) => measure(measured, QUESTION),
  peers: {
    Erlang: erlang("act", [QUESTION.sectors * AGENTS_PER_SECTOR, QUESTION.rounds], {
      module: "peers/erlang_timers",
    }),
  },
};

/** The same with states that survive a crash. */
export const savedActAtT: Bench = {
  name: "act-at-t-disk",
  question: "How long after T do they act if they have snapshots and a dataDir?",
  metrics: metrics(75, 90),
  ours: (measured) => withDirectory((dataDir) => measure(measured, { ...QUESTION, dataDir })),
  peers: {},
};
