import { thrownMessage } from "../../../../base/api/actor/error-details.ts";
import type { MeshEvents } from "../../../../base/api/mesh/mesh-events.ts";
import { MeshListeners } from "../../../../base/api/mesh/mesh-listeners.ts";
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

/** Maximum names of unreached devices in an `aborted` event for other nodes. */
const MAX_UNREACHED = 500;

/** Delivers the events of all nodes to local listeners. Remote events arrive about a second late. */
export class DistributedEvents {
  readonly recent: RecentNodeEvents = new RecentNodeEvents();
  readonly #local: MeshListeners;
  readonly #others = new MeshListeners();

  constructor(local: MeshListeners) {
    this.#local = local;
    for (const event of FORWARDED)
      local.on(event, (detail) => this.recent.add([event, detail] as ForwardedEvent));
    // An operation with a distant T runs on the orchestrator's node, whichever node has called it.
    local.on("aborted", (report) => this.recent.add(["aborted", shortened(report)]));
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

function shortened(report: MeshEvents["aborted"]): MeshEvents["aborted"] {
  const unreached = report.unreached.slice(0, MAX_UNREACHED);
  const isComplete = report.isComplete && unreached.length === report.unreached.length;
  return { ...report, reason: new Error(thrownMessage(report.reason, 500)), unreached, isComplete };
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
