import { type Bench, parameter } from "../harness/harness.ts";
import { askProcess } from "../harness/processes.ts";
import type { FleetAnswer, FleetQuestion } from "./fleet-process.ts";

const SITES = parameter("members sites", { smoke: 1, full: 100 });
const ROUNDS = parameter("members readings", { smoke: 1, full: 40 });
const LIMIT_MS = 300_000;
const MIB = 1024 * 1024;

function run(way: FleetQuestion["way"], sites = SITES, rounds = ROUNDS): Promise<FleetAnswer> {
  return askProcess("members/fleet-process", { way, sites, rounds }, LIMIT_MS);
}

/** 20,000 stored sensors get readings by name: as members, with an idle timer, and as fixed agents. Each fleet has its own process. */
export const members: Bench = {
  name: "members",
  question: "What does a member cost, compared with an agent that the tree declares?",
  metrics: {
    reading: { unit: "µs", better: "less" },
    "reading.of-fixed": { unit: "1", better: "less", goal: 1.25 },
    "reading.with-idle": { unit: "1", better: "less", goal: 1.25 },
    "memory.of-fixed": { unit: "1", better: "less", goal: 1.2 },
    "memory.vacant": { unit: "MiB", better: "less", goal: 40 },
    adds: { unit: "ms", better: "less" },
    "adds.tenfold": { unit: "1", better: "less", goal: 12 },
  },
  async ours(measured) {
    const [fixed, added, idle] = [await run("fixed"), await run("members"), await run("idle")];
    measured("reading", added.readingUs);
    measured("reading.of-fixed", added.readingUs / fixed.readingUs);
    measured("reading.with-idle", idle.readingUs / added.readingUs);
    measured("memory.of-fixed", added.rssBytes / fixed.rssBytes);
    // Two sites start two workers, as a hundred do.
    const [few, many] = [await run("vacant", 2), await run("vacant")];
    measured("memory.vacant", (many.rssBytes - few.rssBytes) / MIB);
    measured("adds", added.addsMs);
    measured("adds.tenfold", (await run("members", 10 * SITES, 1)).addsMs / added.addsMs);
  },
  peers: {},
};
