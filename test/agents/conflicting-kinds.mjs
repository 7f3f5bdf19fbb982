// A kind that reports a conflict when its reading goes back.
import { conflict, defineKind } from "../../dist/index.js";

export const meter = defineKind({
  state: () => ({ litres: 0 }),
  actions: {
    report(ctx, litres) {
      const expected = ctx.state.litres;
      if (litres < expected)
        return conflict({ type: "DATA_CONTRADICTION", expected, received: litres });
      ctx.state.litres = litres;
    },
    read: (ctx) => ctx.state.litres,
  },
});
