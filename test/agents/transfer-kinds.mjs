// Kinds whose agents are exported, imported and destroyed.
import { defineKind, table } from "mesh-30k";

const holding = () => ({
  state: () => ({ owner: null, value: null }),
  index: (state) => ({ owner: state.owner }),
  tables: { lines: table(), notes: table() },
  actions: {
    /** Changes the owner once `room:gone` has been destroyed, so after the query of that `destroy`. */
    async giveAfterDestroy(ctx, owner) {
      const gone = ctx.get("room", "gone", { create: false });
      while (
        await gone.nextId().then(
          () => true,
          () => false,
        )
      )
        await ctx.sleep(10);
      ctx.state.owner = owner;
    },
    fill(ctx, { owner = null, value = null, lines = [], notes = [], calls = [] }) {
      ctx.state = { owner, value };
      for (const [key, row] of lines) ctx.tables.lines.set(key, row);
      for (const [key, row] of notes) ctx.tables.notes.set(key, row);
      for (const { how, args } of calls) {
        if (how === "at") ctx.schedule.at(4e12 + args.length, "ring", ...args);
        else if (how === "every") ctx.schedule.every(1e10, "ring", ...args);
        else if (how === "cron")
          ctx.schedule.cron("0 9 29 2 *", "ring", { args, timeZone: "Asia/Tokyo" });
        else ctx.schedule.cancel(ctx.schedule.at(4e12, "ring"));
      }
    },
    /** Keeps `value` equal to the number of lines. */
    append(ctx, count) {
      for (let i = 0; i < count; i++) ctx.tables.lines.set(ctx.state.value++, "x".repeat(100));
    },
    async sleep(ctx) {
      await ctx.step("before", () => 1);
      await ctx.sleep(1e10);
    },
    ring(ctx) {
      ctx.state.value = "rung";
    },
    value: { read: (ctx) => ctx.state.value },
    async contents(ctx) {
      const [lines, notes] = [await ctx.tables.lines.list(), await ctx.tables.notes.list()];
      return { state: ctx.state, lines, notes, schedule: ctx.schedule.list() };
    },
    nextId: (ctx) => ctx.schedule.at(4e12, "ring"),
  },
});

export const room = defineKind(holding());
export const channel = defineKind(holding());
export const note = defineKind({
  version: 2,
  state: () => ({ words: [] }),
  migrate: (old) => ({ words: old.text.split(" ") }),
  actions: { words: { read: (ctx) => ctx.state.words } },
});
