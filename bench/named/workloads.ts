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
import type { WorkloadQuestion } from "../workloads/workload-process.ts";
import type { StateName } from "./states.ts";

const size = (name: string, smoke: number, full: number): number =>
  parameter(`named.${name}`, { smoke, full });

const SINGLE_CALLS = size("call calls", 50, 5_000);
const OUTSTANDING = size("calls outstanding", 20, 1_000);
const EACH = size("calls each", 5, 100);
/** From the second run on, more agents than `maxActive` exist, so each new one unloads another. */
const NEW_KEYS = size("create-disk keys", 100, 20_000);
const RING = size("hops agents", 20, 1_000);
const HOPS = size("hops hops", 200, 50_000);
const TOKENS = size("chains-disk tokens", 4, 100);
const CHAIN = size("chains-disk hops", 20, 1_000);
const [CHANGING, CHANGES] = [size("changes agents", 4, 50), size("changes each", 5, 50)];
/** Of 2,500 calls each. */
const WARM_UP_RUNS = size("changes warm-up runs", 2, 16);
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

/** `cold` is timed while V8 still compiles the process's code, and `warm` afterwards. */
function changes(name: string, state: StateName, what: string): Bench {
  const workload = { kind: "changes", state, agents: CHANGING, each: CHANGES } as const;
  const cold = { ...rate(CHANGING * CHANGES), name: "cold" };
  const warm = { ...cold, name: "warm" };
  const coldAndWarm =
    (questionOf: (dataDir: string) => WorkloadQuestion): Contestant =>
    async (measured) => {
      await withDirectory((dataDir) => inNode(questionOf(dataDir), cold)(measured));
      await withDirectory((dataDir) =>
        inNode({ ...questionOf(dataDir), warmUpRuns: WARM_UP_RUNS }, warm)(measured),
      );
    };
  const isOnDisk = name.endsWith("-disk");
  return {
    name: `named.${name}`,
    question: `How many calls a second ${what}?`,
    metrics: { ...metricsOf(cold), ...metricsOf(warm) },
    ours: coldAndWarm((dataDir) => ({ runtime: "named", workload, ...(isOnDisk && { dataDir }) })),
    peers: { "a JSON round trip": coldAndWarm(() => ({ runtime: "JSON", workload })) },
  };
}

/** Workloads of named agents, through the public API with default options. Every call changes its agent's state. */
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
  changes("board", "board", "change one number in a state of 8 kB"),
  changes("big-board-disk", "bigBoard", "change one number in a state of 40 kB, on disk"),
  changes("chat-disk", "chat", "move a window of 100 lines on, on disk"),
  {
    name: "named.chains-disk",
    question: "How many one-way calls a second take many tokens round a ring, on disk?",
    metrics: metricsOf(callRate),
    ours: onDisk({ kind: "hops", agents: RING, tokens: TOKENS, hops: CHAIN }, rate(TOKENS * CHAIN)),
    peers: { "calls from outside": onDisk(calls, callRate) },
  },
  {
    name: "named.create-disk",
    question: "How many first calls of new keys a second are on disk when they resolve?",
    metrics: metricsOf(callRate),
    ours: onDisk({ kind: "create", agents: NEW_KEYS }, rate(NEW_KEYS)),
    peers: { "calls of active agents": onDisk(calls, callRate) },
  },
  {
    name: "named.hops",
    question: "How many one-way calls a second take a token round a ring of named agents?",
    metrics: metricsOf(rate(HOPS)),
    ours: inMemory({ kind: "hops", agents: RING, tokens: 1, hops: HOPS }, rate(HOPS)),
    peers: { Erlang: inErlang({ kind: "ring", actors: RING, threads: 2, hops: HOPS }, rate(HOPS)) },
  },
  {
    name: "named.all",
    question: "How long does mesh.all take when every agent changes its state and answers?",
    metrics: metricsOf(perRound),
    ours: inMemory(all, perRound),
    peers: { Erlang: inErlang(cascade, perRound) },
  },
  {
    name: "named.all-disk",
    question: "How long does mesh.all take when every change is also written to disk?",
    metrics: metricsOf(perRound),
    ours: onDisk(all, perRound),
    peers: { Erlang: inErlang(cascade, perRound) },
  },
];
