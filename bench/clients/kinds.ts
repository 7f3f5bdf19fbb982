import { defineKind, event, type Kind } from "../../index.ts";

export const room: Kind = defineKind({
  state: () => ({ count: 0 }),
  events: { line: event<unknown>() },
  actions: {
    say: (ctx, line: unknown) => ctx.emit("line", line),
    add: (ctx) => ++ctx.state.count,
  },
});
