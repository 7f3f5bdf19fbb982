// The roles of a small office, which get into trouble on request.
import { defineAgent, ready } from "../../dist/index.js";

export const till = defineAgent({
  init: () => ({ total: 100, acts: 0 }),
  receive(state, message, ctx) {
    if (message === "state") return ready(state);
    if (message === "close") return ready();
    if (message === "crash") throw new Error("no change\u001b[2J");
    if (message === "flood") return void ctx.timers.every(50, "print");
    if (message === "print") return void ctx.tell("office/printer", "receipt");
    state.total += message.amount;
    return ready(state.total);
  },
  act: (state) => void state.acts++,
  snapshot: (state) => state,
  restore: (state) => state,
});

export const printer = defineAgent({
  init: () => ({}),
  receive: (_, __, ctx) => ctx.timers.sleep(500),
});

class Shelf {
  files = Array.from({ length: 120 }, (_, i) => ({ owner: { name: `owner-${i}` } }));

  constructor() {
    Object.defineProperty(this, "weight", { enumerable: true, get: () => this.files.pop() });
  }
}

/** Has no snapshot. */
export const clerk = defineAgent({
  init: () => ({ shelves: new Map([["top", new Shelf()]]) }),
  receive(_, __, ctx) {
    ctx.waitsFor("a signature");
    return new Promise(() => {});
  },
});
