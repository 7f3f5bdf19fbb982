import { type Behavior, defineAgent } from "../../base/api/actor/behavior.ts";
import acting, { type ActMessage, type ActState } from "./agent-act.ts";

/** `agent-act.ts`, with a snapshot after each turn. */
const agent: Behavior<ActState, ActMessage, number | undefined> = defineAgent({
  ...acting,
  snapshot: (state: ActState) => state,
  restore: (snapshot) => snapshot as ActState,
});
export default agent;
