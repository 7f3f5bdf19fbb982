import { defineKind, event } from "mesh-30k";

export const lamp = defineKind({
  state: () => ({ color: "gray", changes: 0 }),
  events: { changed: event() },
  actions: {
    status: { read: (ctx) => ctx.state },
    set(ctx, color) {
      if (!["gray", "gold", "green"].includes(color)) throw new RangeError(`no color ${color}`);
      ctx.state.color = color;
      ctx.state.changes++;
      ctx.emit("changed", ctx.state);
    },
  },
});
