import type { ControlSender } from "../../actors/messaging/control-sender.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import type { SharedContext } from "../../actors/thread/control-requests.ts";
import { ACTIVE } from "../../base/coordination/registry/agent-state.ts";
import {
  addressOf,
  clusterAddress,
  sectorAddress,
} from "../../base/coordination/topology/address.ts";
import { clusterOf, sectorOf, type Topology } from "../../base/coordination/topology/topology.ts";
import { roleAt } from "../../base/coordination/topology/tree.ts";
import type { NoContext } from "./repair-handler.ts";

/** Donors to ask before giving up. */
const ATTEMPTS = 8;
const SHARE_MS = 1000;

/** A context and a description of its source: another sector, or a cluster or agent in the same sector. */
export interface Loan extends SharedContext {
  readonly from: string;
}

/** Gets a context for an agent that has lost its own; undefined when no nearby agent shares one. */
export type ContextDonors = (agent: number) => Promise<Loan | undefined>;

/**
 * Finds a healthy agent of the same module to share its context. It prefers the nearest (same cluster, same sector,
 * then sectors by distance), and within each of those an agent of the same class. It remembers what it has found for
 * each sector and module, so it serves one heal only.
 */
export function contextDonors(thread: ThreadContext, requests: ControlSender): ContextDonors {
  const found = new Map<string, Loan | undefined>();
  return async (agent) => {
    const key = `${sectorOf(thread.view.topology, agent)}/${codeOf(thread, agent)}`;
    if (!found.has(key)) found.set(key, await borrow(thread, requests, agent));
    return found.get(key);
  };
}

/** Equal for agents that run the same code: their module, and in a tree their role. */
function codeOf({ plan, view }: ThreadContext, agent: number): string {
  return `${plan.moduleOf?.[agent] ?? 0} ${roleAt(view.topology.tree, agent)?.name ?? ""}`;
}

async function borrow(
  thread: ThreadContext,
  requests: ControlSender,
  agent: number,
): Promise<Loan | undefined> {
  const { topology } = thread.view;
  let attempts = 0;
  for (const [from, count] of surroundings(topology, agent)) {
    const donor = donorAmong(thread, agent, from, count);
    if (donor < 0) continue;
    if (++attempts > ATTEMPTS) break;
    const shared = (await requests
      .ask(donor, { verb: "share-context" }, SHARE_MS)
      .catch(() => undefined)) as SharedContext | NoContext | undefined;
    if (shared === undefined) continue;
    if (!("none" in shared)) return { ...shared, from: placeOf(topology, donor, agent) };
    if (shared.none === "ever") break;
  }
  return undefined;
}

/** The rows of the agent's cluster, and then those of each sector, the nearest first. */
function surroundings(topology: Topology, agent: number): [from: number, count: number][] {
  const { agentsPerCluster, agentsPerSector, sectors } = topology;
  const distance = (sector: number): number => Math.abs(sector - sectorOf(topology, agent));
  const nearest = [...Array(sectors).keys()].sort((a, b) => distance(a) - distance(b));
  return [
    [clusterOf(topology, agent) * agentsPerCluster, agentsPerCluster],
    ...nearest.map((sector): [number, number] => [sector * agentsPerSector, agentsPerSector]),
  ];
}

/** An active agent of the same module, and of the same class if possible; −1 if there is none. */
function donorAmong(thread: ThreadContext, agent: number, from: number, count: number): number {
  const { view } = thread;
  const { classOf } = view.topology;
  let other = -1;
  for (let donor = from; donor < from + count; donor++) {
    const isAlike = codeOf(thread, donor) === codeOf(thread, agent);
    if (view.registry.state[donor] !== ACTIVE || !isAlike) continue;
    if (classOf[donor] === classOf[agent]) return donor;
    if (other < 0) other = donor;
  }
  return other;
}

function placeOf(topology: Topology, donor: number, agent: number): string {
  const sector = sectorOf(topology, donor);
  if (sector !== sectorOf(topology, agent)) return sectorAddress(sector);
  const cluster = clusterOf(topology, donor);
  if (cluster !== clusterOf(topology, agent)) return clusterAddress(topology, cluster);
  return addressOf(topology, donor);
}
