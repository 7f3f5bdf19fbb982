import type { Hooks } from "../actors/hooks.ts";
import type { ContextIntegrity } from "../actors/lifecycle/context-integrity.ts";
import type { RestartRequest } from "../actors/thread/control-requests.ts";
import { getOrCreate } from "../base/coordination/primitives/bounded-map.ts";
import { VACANT_SLOT } from "../base/coordination/registry/agent-state.ts";
import { isNamedRow } from "../base/coordination/topology/topology.ts";
import type { Roles } from "./roles.ts";
import type { SupervisionTree, SupervisionTreeParts } from "./supervision-tree.ts";

/** The answer to a {@link RestartRequest}. */
export interface RestartReply {
  /** Includes those that have `failed`. */
  readonly restarted: number;
  /** The agents whose start has failed, and the first of them. Absent if there are none. */
  readonly failed?: { readonly count: number; readonly agent: number; readonly error: string };
  /** Absent where no states are stored. */
  readonly statesReset?: number;
  /** This worker has no copies under the id that was to be restored. */
  readonly isUnknown?: true;
}

/** Restarts whose copies are kept. */
const MAX_RESETS = 100;

/** The collaborators of {@link operatorRestarts}. */
export interface OperatorRestartsParts
  extends Pick<SupervisionTreeParts, "thread" | "checkpoints" | "lifecycle"> {
  readonly hooks: Pick<Hooks, "journal">;
  readonly contextIntegrity: ContextIntegrity;
  readonly supervisionTree: SupervisionTree;
  readonly roles: Roles;
}

/** Carries out operators' restarts, and keeps the state copies for undoing them. */
export function operatorRestarts(
  parts: OperatorRestartsParts,
): (request: RestartRequest) => RestartReply | Promise<RestartReply> {
  const { thread, hooks, checkpoints, roles, supervisionTree, contextIntegrity, lifecycle } = parts;
  /** Encoded snapshots by reset id and agent, the oldest reset first. */
  const resets = new Map<string, Map<number, Uint8Array>>();
  let copiedBytes = 0;
  // An undo must not give a row's next owner the state of the last one.
  thread.departures.onAgent((agent) => {
    for (const copies of resets.values()) {
      copiedBytes -= copies.get(agent)?.length ?? 0;
      copies.delete(agent);
    }
  });

  /** False if the agent has no stored state. A child's state is never stored. */
  function copy(agent: number, copies: Map<number, Uint8Array>): boolean {
    const isStored = hooks.journal !== undefined && agent < thread.view.topology.agents;
    if (!isStored || !checkpoints.has(agent)) return false;
    const bytes = checkpoints.bytesOf(agent).slice();
    copies.set(agent, bytes);
    copiedBytes += bytes.length;
    return true;
  }

  /** The newest reset always stays: it came out of custody, so it is no larger. */
  function evict(): void {
    const maxBytes = thread.view.custody.bytes.length;
    for (const [resetId, copies] of resets) {
      if (resets.size <= MAX_RESETS && copiedBytes <= maxBytes) return;
      for (const { length } of copies.values()) copiedBytes -= length;
      resets.delete(resetId);
    }
  }

  /** Ends the adoption of clusters that restart as a whole. */
  function endAdoptions(from: number, to: number): void {
    const { view } = thread;
    const { agentsPerCluster, agents } = view.topology;
    const first = Math.ceil(from / agentsPerCluster);
    for (let cluster = first; (cluster + 1) * agentsPerCluster <= Math.min(to, agents); cluster++)
      roles.restoreOwnLead(cluster);
  }

  /** Returns a promise if some agents start asynchronously. A failed start is reported, and left to the supervisor. */
  return function execute(request: RestartRequest): RestartReply | Promise<RestartReply> {
    const { view } = thread;
    const { journal } = hooks;
    const { from, to, verb, resetId } = request;
    const earlier = verb === "undo-restart" ? resets.get(request.restore) : undefined;
    if (verb === "undo-restart" && earlier === undefined) return { restarted: 0, isUnknown: true };
    // Also when nothing is copied: an undo must be able to tell that from copies that are gone.
    const copies =
      verb === "restart-keeping-state" ? undefined : getOrCreate(resets, resetId, () => new Map());
    const waits: (Promise<void> | undefined)[] = [];
    let statesReset = 0;
    const restarted = new Set<number>();
    let failed: RestartReply["failed"];
    const onStartFailure = (agent: number, error: string): void => {
      // Only once, although its supervisor may try again while others still start.
      if (restarted.delete(agent))
        failed = { agent, error, ...failed, count: (failed?.count ?? 0) + 1 };
    };
    supervisionTree.startFailureListeners.add(onStartFailure);
    for (let agent = from; agent < to; agent++) {
      if (view.registry.state[agent] === VACANT_SLOT || earlier?.has(agent) === false) continue;
      // A named agent is reset only by its name: which ones are active in a sector is a matter of chance.
      const isNamed = isNamedRow(view.topology, agent);
      if (copies !== undefined && !isNamed && copy(agent, copies)) statesReset++;
      const bytes = earlier?.get(agent);
      if (bytes !== undefined) checkpoints.putBack(agent, bytes);
      if (!isNamed) supervisionTree.reportOpenTurn(agent, "an operator restarts it");
      supervisionTree.clearFailures(agent);
      contextIntegrity.forget(agent);
      restarted.add(agent);
      waits.push(lifecycle.restart(agent, verb === "restart" && !isNamed ? "reset" : "keep"));
    }
    const counts = { restarted: waits.length, ...(journal !== undefined && { statesReset }) };
    const stopListening = (): unknown =>
      supervisionTree.startFailureListeners.delete(onStartFailure);
    const reply = (): RestartReply => ({ ...counts, ...(failed && { failed }) });
    evict();
    if (earlier === undefined) endAdoptions(from, to);
    else if (journal !== undefined)
      waits.push(new Promise((resolve, reject) => journal.onDisk(resolve, reject)));
    if (waits.some(Boolean)) return Promise.all(waits).finally(stopListening).then(reply);
    stopListening();
    return reply();
  };
}
