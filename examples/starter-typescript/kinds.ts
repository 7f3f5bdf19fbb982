import { defineKind, refuse } from "mesh-30k";

const COLORS = ["gray", "gold", "green"] as const;
type Color = (typeof COLORS)[number];

interface Lamp {
  color: Color;
  changes: number;
}

export const lamp = defineKind({
  state: (): Lamp => ({ color: "gray", changes: 0 }),
  allow: (ctx) => ["porch", "hall", "attic"].includes(ctx.key),
  actions: {
    status: { read: (ctx) => ctx.state },
    set(ctx, color: Color) {
      // Types are not checked at run time, and a browser can send anything.
      if (!COLORS.includes(color)) throw refuse("NO_COLOR", `no color ${color}`);
      ctx.state.color = color;
      ctx.state.changes++;
    },
  },
});
