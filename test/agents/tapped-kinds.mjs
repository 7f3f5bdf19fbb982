import { defineKind, refuse } from "../../dist/index.js";

export const door = defineKind({
  state: () => ({ rings: 0 }),
  actions: {
    ring: (ctx) => ++ctx.state.rings,
    relay: (ctx, key) => void ctx.get("door", key, { oneWay: true }).ring(),
    lock: () => refuse("NO_KEY", "there is no key"),
    jam() {
      throw new RangeError("jammed");
    },
  },
});
