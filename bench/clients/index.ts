import { withDirectory } from "../capacity/directory.ts";
import { type Bench, type Contestant, parameter } from "../harness/harness.ts";
import { askProcess } from "../harness/processes.ts";
import type { ClientsQuestion } from "./server-process.ts";

const SIZES = {
  event: parameter("clients.event subscribers", { smoke: 10, full: 10_000 }),
  calls: parameter("clients.calls calls", { smoke: 128, full: 60_000 }),
  idle: parameter("clients.idle connections", { smoke: 200, full: 10_000 }),
};
const WATCHERS = parameter("clients.watch watchers", { smoke: 10, full: 1000 });
const RULE_CALLS = parameter("allow.calls calls a round", { smoke: 128, full: 3840 });
const SETTLE_MS = parameter("clients.idle settling ms", { smoke: 0, full: 7_000 });
const TIME = { unit: "ms", better: "less" } as const;
/** For each client and event. */
const BYTES = { unit: "B", better: "less" } as const;

function on(
  server: ClientsQuestion["server"],
  work: ClientsQuestion["work"],
  kind: ClientsQuestion["kind"] = "room",
  size: number = SIZES[work],
): Contestant {
  return (measured) =>
    withDirectory(async (dataDir) => {
      const asked: ClientsQuestion = {
        server,
        work,
        kind,
        size,
        settleMs: SETTLE_MS,
        dataDir,
      };
      const figures = await askProcess<Record<string, number>>("clients/server-process", asked);
      for (const [metric, value] of Object.entries(figures)) measured(metric, value);
    });
}

/** The benchmarks of `attachMesh`, on a mesh with a data directory. Each server has its own client library. */
export const CLIENTS: readonly Bench[] = [
  {
    name: "clients.event",
    question: "How long does one event take to reach the handlers of 10,000 subscribers?",
    metrics: { time: TIME, bytes: BYTES },
    ours: on("mesh", "event"),
    peers: { "bare ws": on("ws", "event"), "Socket.IO": on("socket.io", "event") },
  },
  {
    name: "clients.watch",
    question:
      "What does one changed card of a 400 kB board cost, for each of 1,000 watchers and until all have it?",
    metrics: { time: TIME, bytes: { ...BYTES, goal: 300 } },
    ours: on("mesh", "event", "cards", WATCHERS),
    peers: { "small event": on("mesh", "event", "room", WATCHERS) },
  },
  {
    name: "clients.calls",
    question: "How many durable calls a second does one connection carry, with 128 outstanding?",
    metrics: { perSecond: { unit: "1/s", better: "more" } },
    ours: on("mesh", "calls"),
    peers: { "in process": on("embedded", "calls") },
  },
  {
    name: "allow.calls",
    question:
      "How much does a kind's allow slow a user's durable calls, without a socket to hide it?",
    metrics: { share: { unit: "1", better: "more" } },
    ours: on("embedded", "calls", "guarded", RULE_CALLS),
    peers: {},
  },
  {
    name: "allow.event",
    question: "How much does it delay an event for 10,000 users, when it checks each one?",
    metrics: { time: TIME, bytes: BYTES },
    ours: on("mesh", "event", "guarded"),
    peers: { "no rule": on("mesh", "event", "open") },
  },
  {
    name: "clients.idle",
    question: "How much of the server's memory does an idle, authenticated connection take?",
    metrics: { heap: { unit: "B", better: "less" }, rss: { unit: "B", better: "less" } },
    ours: on("mesh", "idle"),
    peers: { "bare ws": on("ws", "idle") },
  },
];
