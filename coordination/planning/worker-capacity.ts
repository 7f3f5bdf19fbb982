/** How fast warm workers get through the agents of an operation, if no other process needs the cores. */

import { FLAG_LATENCY_REPORTED, type Registry } from "../registry/registry.ts";
import { isPerson } from "../registry/timing-class.ts";
import { isNamedRow, type Topology } from "../topology/topology.ts";

/** Sends per thread and millisecond: about half of its capacity, because each is also answered. */
export const SENDS_PER_MS = 64;
/** The same per core for agents that wait for a remote system. Their turns are suspended and resumed. */
const REMOTE_SENDS_PER_MS = 32;
/** The work to allow for waking the threads of even the smallest operation, ms: a few of the scheduler's time slices. */
export const WAKE_MS = 10;
/** A first turn takes this many times as long: its code is not compiled yet, and the heap has to grow. */
const FIRST_TURN_FACTOR = 2;
/** The most that {@link remoteWorkMs} gives, ms. It is only an estimate, and the caller has asked for an early T. */
const MAX_WORK_MS = 2000;

/** The threads of a mesh, main included, and the cores that they share. Without `cores`, each has its own. */
interface Machine {
  readonly threads: number;
  readonly cores?: number | undefined;
}

interface Rows {
  readonly topology: Topology;
  readonly registry: Registry;
  /** The thread of each row; 0 for those on other nodes. */
  readonly placement: ArrayLike<number>;
}

/** The sends to remote systems that one worker can make in a millisecond, at least 1. */
export function remoteSendsPerMs({ threads, cores = threads }: Machine): number {
  return Math.ceil(REMOTE_SENDS_PER_MS * Math.min(1, cores / (threads - 1)));
}

/** The least time that this node's workers need for those of `agents` that wait for a remote system, ms. */
export function remoteWorkMs(machine: Machine, rows: Rows, agents: Int32Array): number {
  const { topology, registry, placement } = rows;
  let turns = 0;
  for (const agent of agents) {
    const isRemote = (registry.flags[agent] & FLAG_LATENCY_REPORTED) !== 0;
    const isOwn = placement[agent] !== 0 && !isNamedRow(topology, agent);
    if (isRemote && isOwn && !isPerson(registry, agent))
      turns += registry.handled[agent] === 0 ? FIRST_TURN_FACTOR : 1;
  }
  return Math.min(MAX_WORK_MS, turns / (remoteSendsPerMs(machine) * (machine.threads - 1)));
}

/** The time that this node's workers need for those of `agents` that are fixed and work in this process, ms. */
export function localWorkMs({ threads }: Machine, rows: Rows, agents: Int32Array): number {
  const { topology, registry, placement } = rows;
  let turns = 0;
  for (const agent of agents) {
    const isRemote = (registry.flags[agent] & FLAG_LATENCY_REPORTED) !== 0;
    if (!isRemote && placement[agent] !== 0 && !isNamedRow(topology, agent)) turns++;
  }
  return turns / (SENDS_PER_MS * (threads - 1));
}
