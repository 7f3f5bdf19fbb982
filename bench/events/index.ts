import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Bench, parameter } from "../harness/harness.ts";
import { askProcess } from "../harness/processes.ts";
import type { OutageAnswer, OutageQuestion } from "./outage-process.ts";

const CLUSTERS = parameter("event-backlog clusters", { smoke: 4, full: 1000 });
const READINGS = parameter("event-backlog readings", { smoke: 3, full: 34 });
const REST_MS = parameter("event-backlog rest ms", { smoke: 1, full: 60_000 });
const LIMIT_MS = 900_000;
const MIB = 1024 * 1024;

/** Runs one process after another on a new directory. */
async function runAll(...listeners: OutageQuestion["listener"][]): Promise<OutageAnswer[]> {
  const directory = mkdtempSync(join(tmpdir(), "events-"));
  const answers: OutageAnswer[] = [];
  try {
    for (const listener of listeners) {
      const run: OutageQuestion = {
        directory,
        clusters: CLUSTERS,
        readings: READINGS,
        restMs: REST_MS,
        listener,
      };
      answers.push(await askProcess("events/outage-process", run, LIMIT_MS));
    }
    return answers;
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

/** A million events of 30,000 stored agents wait for a listener that is down, and arrive after a restart. */
export const eventBacklog: Bench = {
  name: "event-backlog",
  question: "What does a backlog of events cost, compared with a listener that works?",
  metrics: {
    "peak.working": { unit: "MiB", better: "less" },
    "peak.more": { unit: "MiB", better: "less", goal: 200 },
    "waiting.more": { unit: "MiB", better: "less", goal: 200 },
    "peak.restart": { unit: "MiB", better: "less" },
    "start-and-drain": { unit: "ms", better: "less" },
  },
  async ours(measured) {
    const [working] = await runAll("works");
    const [failing, restart] = await runAll("fails", "catches up");
    measured("peak.working", working.peakBytes / MIB);
    measured("peak.more", (failing.peakBytes - working.peakBytes) / MIB);
    measured("waiting.more", failing.addedBytes / MIB);
    measured("peak.restart", restart.peakBytes / MIB);
    measured("start-and-drain", restart.elapsedMs);
  },
  peers: {},
};
