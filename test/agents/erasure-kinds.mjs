// A kind that leaves a user's text in every place where the mesh keeps data.
import { defineKind, table } from "mesh-30k";

const definition = {
  state: () => ({ owner: "" }),
  index: ({ owner }) => ({ owner }),
  tables: { files: table() },
  actions: {
    set: (ctx, fields) => Object.assign(ctx.state, fields),
    put: (ctx, key, value) => void ctx.tables.files.set(key, value),
    later: (ctx, value) => ctx.schedule.at(4e12, "set", value),
    fail(_, value) {
      throw new Error(`failed with ${JSON.stringify(value).slice(0, 100)}`);
    },
    async failRun(ctx, value) {
      await ctx.step("keep", () => value);
      throw new Error("failed");
    },
    async order(ctx, owner, sleepMs) {
      ctx.state.owner = owner;
      await ctx.step("charge", () => 1);
      await ctx.sleep(sleepMs);
    },
    summary: {
      async read(ctx) {
        const rows = await ctx.tables.files.list();
        return `${ctx.state.owner}: ${rows.map(([key, text]) => key + text[0])}`;
      },
    },
  },
};

/** The kind with some of its members replaced. */
export const accountWith = (changes) => defineKind({ ...definition, ...changes });
export const account = accountWith({});
