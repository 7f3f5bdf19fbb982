import { defineKind, refuse } from "mesh-30k";

export const lamp = defineKind({
  state: () => ({ color: "gray", changes: 0 }),
  allow: (ctx) => ["porch", "hall", "attic"].includes(ctx.key),
  actions: {
    status: { read: (ctx) => ctx.state },
    set(ctx, color) {
      if (!["gray", "gold", "green"].includes(color)) throw refuse("NO_COLOR", `no color ${color}`);
      ctx.state.color = color;
      ctx.state.changes++;
    },
  },
});
