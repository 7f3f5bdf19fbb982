import { type Bench, parameter } from "../harness/harness.ts";
import { askProcess } from "../harness/processes.ts";
import type { IdleAnswer, IdleQuestion } from "./idle-process.ts";

/*
 *   30,000 agents, a heartbeat each 5 s, and nothing else to do          (a process of its own)
 */
const QUESTION: IdleQuestion = {
  topology: { sectors: parameter("idle sectors of 300 agents", { smoke: 2, full: 100 }) },
  heartbeatMs: parameter("idle heartbeat ms", { smoke: 250, full: 5_000 }),
  // V8 takes some ten seconds to collect the garbage of start-up, which is not a cost of being idle.
  settleMs: parameter("idle settle ms", { smoke: 100, full: 20_000 }),
  windowMs: parameter("idle window ms", { smoke: 500, full: 10_000 }),
};
const TEN_AGENTS: IdleQuestion = {
  ...QUESTION,
  topology: { sectors: 1, clustersPerSector: 1, agentsPerCluster: 10 },
};
const MIB = 1024 * 1024;

export const idle: Bench = {
  name: "idle",
  question: "How much CPU and memory does an idle mesh of 30,000 agents use, and one of ten?",
  metrics: {
    cpu: { unit: "%", better: "less", goal: 0.5 },
    rss: { unit: "MiB", better: "less", goal: 150 },
    "cpu.ten": { unit: "%", better: "less", goal: 0.2 },
    "rss.ten": { unit: "MiB", better: "less" },
  },
  ours: async (measured) => {
    for (const [suffix, question] of Object.entries({ "": QUESTION, ".ten": TEN_AGENTS })) {
      const { cpu, rssBytes } = await askProcess<IdleAnswer>("capacity/idle-process", question);
      measured(`cpu${suffix}`, cpu);
      measured(`rss${suffix}`, rssBytes / MIB);
    }
  },
  peers: {},
};
