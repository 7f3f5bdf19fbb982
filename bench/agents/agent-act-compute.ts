import { type Behavior, defineAgent } from "../../base/api/actor/behavior.ts";
import acting, { type ActMessage, type ActState } from "./agent-act.ts";

/** About what a small handler takes on a Raspberry Pi, ms. */
const PREPARE_MS = 0.06;

/** `agent-act.ts`, which keeps its worker busy while it prepares. */
const agent: Behavior<ActState, ActMessage, number | undefined> = defineAgent({
  ...acting,
  receive(state, message: ActMessage, ctx) {
    const untilMs = message.round === undefined ? 0 : performance.now() + PREPARE_MS;
    while (performance.now() < untilMs);
    return acting.receive(state, message, ctx);
  },
});
export default agent;
