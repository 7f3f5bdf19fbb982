import { type Behavior, defineAgent } from "../actors/behavior.ts";
import type { ActorRef } from "../actors/ref.ts";
import { ready } from "../actors/result.ts";
import type { SimulatedMesh } from "./simulated-mesh.ts";
import type { Witness } from "./witness.ts";

/** A durable message. Its turn books `id`, and sends each of `sends` on, durably. */
export interface Entry {
  readonly id: number;
  readonly sends?: readonly Send[];
  /** How long its turn takes, ms. */
  readonly takesMs?: number;
  /** How many entries its sender had booked: a turn that is repeated elsewhere sends another number. */
  readonly booked?: number;
}

/** An entry, and the agent that gets it. */
export type Send = readonly [to: number, entry: Entry];

/** An agent whose state is the numbers that it has handled. `turn` hears of each, `wait` lets time pass in one. */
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
      // The sends of a turn that is cut off are recognised by their content, so theirs must not change.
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

/** What was promised to outlive any node, and whether it has: it stands in the state of its agent, once. */
export class DurableBooks {
  readonly #promised: { agent: number; entry: Entry; by: string }[] = [];

  promised(agent: number, entry: Entry, by: string): void {
    this.#promised.push({ agent, entry, by });
  }

  get count(): number {
    return this.#promised.length;
  }

  /** At rest; `hostOf` is the mesh that runs an agent. */
  audit(hostOf: (agent: number) => SimulatedMesh, witness: Witness): void {
    const look = (agent: number, { id, sends = [] }: Entry, by: string): void => {
      const { threads, headquarters } = hostOf(agent);
      const thread = threads.dispatcherOf(headquarters.dispatcher.view.placement[agent]);
      const ids = (thread?.agents.cellOf(agent)?.state ?? []) as number[];
      const times = ids.filter((other) => other === id).length;
      const message = `message ${id} to agent ${agent}, which ${by} had accepted`;
      if (times === 0) witness.accuse("lost", message);
      if (times > 1) witness.accuse("once", `${message}, is ${times} times in its state`);
      for (const [to, entry] of sends) look(to, entry, `agent ${agent}`);
    };
    for (const { agent, entry, by } of this.#promised) look(agent, entry, by);
  }
}
