// A durable counter as a user would write it. One agent in a hundred sometimes throws after it has changed its state.
import { defineAgent, ready } from "../../dist/index.js";

export const isFaulty = (index) => index % 100 === 37;

/** True for about one in ten pairs of a draw and an agent. */
const isUnlucky = (draw, index) => (Math.imul(draw ^ index, 0x9e3779b1) >>> 16) % 10 === 0;

export default defineAgent({
  durable: true,
  init: () => ({ total: 0 }),
  receive(state, { add, draw }, ctx) {
    state.total += add;
    if (add > 0 && isFaulty(ctx.self) && isUnlucky(draw, ctx.self))
      throw new Error("a dependency timed out");
    return ready(state.total);
  },
  snapshot: (state) => state,
  restore: (state) => state,
});
