import type { MeshEvents } from "../../../api/mesh/mesh-events.ts";
import { MeshListeners } from "../../../api/mesh/mesh-listeners.ts";
import { type ForwardedEvent, RecentNodeEvents } from "../gateway/recent-events.ts";

/** The events forwarded to other nodes. Each node emits its own state, mode and reload events. */
const FORWARDED = [
  "workerLost",
  "workerBack",
  "circuit",
  "threat",
  "restart",
  "quorumMissed",
] as const;

/** Delivers the events of all nodes to local listeners. Remote events arrive about a second late. */
export class DistributedEvents {
  readonly recent: RecentNodeEvents = new RecentNodeEvents();
  readonly #local: MeshListeners;
  readonly #others = new MeshListeners();

  constructor(local: MeshListeners) {
    this.#local = local;
    for (const event of FORWARDED)
      local.on(event, (detail) => this.recent.add([event, detail] as ForwardedEvent));
  }

  on<E extends keyof MeshEvents>(event: E, listener: (detail: MeshEvents[E]) => void): () => void {
    const ends = [this.#local.on(event, listener), this.#others.on(event, listener)];
    return () => {
      for (const end of ends) end();
    };
  }

  /** Emits the events reported by another node. */
  emitRemote(node: string, events: readonly ForwardedEvent[]): void {
    for (const each of events) {
      const [event, detail] = withNodeName(node, each);
      this.#others.emit(event, detail as never);
    }
  }
}

/** Prefixes worker and threat ids with the node's name, because each node numbers its own. */
function withNodeName(node: string, remote: ForwardedEvent): ForwardedEvent {
  switch (remote[0]) {
    case "workerLost":
      return [remote[0], { ...remote[1], worker: `${node}/${remote[1].worker}` }];
    case "workerBack":
      return [remote[0], { ...remote[1], worker: `${node}/${remote[1].worker}` }];
    case "threat":
      return [remote[0], { ...remote[1], id: `${node}/${remote[1].id}` }];
    default:
      return remote;
  }
}
