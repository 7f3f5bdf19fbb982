import { withDirectory } from "../capacity/directory.ts";
import { type Bench, type Measured, median, parameter } from "../harness/harness.ts";
import { askProcess } from "../harness/processes.ts";
import { erlang } from "../peers/peer-erlang.ts";
import type { ActQuestion, ActRound } from "./act-at-t-process.ts";

/*
 *   start ─▶ cascade ─▶ each agent's `act` reads the clock ─▶ ask all for their readings ─▶ pause ─▶ cascade …
 *
 * The mesh runs in a fresh process, and chooses T. A run fails if an agent acts before T, or if a result's `ready` is
 * not the number that acted. `first` is the first cascade, and `later` all others together. `wait` is the time from the
 * call to T. A median is of the agents that acted, and a share is of all agents. In Erlang, each process sets a timer for T.
 */
const QUESTION: ActQuestion = {
  agent: "agent-act",
  sectors: parameter("act-at-t sectors of 300 agents", { smoke: 2, full: 100 }),
  rounds: parameter("act-at-t cascades", { smoke: 2, full: 8 }),
  pauseMs: parameter("act-at-t pause ms", { smoke: 10, full: 1_000 }),
};
const AGENTS_PER_SECTOR = 300;
const TOLERANCE_MS = 50;

async function measure(measured: Measured, question: ActQuestion): Promise<void> {
  const [first, ...later] = await askProcess<ActRound[]>("operations/act-at-t-process", question);
  const laterMs = later.flatMap(({ lateMs }) => lateMs);
  const agents = question.sectors * AGENTS_PER_SECTOR;
  measured("first.acted", (100 * first.lateMs.length) / agents);
  measured("first.median", median(first.lateMs));
  measured("first.within50", punctualPercent(first.lateMs, agents));
  measured("later.wait", median(later.map(({ waitMs }) => waitMs)));
  measured("later.acted", (100 * laterMs.length) / (agents * later.length));
  measured("later.median", median(laterMs));
  measured("later.within50", punctualPercent(laterMs, agents * later.length));
}

function punctualPercent(lateMs: readonly number[], agents: number): number {
  return (100 * lateMs.filter((ms) => ms <= TOLERANCE_MS).length) / agents;
}

function metrics(firstMs: number, laterPercent: number): Bench["metrics"] {
  return {
    "first.acted": { unit: "%", better: "more", goal: 100 },
    "first.median": { unit: "ms", better: "less", goal: firstMs },
    "first.within50": { unit: "%", better: "more" },
    "later.wait": { unit: "ms", better: "less" },
    "later.acted": { unit: "%", better: "more", goal: 100 },
    "later.median": { unit: "ms", better: "less" },
    "later.within50": { unit: "%", better: "more", goal: laterPercent },
  };
}

/** The main job, timed by the agents themselves. Erlang's processes prepare and answer, and T is 150 ms after the last answer. */
export const tellingActAtT: Bench = {
  name: "act-at-t-tells",
  question: "How soon is T, and how punctual are 30,000 fixed agents whose acts send a message?",
  metrics: metrics(75, 95),
  ours: (measured) => measure(measured, { ...QUESTION, agent: "agent-act-tell" }),
  peers: {
    Erlang: erlang("tell", [QUESTION.sectors * AGENTS_PER_SECTOR, QUESTION.rounds], {
      module: "peers/erlang_timers",
    }),
  },
};

/** The same with the work of a slow machine before T. */
export const computingActAtT: Bench = {
  name: "act-at-t-computes",
  question: "How soon is T, and how punctual are they if each computes for 60 µs to prepare?",
  metrics: metrics(75, 95),
  ours: (measured) => measure(measured, { ...QUESTION, agent: "agent-act-compute" }),
  peers: {},
};

/** The same with acts that only read the clock. Erlang's processes are told a T that is a second away. */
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
  ours: (measured) =>
    withDirectory((dataDir) =>
      measure(measured, { ...QUESTION, agent: "agent-act-saved", dataDir }),
    ),
  peers: {},
};
