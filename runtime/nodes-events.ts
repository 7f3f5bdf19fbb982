import type { MeshEvents } from "./api/mesh-api.ts";
import { MeshListeners } from "./api/mesh-listeners.ts";
import { EventTape, type ToldEvent } from "./nodes/event-tape.ts";

/** What the others do not hear of anyway: their own state, mode and reloads each node tells itself. */
const TOLD = ["workerLost", "workerBack", "circuit", "threat", "restart", "quorumMissed"] as const;

/** The events of all nodes to whoever listens at one, those of others about a second late. */
export class NodesEvents {
  readonly tape: EventTape = new EventTape();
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

  /** What another node tells. */
  heard(node: string, events: readonly ToldEvent[]): void {
    for (const each of events) {
      const [event, detail] = inNameOf(node, each);
      this.#others.emit(event, detail as never);
    }
  }
}

/** Workers and threats are numbered by each node: the names of another's have its own before them. */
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
