// An agent that files documents, and fails to while a file with the name in FILING_OUTAGE exists.
import { existsSync } from "node:fs";
import { defineKind } from "../../dist/index.js";

export const archive = defineKind({
  state: () => ({ filed: [] }),
  actions: {
    file(ctx, number, text) {
      if (existsSync(process.env.FILING_OUTAGE)) throw new Error("the database is down");
      ctx.state.filed.push([number, text.length]);
    },
    // Unlike a read, it waits for the calls before it.
    filed: (ctx) => ctx.state.filed,
  },
});
