import { type Behavior, defineAgent } from "../../base/api/actor/behavior.ts";
import { conflict, ready } from "../../base/api/actor/result.ts";

/**
 * `tick` counts. `expect` answers CONFLICT unless the count matches. `crash` throws, which resets the count. `end`
 * stops the agent.
 */
export type CountMessage = "tick" | "crash" | "end" | { readonly expect: number };

interface State {
  ticks: number;
}

/** An agent that counts the messages it has handled since it started. */
const agent: Behavior<State, CountMessage, number> = defineAgent({
  init: (): State => ({ ticks: 0 }),
  receive(state, message: CountMessage, ctx) {
    if (message === "tick") {
      state.ticks++;
      return ready(state.ticks);
    }
    if (message === "crash") throw new Error("crash");
    if (message === "end") {
      ctx.stop();
      return ready(state.ticks);
    }
    if (message.expect === state.ticks) return ready(state.ticks);
    const { ticks } = state;
    return conflict({ type: "DATA_CONTRADICTION", expected: message.expect, received: ticks });
  },
});
export default agent;
