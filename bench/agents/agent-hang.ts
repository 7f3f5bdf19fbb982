import { type Behavior, defineAgent } from "../../base/api/actor/behavior.ts";
import { ready } from "../../base/api/actor/result.ts";

export type HangMessage = "hang" | "answer";

/** An agent that answers, or hangs on request. It does not hang on a redelivered message. */
const agent: Behavior<undefined, HangMessage, number> = defineAgent({
  init: () => undefined,
  receive(_state, message: HangMessage, ctx) {
    if (message === "hang" && !ctx.envelope.redelivered) for (;;);
    return ready(1);
  },
});
export default agent;
