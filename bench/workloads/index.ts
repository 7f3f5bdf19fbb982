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

const ASKS = size("ask asks", 100, 20_000);
const HOPS = size("ping-pong hops", 500, 200_000);
const CROSS_HOPS = size("ping-pong-cross hops", 100, 50_000);
const RING = size("ring actors", 20, 1_000);
const RING_HOPS = size("ring hops", 500, 200_000);
const MESSAGES = size("counter messages", 1_000, 500_000);
const PLAYERS = size("all-to-all actors", 20, 120);
const PINGS = size("all-to-all pings each", 10, 1_000);
const LEADS = size("heartbeats leads", 10, 1_000);
const POLLS = size("heartbeats rounds", 2, 20);
const LEAVES = size("spawn-tree leaves", 100, 10_000);
const OUTSTANDING = size("asks outstanding", 20, 1_000);
const ASKS_EACH = size("asks each", 5, 100);
const SECTORS = size("cascade sectors", 2, 100);
const CASCADES = size("cascade rounds", 2, 20);

/** The classic actor workloads, through the public API with default options. */
export const WORKLOADS: readonly Bench[] = [
  bench(
    "ask",
    "How long does one mesh.ask take when no other is outstanding?",
    { kind: "asks", actors: 1, each: ASKS },
    duration("µs", ASKS),
    { versusUnsigned: true },
  ),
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
    "ring",
    "How many hops a second does a token make round a ring of actors?",
    { kind: "ring", actors: RING, threads: 2, hops: RING_HOPS },
    rate(RING_HOPS),
    { versusBareLoop: true },
  ),
  bench(
    "counter",
    "How many messages a second does a producer get to a counter on another thread?",
    { kind: "counter", messages: MESSAGES },
    rate(MESSAGES),
  ),
  bench(
    "all-to-all",
    "How many messages a second pass when all actors ping each other at random?",
    { kind: "all-to-all", actors: PLAYERS, pings: PINGS },
    rate(2 * PLAYERS * PINGS),
    { versusBareLoop: true },
  ),
  bench(
    "heartbeats",
    "How many heartbeats a second do leads collect by message from 30 members each?",
    { kind: "heartbeats", leads: LEADS, rounds: POLLS },
    rate(LEADS * GROUP * POLLS),
    { versusBareLoop: true },
  ),
  bench(
    "spawn-tree",
    "How long does it take to spawn a tree of actors, sum its leaves and stop it?",
    { kind: "spawn-tree", leaves: LEAVES },
    duration("ms", 1),
  ),
  bench(
    "asks",
    "How many asks a second are answered when many are outstanding?",
    { kind: "asks", actors: OUTSTANDING, each: ASKS_EACH },
    rate(OUTSTANDING * ASKS_EACH),
  ),
  bench(
    "cascade",
    "How long does one message take to all agents, acknowledgements included?",
    { kind: "cascade", sectors: SECTORS, rounds: CASCADES },
    duration("ms", CASCADES),
  ),
];
