import { VACANT_SEAT } from "../coordination/agent-state.ts";
import type { Dispatcher } from "../runtime/dispatch/dispatcher.ts";
import type { RestartRequest } from "../thread/control-requests.ts";

/** The answer to a {@link RestartRequest}. */
export interface RestartReply {
  readonly restarted: number;
  /** Absent where no states are stored. */
  readonly statesReset?: number;
  /** This worker has no copies under the id that was to be restored. */
  readonly isUnknown?: true;
}

/** Restarts whose copies are kept. */
const MAX_RESETS = 100;

/** Carries out operators' restarts, and keeps the state copies for undoing them. */
export class OperatorRestarts {
  readonly #dispatcher: Dispatcher;
  /** Encoded snapshots by reset id and agent, the oldest reset first. */
  readonly #resets = new Map<string, Map<number, Uint8Array>>();
  #bytes = 0;

  constructor(dispatcher: Dispatcher) {
    this.#dispatcher = dispatcher;
  }

  /** Returns a promise if some agents start asynchronously. A failed start is left to the supervisor. */
  carryOut(request: RestartRequest): RestartReply | Promise<RestartReply> {
    const { agents, view, journal } = this.#dispatcher;
    const { from, to, verb, resetId } = request;
    const earlier = verb === "undo-restart" ? this.#resets.get(request.restore) : undefined;
    if (verb === "undo-restart" && earlier === undefined) return { restarted: 0, isUnknown: true };
    // Also when nothing is copied: an undo must be able to tell that from copies that are gone.
    const copies = verb === "restart-keeping-state" ? undefined : this.#copiesOf(resetId);
    const waits: (Promise<void> | undefined)[] = [];
    let statesReset = 0;
    for (let agent = from; agent < to; agent++) {
      if (view.registry.state[agent] === VACANT_SEAT || earlier?.has(agent) === false) continue;
      if (copies !== undefined && this.#copy(agent, copies)) statesReset++;
      const bytes = earlier?.get(agent);
      if (bytes !== undefined) agents.checkpoints.putBack(agent, bytes);
      agents.failures.forgive(agent);
      agents.contexts.forget(agent);
      waits.push(agents.restart(agent, verb === "restart" ? "reset" : "keep"));
    }
    const reply = { restarted: waits.length, ...(journal !== undefined && { statesReset }) };
    this.#evict();
    if (earlier === undefined) this.#bringHome(from, to);
    else if (journal !== undefined)
      waits.push(new Promise((resolve, reject) => journal.onDisk(resolve, reject)));
    return waits.some(Boolean) ? Promise.all(waits).then(() => reply) : reply;
  }

  #copiesOf(resetId: string): Map<number, Uint8Array> {
    const copies = this.#resets.get(resetId) ?? new Map<number, Uint8Array>();
    this.#resets.set(resetId, copies);
    return copies;
  }

  /** False if the agent has no stored state. A child's state is never stored. */
  #copy(agent: number, copies: Map<number, Uint8Array>): boolean {
    const { agents, view, journal } = this.#dispatcher;
    if (journal === undefined || agent >= view.topology.agents || !agents.checkpoints.has(agent))
      return false;
    const bytes = agents.checkpoints.bytesOf(agent).slice();
    copies.set(agent, bytes);
    this.#bytes += bytes.length;
    return true;
  }

  /** The newest reset always stays: it came out of custody, so it is no larger. */
  #evict(): void {
    const maxBytes = this.#dispatcher.view.custody.bytes.length;
    for (const [resetId, copies] of this.#resets) {
      if (this.#resets.size <= MAX_RESETS && this.#bytes <= maxBytes) return;
      for (const { length } of copies.values()) this.#bytes -= length;
      this.#resets.delete(resetId);
    }
  }

  /** Ends the adoption of clusters that restart as a whole. */
  #bringHome(from: number, to: number): void {
    const { roles, view } = this.#dispatcher;
    const { agentsPerCluster, agents } = view.topology;
    const first = Math.ceil(from / agentsPerCluster);
    for (let cluster = first; (cluster + 1) * agentsPerCluster <= Math.min(to, agents); cluster++)
      roles.bringHome(cluster);
  }
}
