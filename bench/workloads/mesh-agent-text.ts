import { type Behavior, defineAgent } from "../../index.ts";
import plain, { type Message, produce, type State } from "./mesh-agent.ts";

/** 50 bytes of UTF-8. */
const SENTENCE = "Съешь ещё этих мягких булок";
const TEXT = Buffer.alloc(34_000, SENTENCE).toString();

/** The agent of `mesh-agent.ts`, whose producer sends 34 kB of Cyrillic text with each number. */
const agent: Behavior<State, Message, unknown> = defineAgent<State, Message, unknown>({
  ...plain,
  receive(state, message, ctx) {
    if (message.type === "produce") return produce(state.peers[0], message.n, ctx, TEXT);
    // A wrong text spoils the sum, which the run checks.
    if (message.type === "add" && message.text !== TEXT) state.sum = Number.NaN;
    return plain.receive(state, message, ctx);
  },
});

export default agent;
