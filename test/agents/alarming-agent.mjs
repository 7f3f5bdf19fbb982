// Emits the event that its message describes.
import { defineAgent, ready } from "../../dist/index.js";

export const freezer = defineAgent({
  init: () => ({}),
  receive(_state, { name, value }, ctx) {
    ctx.emit(name, value);
    return ready();
  },
  snapshot: (state) => state,
  restore: (state) => state,
});
