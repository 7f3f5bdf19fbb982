// A kind whose actions show their progress.
import { defineKind, table } from "../../dist/index.js";

/** How often the read `count` has run, in this thread. */
export const reads = { count: 0 };

export const report = defineKind({
  state: () => ({ text: "" }),
  tables: { texts: table() },
  actions: {
    view: { read: (ctx) => ({ text: ctx.state.text, draft: ctx.progress }) },
    rows: {
      async read(ctx) {
        const rows = await ctx.tables.texts.list();
        return { text: rows.map(([, text]) => text).join(""), draft: ctx.progress };
      },
    },
    count: { read: (ctx) => ++reads.count && ctx.state.text.length },
    async write(ctx, words, pauseMs, fails = false) {
      for (const word of words) {
        ctx.progress = (ctx.progress ?? "") + word;
        await ctx.sleep(pauseMs);
      }
      if (fails) throw new Error("out of ink");
      ctx.state.text = ctx.progress;
      ctx.tables.texts.set(1, ctx.progress);
    },
    async writeUntilStopped(ctx, words) {
      for (const word of words) {
        ctx.progress = (ctx.progress ?? "") + word;
        await ctx.sleep(50);
      }
      await ctx.step("wait", () => new Promise(() => {}));
    },
    async changeLater(ctx) {
      const progress = { done: [1] };
      ctx.progress = progress;
      progress.done.push(2);
      await ctx.sleep(100);
    },
    showFunction(ctx) {
      ctx.progress = { run() {} };
    },
    showInRead: {
      read(ctx) {
        ctx.progress = 1;
      },
    },
    stop: { interrupts: true, run() {} },
  },
});
