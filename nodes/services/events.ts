import type { MeshEvents } from "../../api/mesh/mesh-api.ts";
import { MeshListeners } from "../../api/mesh/mesh-listeners.ts";
import { RecentEvents, type ToldEvent } from "../gateway/recent-events.ts";

/** The events forwarded to other nodes. Each node emits its own state, mode and reload events. */
const TOLD = ["workerLost", "workerBack", "circuit", "threat", "restart", "quorumMissed"] as const;

/** Delivers the events of all nodes to local listeners. Remote events arrive about a second late. */
export class DistributedEvents {
  readonly tape: RecentEvents = new RecentEvents();
  readonly #own: MeshListeners;
  readonly #others = new MeshListeners();

  constructor(own: MeshListeners) {
    this.#own = own;
    for (const event of TOLD)
      own.on(event, (detail) => this.tape.add([event, detail] as ToldEvent));
  }

  on<E extends keyof MeshEvents>(event: E, listener: (detail: MeshEvents[E]) => void): () => void {
    const ends = [this.#own.on(event, listener), this.#others.on(event, listener)];
    return () => {
      for (const end of ends) end();
    };
  }

  /** Emits the events reported by another node. */
  heard(node: string, events: readonly ToldEvent[]): void {
    for (const each of events) {
      const [event, detail] = inNameOf(node, each);
      this.#others.emit(event, detail as never);
    }
  }
}

/** Prefixes worker and threat ids with the node's name, because each node numbers its own. */
function inNameOf(node: string, told: ToldEvent): ToldEvent {
  switch (told[0]) {
    case "workerLost":
      return [told[0], { ...told[1], worker: `${node}/${told[1].worker}` }];
    case "workerBack":
      return [told[0], { ...told[1], worker: `${node}/${told[1].worker}` }];
    case "threat":
      return [told[0], { ...told[1], id: `${node}/${told[1].id}` }];
    default:
      return told;
  }
}
