import { argument, type Bench, parameter } from "../harness/harness.ts";
import { askInDirectory } from "./in-directory.ts";
import type { LoadAnswer, LoadQuestion } from "./load-process.ts";

/*
 *   30,000 stored fixed agents and 1,000 named ones                       (a process of its own)
 *   each second   100 asks, which count, tell, start a timer, emit or spawn a child; 10 named calls
 *   each minute   a crash, a conflict that is then decided, and a cascade on 29,000 agents
 *
 * No garbage collection is forced, so the memory is what an operator would see.
 */
const MINUTES = Number(
  argument("--minutes") ?? parameter("soak.load minutes", { smoke: 2, full: 2 }),
);
const SIZES: Omit<LoadQuestion, "directory"> = {
  clusters: parameter("soak.load clusters of 30 agents", { smoke: 10, full: 1000 }),
  roundMs: parameter("soak.load round ms", { smoke: 100, full: 1000 }),
  roundsPerLine: parameter("soak.load rounds of a minute", { smoke: 3, full: 60 }),
  lines: MINUTES,
};
const MIB = 2 ** 20;
const START_AND_STOP_MS = 240_000;

/** How long the load of `soak.load` lasts, ms. */
export const SOAK_LOAD_MS: number = SIZES.lines * SIZES.roundsPerLine * SIZES.roundMs;

/** Runs for `--minutes`, and prints the memory each minute. */
export const soakLoad: Bench = {
  name: "soak.load",
  question: "Where does the memory of a mesh end under a light mixed load?",
  metrics: {
    "rss.first": { unit: "MiB", better: "less" },
    "rss.half": { unit: "MiB", better: "less" },
    "rss.last": { unit: "MiB", better: "less" },
    peak: { unit: "MiB", better: "less" },
    cpu: { unit: "%", better: "less" },
  },
  ours: async (measured) => {
    const { rssBytes, peakBytes, cores } = await askInDirectory<LoadAnswer>(
      "soak/load-process",
      SIZES,
      SOAK_LOAD_MS + START_AND_STOP_MS,
    );
    measured("rss.first", rssBytes[0] / MIB);
    measured("rss.half", rssBytes[(MINUTES - 1) >> 1] / MIB);
    measured("rss.last", rssBytes[MINUTES - 1] / MIB);
    measured("peak", peakBytes / MIB);
    measured("cpu", 100 * cores);
  },
  peers: {},
};
