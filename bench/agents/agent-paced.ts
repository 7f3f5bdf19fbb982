import { type Behavior, defineAgent } from "../../base/api/actor/behavior.ts";
import { ready } from "../../base/api/actor/result.ts";

/** Work times range from 0 to `spreadMs`, evenly by agent index. */
export interface PacedMessage {
  readonly spreadMs: number;
  readonly agents: number;
}

/** An agent with a fixed work time that differs between agents, so that releases are spread evenly. */
const agent: Behavior<{ handled: number }, PacedMessage, number> = defineAgent({
  init: () => ({ handled: 0 }),
  async receive(state, { spreadMs, agents }: PacedMessage, ctx) {
    await ctx.timers.sleep((ctx.self / agents) * spreadMs);
    state.handled++;
    return ready(state.handled);
  },
});
export default agent;
