// Answers with the value that it is sent, keeps one on request, and misbehaves with values on request.
import { defineAgent, ready } from "../../dist/index.js";

export default defineAgent({
  init: () => ({ kept: undefined, turns: 0 }),
  receive(state, message, ctx) {
    state.turns++;
    if (message.hang) return new Promise(() => {});
    if ("keep" in message) state.kept = message.keep;
    if (message.read) return ready(state.kept);
    if (message.turns) return ready(state.turns);
    if (message.makeSet) return ready({ ids: new Set([1]) });
    if (message.addTo) return ready(message.addTo.add(ctx.address).size);
    if (message.relay)
      return ctx.ask(message.relay, { value: message.value }, { timeoutMs: 20_000 });
    if (message.circular) {
      const loop = {};
      loop.self = loop;
      if (message.circular === "send") ctx.tell(ctx.self, loop);
      return ready(loop);
    }
    return ready(message.value);
  },
  snapshot: (state) => state,
  restore: (state) => state,
});
