import { type Behavior, defineAgent } from "../../index.ts";
import plain, { type Message, type State } from "./mesh-agent.ts";

/** The agent of `mesh-agent.ts` with an `async receive` that awaits nothing, as many programs declare it. */
const agent: Behavior<State, Message, unknown> = defineAgent<State, Message, unknown>({
  ...plain,
  receive: async (state, message, ctx) => plain.receive(state, message, ctx),
});

export default agent;
