import { type Behavior, defineAgent } from "../../base/api/actor/behavior.ts";
import { ready } from "../../base/api/actor/result.ts";

/** `round` is the payload of a cascade. `report` asks how late the agent acted in that round, ms. */
export interface ActMessage {
  readonly round?: number;
  readonly report?: number;
  /** The round of an act that another agent reports. */
  readonly acted?: number | undefined;
}

/** The last round in which the agent acted, and how long after T, ms. */
export interface ActState {
  round: number;
  lateMs: number;
}

/** An agent that reads the clock when it acts. It answers a `report` of a round that it missed without a value. */
const agent: Behavior<ActState, ActMessage, number | undefined> = defineAgent({
  init: (): ActState => ({ round: -1, lateMs: 0 }),
  receive: (state, { report }: ActMessage) =>
    ready(report === state.round ? state.lateMs : undefined),
  act(state, { round = -1 }, ctx) {
    state.round = round;
    state.lateMs = ctx.clock.nowMs() - (ctx.envelope.operation?.arrivalMs ?? Number.NaN);
  },
});
export default agent;
