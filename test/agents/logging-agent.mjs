// Logs what it is told to, and takes as long as it is told to.
import { defineAgent, ready } from "../../dist/index.js";

export default defineAgent({
  init: () => ({}),
  async receive(_state, message, ctx) {
    if (message.log !== undefined) ctx.log[message.level]({}, message.log);
    if (message.ms !== undefined) await new Promise((resolve) => setTimeout(resolve, message.ms));
    return ready("done");
  },
});
