import { withDirectory } from "../capacity/directory.ts";
import { type Bench, type Contestant, parameter } from "../harness/harness.ts";
import { askProcess } from "../harness/processes.ts";
import type { ClientsQuestion } from "./server-process.ts";

const SUBSCRIBERS = parameter("allow.event subscribers", { smoke: 10, full: 10_000 });
const WATCHERS = parameter("clients.watch watchers", { smoke: 10, full: 1000 });
const RULE_CALLS = parameter("allow.calls calls a round", { smoke: 128, full: 3840 });
const TIME = { unit: "ms", better: "less" } as const;
/** For each client and event. */
const BYTES = { unit: "B", better: "less" } as const;

function on(
  work: ClientsQuestion["work"],
  kind: ClientsQuestion["kind"],
  size: number,
): Contestant {
  return (measured) =>
    withDirectory(async (dataDir) => {
      const asked: ClientsQuestion = { work, kind, size, dataDir };
      const figures = await askProcess<Record<string, number>>("clients/server-process", asked);
      for (const [metric, value] of Object.entries(figures)) measured(metric, value);
    });
}

/**
 * The benchmarks of `attachMesh`, on a mesh with a data directory. The clients run in a second process, and need
 * 10,100 open files. `time` is the median of 11 times from the call until the last client's handler has run.
 *
 * `allow.*` compare two kinds that differ only in `allow`, which looks the user's team up in the state. The rule
 * should add at most a tenth to a call, and a fifth to the event.
 */
export const CLIENTS: readonly Bench[] = [
  {
    name: "clients.watch",
    question:
      "What does one changed card of a 400 kB board cost, for each of 1,000 watchers and until all have it?",
    metrics: { time: TIME, bytes: { ...BYTES, goal: 300 } },
    ours: on("event", "cards", WATCHERS),
    peers: { "small event": on("event", "room", WATCHERS) },
  },
  {
    name: "allow.calls",
    question:
      "How much does a kind's allow slow a user's durable calls, without a socket to hide it?",
    metrics: { share: { unit: "1", better: "more" } },
    ours: on("calls", "guarded", RULE_CALLS),
    peers: {},
  },
  {
    name: "allow.event",
    question:
      "How much does a kind's allow delay an event for 10,000 users, when it checks each one?",
    metrics: { time: TIME, bytes: BYTES },
    ours: on("event", "guarded", SUBSCRIBERS),
    peers: { "no rule": on("event", "open", SUBSCRIBERS) },
  },
];
