import { withDirectory } from "../capacity/directory.ts";
import { argument, type Bench, type Contestant, parameter } from "../harness/harness.ts";
import { commitsBySqlite } from "../peers/peer-sqlite.ts";
import {
  duration,
  inErlang,
  inNode,
  metricsOf,
  type Reading,
  rate,
} from "../workloads/contestants.ts";
import type { NamedWorkload, Workload } from "../workloads/workload.ts";

const size = (name: string, smoke: number, full: number): number =>
  parameter(`named.${name}`, { smoke, full });

const SINGLE_CALLS = size("call calls", 50, 5_000);
const OUTSTANDING = size("calls outstanding", 20, 1_000);
const EACH = size("calls each", 5, 100);
const AGENTS = size("all agents", 200, 29_000);
const ROUNDS = size("all rounds", 2, 5);
/** Of 300 actors each. */
const ERLANG_SECTORS = size("all Erlang's sectors", 1, 100);

function inMemory(workload: NamedWorkload, reading: Reading): Contestant {
  return inNode({ runtime: "named", workload }, reading);
}

function onDisk(workload: NamedWorkload, reading: Reading): Contestant {
  return (measured) =>
    withDirectory((dataDir) => inNode({ runtime: "named", workload, dataDir }, reading)(measured));
}

/** With `--against DIR`, the built clone in `DIR` as a peer. */
function otherBuild(workload: NamedWorkload, reading: Reading): Bench["peers"] {
  const build = argument("--against");
  if (build === undefined) return {};
  return { "the other build": inNode({ runtime: "named", workload }, reading, build) };
}

const perCall = duration("µs", SINGLE_CALLS);
const callRate = rate(OUTSTANDING * EACH);
const perRound = duration("ms", ROUNDS);
const calls: NamedWorkload = { kind: "calls", agents: OUTSTANDING, each: EACH };
const asks: Workload = { kind: "asks", actors: OUTSTANDING, each: EACH };
const all: NamedWorkload = { kind: "all", agents: AGENTS, rounds: ROUNDS };
const cascade: Workload = { kind: "cascade", sectors: ERLANG_SECTORS, rounds: ROUNDS };

/**
 * Workloads of named agents, through the public API with default options. Every call changes its agent's state. They
 * are timed like those of `workloads/index.ts`. Erlang runs the nearest classic workload, and writes nothing to disk.
 * Its cascade has 30,000 actors, and `named.all` has 29,000.
 */
export const NAMED_WORKLOADS: readonly Bench[] = [
  {
    name: "named.call",
    question: "How long does one call of a named agent take when no other is outstanding?",
    metrics: metricsOf(perCall),
    ours: inMemory({ kind: "calls", agents: 1, each: SINGLE_CALLS }, perCall),
    peers: {
      ...otherBuild({ kind: "calls", agents: 1, each: SINGLE_CALLS }, perCall),
      "mesh.ask": inNode(
        { runtime: "mesh", workload: { kind: "asks", actors: 1, each: SINGLE_CALLS } },
        perCall,
      ),
    },
  },
  {
    name: "named.calls",
    question: "How many calls a second do active named agents answer when many are outstanding?",
    metrics: metricsOf(callRate),
    ours: inMemory(calls, callRate),
    peers: {
      ...otherBuild(calls, callRate),
      "mesh.ask": inNode({ runtime: "mesh", workload: asks }, callRate),
      Erlang: inErlang(asks, callRate),
    },
  },
  {
    name: "named.calls-disk",
    question: "How many such calls a second are on disk when they resolve?",
    metrics: metricsOf(callRate),
    ours: onDisk(calls, callRate),
    peers: {
      "SQLite, one transaction a call": async (measured) =>
        measured(callRate.name, await commitsBySqlite(OUTSTANDING)),
      Erlang: inErlang(asks, callRate),
    },
  },
  {
    name: "named.all",
    question: "How long does mesh.all take when every agent changes its state and answers?",
    metrics: metricsOf(perRound),
    ours: inMemory(all, perRound),
    peers: { Erlang: inErlang(cascade, perRound) },
  },
];
