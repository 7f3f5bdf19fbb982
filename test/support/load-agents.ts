import { type Behavior, defineAgent } from "../../base/api/actor/behavior.ts";
import type { ActorRef } from "../../base/api/actor/ref.ts";
import { type Ready, ready } from "../../base/api/actor/result.ts";

/** A load-test message of about 256 bytes. */
export interface LoadTask {
  /** The number of further agents that it is forwarded to, one after the other. */
  readonly hands: number;
  /** How long the agent awaits before it is READY, ms. */
  readonly takesMs?: number;
  readonly text: string;
}

const TEXT = "x".repeat(230);
const GOLDEN = (Math.sqrt(5) - 1) / 2;

/** A message that is forwarded `hands` times. */
export function loadTask(hands: number): LoadTask {
  return { hands, text: TEXT };
}

/** Load agents that only forward and count messages, so that the only cost is the mesh's own. */
export class LoadAgents {
  /** Messages handled so far, by all agents. */
  handled = 0;
  readonly behavior: Behavior;
  readonly #agents: number;
  #turn = 0;

  /** `agents` is the size of the mesh. */
  constructor(agents: number) {
    this.#agents = agents;
    const handle = (): Ready<undefined> => {
      this.handled++;
      return ready();
    };
    this.behavior = defineAgent({
      init: () => null,
      receive: (_: null, { hands, takesMs }: LoadTask, ctx) => {
        if (hands > 0) ctx.tell(this.next() as ActorRef<LoadTask>, loadTask(hands - 1));
        return takesMs === undefined ? handle() : ctx.timers.sleep(takesMs).then(handle);
      },
    }) as unknown as Behavior;
  }

  /** The next target agent. Golden-ratio steps spread the targets evenly over the mesh. */
  next(): number {
    this.#turn = (this.#turn + GOLDEN) % 1;
    return Math.floor(this.#turn * this.#agents);
  }
}
