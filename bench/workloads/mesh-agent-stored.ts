import { type Behavior, defineAgent } from "../../index.ts";
import plain, { initialState, type Message, type State } from "./mesh-agent.ts";

/** The agent of `mesh-agent.ts` with a snapshot, which changes with each poll and each heartbeat. */
const agent: Behavior<State, Message, unknown> = defineAgent<State, Message, unknown>({
  ...plain,
  snapshot: ({ count, sum, seed }) => ({ count, sum, seed }),
  restore: (stored) => ({ ...initialState(), ...(stored as Partial<State>) }),
});

export default agent;
