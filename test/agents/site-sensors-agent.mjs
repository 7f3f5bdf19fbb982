// A site's hub, and sensors that log each message and answer with their arguments.
import { defineAgent, ready } from "../../dist/index.js";

export const hub = defineAgent({ init: () => ({}), receive: () => ready() });

export const sensor = defineAgent({
  init: (ctx) => ({ args: ctx.args }),
  receive(state, _, ctx) {
    ctx.log.warn("a reading");
    return ready(state.args);
  },
  snapshot: (state) => state,
  restore: (state) => state,
});

export const worker = { ...sensor };
