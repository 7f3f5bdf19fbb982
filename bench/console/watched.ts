import { type Bench, parameter } from "../harness/harness.ts";
import { askProcess } from "../harness/processes.ts";
import type { WatchedAnswer, WatchedQuestion } from "./watched-process.ts";

/*
 *   30,000 agents, a heartbeat each 5 s ─┬▶ feed ───▶ one page      (mesh, page and top in processes of their own)
 *                                        └▶ socket ─▶ top
 */
const QUESTION: WatchedQuestion = {
  sectors: parameter("watched sectors of 300 agents", { smoke: 2, full: 100 }),
  heartbeatMs: parameter("watched heartbeat ms", { smoke: 250, full: 5_000 }),
  settleMs: parameter("watched settle ms", { smoke: 100, full: 20_000 }),
  windowMs: parameter("watched window ms", { smoke: 1_000, full: 10_000 }),
};

export const watched: Bench = {
  name: "watched",
  question: "What does an open dashboard or top cost, and how soon does it show data?",
  metrics: {
    cpu: { unit: "%", better: "less", goal: 5 },
    cpuAfter: { unit: "%", better: "less", goal: 1 },
    frames: { unit: "1/s", better: "more", goal: 10 },
    bytesPerSecond: { unit: "B", better: "less" },
    first: { unit: "ms", better: "less", goal: 1_000 },
    topFirst: { unit: "ms", better: "less", goal: 1_000 },
    beats: { unit: "1/s", better: "more" },
    // Heartbeats run in rounds of 250 ms, so one round more or less in a window is 5 %.
    beatsWatched: { unit: "1", better: "more", goal: 0.95 },
    beatsAfter: { unit: "1", better: "more", goal: 0.95 },
  },
  ours: async (measured) => {
    const seen = await askProcess<WatchedAnswer>("console/watched-process", QUESTION);
    measured("cpu", seen.cpu);
    measured("cpuAfter", seen.cpuAfter);
    measured("frames", seen.framesPerSecond);
    measured("bytesPerSecond", seen.bytesPerSecond);
    measured("first", seen.firstMs);
    measured("topFirst", seen.topFirstMs);
    measured("beats", seen.beatsPerSecond);
    measured("beatsWatched", seen.beatsWatched);
    measured("beatsAfter", seen.beatsAfter);
  },
  peers: {},
};
