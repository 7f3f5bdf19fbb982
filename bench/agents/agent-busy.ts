import { type Behavior, defineAgent } from "../../base/api/actor/behavior.ts";
import { ready } from "../../base/api/actor/result.ts";

/** Work per message, ms. */
const WORK_MS = 0.1;

/** An agent that works without yielding, and answers what it was sent. */
const agent: Behavior<undefined, number, number> = defineAgent({
  init: () => undefined,
  receive(_state, message: number) {
    for (const endMs = performance.now() + WORK_MS; performance.now() < endMs;);
    return ready(message);
  },
});
export default agent;
