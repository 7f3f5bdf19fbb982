import { type Behavior, defineAgent } from "../actors/behavior.ts";
import type { ActorRef } from "../actors/ref.ts";
import { ready } from "../actors/result.ts";
import type { SimulatedMesh } from "./simulated-mesh.ts";
import type { Witness } from "./witness.ts";

/** A durable message; who handles one with `to` tells that agent the same number, negative. */
export interface Entry {
  readonly id: number;
  readonly to?: number;
  /** How long its turn takes, ms. */
  readonly takesMs?: number;
}

/** An agent whose state is the numbers that it has handled. `turn` hears of each, `wait` lets time pass in one. */
export function bookkeeper(
  turn: (agent: number, id: number) => void,
  wait: (agent: number, ms: number) => Promise<void>,
): Behavior {
  return defineAgent<number[], Entry, undefined>({
    init: () => [],
    snapshot: (ids) => ids,
    restore: (saved) => saved as number[],
    receive(ids, { id, to, takesMs }, ctx) {
      turn(ctx.self, id);
      if (to !== undefined) ctx.tell(to as ActorRef<Entry>, { id: -id }, { durable: true });
      const book = () => {
        ids.push(id);
        return ready(undefined);
      };
      return takesMs === undefined ? book() : wait(ctx.self, takesMs).then(book);
    },
  }) as unknown as Behavior;
}

/** What was promised to outlive any node, and whether it has: it stands in the state of its agent, once. */
export class DurableBooks {
  readonly #promised: { agent: number; entry: Entry; by: string }[] = [];

  promised(agent: number, entry: Entry, by: string): void {
    this.#promised.push({ agent, entry, by });
  }

  get count(): number {
    return this.#promised.length;
  }

  /**
   * At rest; `hostOf` is the mesh that runs an agent. `mayRepeat`: a node may have gone on with sectors that were
   * another's by then. Such turns do not count and are repeated, but what they have sent is sent.
   */
  audit(hostOf: (agent: number) => SimulatedMesh, witness: Witness, mayRepeat: boolean): void {
    const look = (agent: number, id: number, by: string): void => {
      const { threads, headquarters } = hostOf(agent);
      const thread = threads.dispatcherOf(headquarters.dispatcher.view.placement[agent]);
      const ids = (thread?.agents.cellOf(agent)?.state ?? []) as number[];
      const times = ids.filter((other) => other === id).length;
      const message = `message ${id} to agent ${agent}, which ${by} had accepted`;
      if (times === 0) witness.accuse("lost", message);
      if (times > 1 && !(id < 0 && mayRepeat))
        witness.accuse("once", `${message}, is ${times} times in its state`);
    };
    for (const { agent, entry, by } of this.#promised) {
      look(agent, entry.id, by);
      if (entry.to !== undefined) look(entry.to, -entry.id, `agent ${agent}`);
    }
  }
}
