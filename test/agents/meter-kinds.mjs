// A kind of named agents that count their readings. Garbage makes one throw.
import { defineKind } from "../../dist/index.js";

export const meter = defineKind({
  state: () => ({ readings: 0 }),
  actions: {
    read(ctx, reading) {
      if (reading === "garbage") throw new Error("unreadable reading");
      return ++ctx.state.readings;
    },
  },
});
