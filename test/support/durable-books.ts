import { type Behavior, defineAgent } from "../../base/api/actor/behavior.ts";
import type { ActorRef } from "../../base/api/actor/ref.ts";
import { ready } from "../../base/api/actor/result.ts";
import type { Oracle } from "../../testing/simulator/oracle.ts";
import type { SimulatedMesh } from "./simulated-mesh.ts";

/** A durable message. Its turn records `id` and sends each of `sends` durably. */
export interface Entry {
  readonly id: number;
  readonly sends?: readonly Send[];
  /** How long its turn takes, ms. */
  readonly takesMs?: number;
  /** How many entries its sender had recorded, so a turn that is repeated on another node sends a different number. */
  readonly booked?: number;
}

/** An entry, and the agent that gets it. */
export type Send = readonly [to: number, entry: Entry];

/** An agent whose state is the list of ids it has handled. It calls `turn` for each message, and `wait` to delay. */
export function bookkeeper(
  turn: (agent: number, id: number) => void,
  wait: (agent: number, ms: number) => Promise<void>,
): Behavior {
  return defineAgent<number[], Entry, undefined>({
    init: () => [],
    snapshot: (ids) => ids,
    restore: (saved) => saved as number[],
    receive(ids, { id, sends = [], takesMs }, ctx) {
      turn(ctx.self, id);
      // The sends of an interrupted turn are deduplicated by content, so a slow turn's sends must not vary.
      const more = takesMs === undefined ? { booked: ids.length } : {};
      for (const [to, entry] of sends)
        ctx.tell(to as ActorRef<Entry>, { ...entry, ...more }, { durable: true });
      const book = () => {
        ids.push(id);
        return ready(undefined);
      };
      return takesMs === undefined ? book() : wait(ctx.self, takesMs).then(book);
    },
  }) as unknown as Behavior;
}

/** Records accepted durable messages, and checks that each ends up in its agent's state exactly once. */
export class DurableBooks {
  readonly #promised: { agent: number; entry: Entry; by: string }[] = [];

  promised(agent: number, entry: Entry, by: string): void {
    this.#promised.push({ agent, entry, by });
  }

  get count(): number {
    return this.#promised.length;
  }

  /** Call it when the nodes have settled. `hostOf` returns the mesh that runs an agent. */
  audit(hostOf: (agent: number) => SimulatedMesh, oracle: Oracle): void {
    const look = (agent: number, { id, sends = [] }: Entry, by: string): void => {
      const { threads, mainServices } = hostOf(agent);
      const thread = threads.dispatcherOf(mainServices.dispatcher.view.placement[agent]);
      const ids = (thread?.cells.cellOf(agent)?.state ?? []) as number[];
      const times = ids.filter((other) => other === id).length;
      const message = `message ${id} to agent ${agent}, which ${by} had accepted`;
      if (times === 0) oracle.accuse("lost", message);
      if (times > 1) oracle.accuse("once", `${message}, is ${times} times in its state`);
      for (const [to, entry] of sends) look(to, entry, `agent ${agent}`);
    };
    for (const { agent, entry, by } of this.#promised) look(agent, entry, by);
  }
}
