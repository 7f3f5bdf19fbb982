// Misspells a hook and an option, and forgets an await.
import { defineAgent, ready } from "../../dist/index.js";

export default defineAgent({
  init: () => ({}),
  receive(_, message, ctx) {
    if (message === "pass") ctx.tell(ctx.self, "passed", { ttl: 5 });
    return ready(Promise.resolve(1));
  },
  action() {},
});
