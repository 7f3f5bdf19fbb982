import { withDirectory } from "../capacity/directory.ts";
import { type Bench, parameter } from "../harness/harness.ts";
import { duration, inErlang, inNode, metricsOf, type Reading, rate } from "./contestants.ts";
import { GROUP, type Workload } from "./workload.ts";

function bench(
  name: string,
  question: string,
  workload: Workload,
  reading: Reading,
  { versusUnsigned = false, versusBareLoop = false } = {},
): Bench {
  return {
    name: `workload.${name}`,
    question,
    metrics: metricsOf(reading),
    ours: inNode({ runtime: "mesh", workload }, reading),
    peers: {
      ...(versusUnsigned && {
        'trust "off"': inNode({ runtime: "unsigned mesh", workload }, reading),
      }),
      nact: inNode({ runtime: "nact", workload }, reading),
      Erlang: inErlang(workload, reading),
      ...(versusBareLoop && { "bare loop": inNode({ runtime: "bare loop", workload }, reading) }),
    },
  };
}

const size = (name: string, smoke: number, full: number): number =>
  parameter(`workload.${name}`, { smoke, full });

const ASKS = size("ask asks", 100, 10_000);
const PACED_ASKS = size("ask-paced asks", 20, 2_000);
const HOPS = size("ping-pong hops", 500, 600_000);
const CROSS_HOPS = size("ping-pong-cross hops", 100, 100_000);
const MESSAGES = size("counter messages", 1_000, 500_000);
const TEXTS = size("tell-text messages", 20, 5_000);
const TASKS = size("delegate tasks", 50, 10_000);
const LEADS = size("heartbeats leads", 10, 1_000);
const POLLS = size("heartbeats rounds", 2, 20);
const SECTORS = size("cascade sectors", 2, 100);
const CASCADES = size("cascade rounds", 2, 20);

const PACED: Workload = { kind: "paced", pauseMs: 2, asks: PACED_ASKS };
const WAIT = duration("µs", 1);
const PER_TEXT = duration("µs", TEXTS);
const PER_TASK = duration("µs", TASKS);
/** 1,000 leads poll 30 members each, as fast as they can. */
export const HEARTBEATS: Workload = { kind: "heartbeats", leads: LEADS, rounds: POLLS };
/** The heartbeats a second of `HEARTBEATS`. */
export const BEATS: Reading = rate(LEADS * GROUP * POLLS);

/**
 * The classic actor workloads, through the public API with default options. Each contestant runs in a fresh process,
 * which reports the median of the last four of eight runs; `ask-paced` reports that of the later half of its asks.
 * The peer `bare loop` is an upper limit for a runtime in Node; see `on-bare-loop.ts`.
 */
export const WORKLOADS: readonly Bench[] = [
  bench(
    "ask",
    "How long does one mesh.ask take when no other is outstanding?",
    { kind: "asks", actors: 1, each: ASKS },
    duration("µs", ASKS),
    { versusUnsigned: true },
  ),
  {
    name: "workload.ask-paced",
    question: "How long does one mesh.ask take after a pause of 2 ms, as a server sends them?",
    metrics: metricsOf(WAIT),
    ours: inNode({ runtime: "mesh", workload: PACED }, WAIT),
    peers: {
      Erlang: inErlang(PACED, WAIT),
      piscina: inNode({ runtime: "piscina", workload: PACED }, WAIT),
    },
  },
  bench(
    "ping-pong-cross",
    "How many messages a second do two actors on different threads exchange?",
    { kind: "ring", actors: 2, threads: 2, hops: CROSS_HOPS },
    rate(CROSS_HOPS),
    { versusUnsigned: true },
  ),
  bench(
    "ping-pong",
    "How many messages a second do two actors on one thread exchange?",
    { kind: "ring", actors: 2, threads: 1, hops: HOPS },
    rate(HOPS),
    { versusBareLoop: true },
  ),
  bench(
    "counter",
    "How many messages a second does a producer get to a counter on another thread?",
    { kind: "counter", messages: MESSAGES },
    rate(MESSAGES),
  ),
  {
    name: "workload.tell-text",
    question:
      "How long does each of a stream of tells of 34 kB of Cyrillic text take to another thread?",
    metrics: metricsOf(PER_TEXT),
    ours: inNode(
      { runtime: "text mesh", workload: { kind: "counter", messages: TEXTS } },
      PER_TEXT,
    ),
    peers: {},
  },
  {
    name: "workload.delegate",
    question: "How long does one mesh.delegate to 32 agents take when no other is outstanding?",
    metrics: metricsOf(PER_TASK),
    ours: inNode(
      { runtime: "mesh", workload: { kind: "delegations", actors: 32, tasks: TASKS } },
      PER_TASK,
    ),
    peers: {},
  },
  bench(
    "heartbeats",
    "How many heartbeats a second do leads collect by message from 30 members each?",
    HEARTBEATS,
    BEATS,
    { versusBareLoop: true },
  ),
  {
    name: "workload.heartbeats-stored",
    question:
      "How many heartbeats a second if each agent has a snapshot, and the mesh a data directory?",
    metrics: metricsOf(BEATS),
    ours: (measured) =>
      withDirectory((dataDir) =>
        inNode({ runtime: "stored mesh", workload: HEARTBEATS, dataDir }, BEATS)(measured),
      ),
    peers: { Erlang: inErlang(HEARTBEATS, BEATS) },
  },
  {
    name: "workload.heartbeats-async",
    question: "How many heartbeats a second if each agent's receive is async?",
    metrics: metricsOf(BEATS),
    ours: inNode({ runtime: "async mesh", workload: HEARTBEATS }, BEATS),
    peers: { Erlang: inErlang(HEARTBEATS, BEATS) },
  },
  bench(
    "cascade",
    "How long does one message take to all agents, acknowledgements included?",
    { kind: "cascade", sectors: SECTORS, rounds: CASCADES },
    duration("ms", CASCADES),
  ),
];
