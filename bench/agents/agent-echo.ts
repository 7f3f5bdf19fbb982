import { type Behavior, defineAgent } from "../../base/api/actor/behavior.ts";
import { ready } from "../../base/api/actor/result.ts";

/** An agent that answers what it is sent. */
const agent: Behavior<undefined, number, number> = defineAgent({
  init: () => undefined,
  receive: (_state, message: number) => ready(message),
});
export default agent;
