import { defineKind, refuse } from "../../dist/index.js";

export const door = defineKind({
  state: () => ({ rings: 0 }),
  actions: {
    ring: (ctx) => ++ctx.state.rings,
    relay: (ctx, key) => void ctx.get("door", key, { oneWay: true }).ring(),
    lock: () => refuse("NO_KEY", "there is no key"),
    force(ctx) {
      ctx.state.rings += 10;
      ctx.get("door", "back", { oneWay: true }).ring();
      throw new Error("it broke");
    },
    async open(ctx) {
      await ctx.step("unlock", () => 1);
      throw new Error("it is stuck");
    },
    jam() {
      throw new RangeError("jammed");
    },
  },
});
