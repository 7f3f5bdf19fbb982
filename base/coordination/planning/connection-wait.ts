/**
 * The time that an operation needs because more agents share a server than the mesh opens connections to it. Their
 * requests take turns. That wait is no agent's own delay, so it is planned here instead of being learned.
 */
import type { Registry } from "../registry/registry.ts";
import type { RemoteSigns } from "../registry/remote-signs.ts";

interface Tables {
  readonly registry: Registry;
  readonly remoteSigns: RemoteSigns;
}

/** Covers the requests that are slower than the median, and the probes that use the same connections. */
const MARGIN = 1.5;
/** Before its first message an agent is known only from probes, which do no work. */
const FIRST_MESSAGE_MARGIN = 3;

/** How much an agent's request delays the requests that are queued behind it, ms; 0 if its server has enough connections. */
export function connectionTurnMs({ registry, remoteSigns }: Tables, agent: number): number {
  const connections = remoteSigns.sharedConnections[agent];
  if (connections === 0) return 0;
  const requestMs = 2 * registry.latencyMs[agent] + registry.processingMs[agent];
  const margin = registry.handled[agent] === 0 ? FIRST_MESSAGE_MARGIN : MARGIN;
  return (margin * requestMs) / connections;
}

/** The time in which all requests to `agents` get a connection, ms. Each worker has its own connections. */
export function connectionWaitMs(
  view: Tables & { readonly placement: ArrayLike<number> },
  agents: Int32Array,
): number {
  const { placement } = view;
  const byWorker = new Map<number, number>();
  for (const agent of agents) {
    const turnMs = connectionTurnMs(view, agent);
    if (turnMs > 0) byWorker.set(placement[agent], (byWorker.get(placement[agent]) ?? 0) + turnMs);
  }
  return Math.max(0, ...byWorker.values());
}

/** Spaces one worker's requests of an operation, so that each finds a free connection. */
export class ConnectionTurns {
  #operation = -1;
  #takenMs = 0;

  /** How much earlier than its lead time to send to the agent, ms. Call it once for each agent of the operation. */
  earlierMs(operation: number, view: Tables, agent: number): number {
    const turnMs = connectionTurnMs(view, agent);
    if (turnMs === 0) return 0;
    this.#takenMs = (operation === this.#operation ? this.#takenMs : 0) + turnMs;
    this.#operation = operation;
    return this.#takenMs;
  }
}
