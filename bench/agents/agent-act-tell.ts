import { type Behavior, defineAgent } from "../../base/api/actor/behavior.ts";
import acting, { type ActMessage, type ActState } from "./agent-act.ts";

interface TellState extends ActState {
  readonly gateway: string;
}

/** `agent-act.ts`, whose act also sends a message to the first agent of its cluster. */
const agent: Behavior<TellState, ActMessage, number | undefined> = defineAgent({
  init: (ctx): TellState => ({ round: -1, lateMs: 0, gateway: ctx.address.replace(/\d+$/, "1") }),
  receive: (state, message: ActMessage, ctx) => acting.receive(state, message, ctx),
  act(state, message, ctx) {
    acting.act?.(state, message, ctx);
    ctx.tell(state.gateway, { acted: message.round });
  },
});
export default agent;
