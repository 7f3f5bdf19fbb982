// Kinds for the tests of the console.
import { defineKind } from "../../dist/index.js";

export const lamp = defineKind({
  state: () => ({ color: "off" }),
  actions: {
    set(ctx, ...args) {
      ctx.state.color = args[0];
      return args;
    },
    read: (ctx) => ctx.state,
    fail() {
      throw new RangeError("burnt out");
    },
    relay: (ctx, key, action) => ctx.get("lamp", key)[action](),
    hang: () => new Promise(() => {}),
    async *count(_ctx, most) {
      for (let i = 1; i <= most; i++) yield i;
    },
  },
});

export const note = defineKind({
  state: () => ({ text: "" }),
  idleMs: 20,
  actions: {
    write(ctx, text) {
      ctx.state.text = text;
    },
    confirm(ctx) {
      if (ctx.state.text === "") throw new Error("nothing to confirm");
      ctx.state.text = "confirmed";
    },
  },
});
