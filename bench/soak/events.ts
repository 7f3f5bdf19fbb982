import { type Bench, parameter } from "../harness/harness.ts";
import { EVENTS, type SoakEvent } from "./event-table.ts";
import type { EventsAnswer, EventsQuestion } from "./events-process.ts";
import { askInDirectory } from "./in-directory.ts";

/*
 *   290 stored fixed agents, and named ones                               (a process for each event)
 *   warm-up │ run 1 │ run 2 … run 9 │ run 10
 *             early                   late
 *
 * Heaps are those of the main thread and the workers, after full collections. Disk and processor time are for one event.
 */
const MIB = 2 ** 20;
/** Compiled code and caches may add this much to the heaps, MiB. */
const SLACK_MIB = 2;
const LIMIT_MS = 900_000;

function soakOf([event, { what, perRun = 10_000, keptMib = 0 }]: [string, SoakEvent]): Bench {
  const name = `soak.${event}`;
  const question: Omit<EventsQuestion, "directory"> = {
    event,
    perRun: parameter(`${name} events in a run`, { smoke: Math.ceil(perRun / 500), full: perRun }),
    runs: parameter(`${name} runs`, { smoke: 2, full: 10 }),
    settleMs: parameter(`${name} settle ms`, { smoke: 0, full: 8000 }),
  };
  return {
    name,
    question: `Does anything grow with the number of ${what}?`,
    metrics: {
      "heaps.early": { unit: "MiB", better: "less" },
      "heaps.late": { unit: "MiB", better: "less" },
      "heaps.growth": { unit: "MiB", better: "less", goal: SLACK_MIB + keptMib },
      "descriptors.early": { unit: "1", better: "less" },
      "descriptors.growth": { unit: "1", better: "less", goal: 0 },
      "disk.early": { unit: "B", better: "less" },
      "disk.late": { unit: "B", better: "less" },
      "cpu.early": { unit: "µs", better: "less" },
      "cpu.late": { unit: "µs", better: "less" },
      "cpu.ratio": { unit: "1", better: "less", goal: 1.5 },
    },
    ours: async (measured) => {
      const { early, late } = await askInDirectory<EventsAnswer>(
        "soak/events-process",
        question,
        LIMIT_MS,
      );
      for (const [when, run] of Object.entries({ early, late })) {
        measured(`heaps.${when}`, run.heapBytes / MIB);
        measured(`disk.${when}`, run.diskBytes);
        measured(`cpu.${when}`, run.coreMs * 1000);
      }
      measured("heaps.growth", (late.heapBytes - early.heapBytes) / MIB);
      measured("descriptors.early", early.descriptors);
      measured("descriptors.growth", late.descriptors - early.descriptors);
      measured("cpu.ratio", late.coreMs / early.coreMs);
    },
    peers: {},
  };
}

/** One benchmark for each event. */
export const SOAK_EVENTS: readonly Bench[] = Object.entries(EVENTS).map(soakOf);
