import { defineKind, type Kind } from "../../index.ts";

/** The kind of the benchmark of steps. */
export const history: Kind = defineKind({
  state: () => ({ count: 0 }),
  actions: {
    add: (ctx) => ++ctx.state.count,
    async steps(ctx, steps: number) {
      for (let i = 0; i < steps; i++) ctx.state.count += await ctx.step(`step ${i}`, async () => 1);
      return ctx.state.count;
    },
  },
});

/** The kind whose action awaits a changing call of a `history`. */
export const relay: Kind = defineKind({
  state: () => ({ count: 0 }),
  actions: {
    async add(ctx) {
      const counter = ctx.get(history, ctx.key) as unknown as { add(): Promise<number> };
      ctx.state.count = await counter.add();
      return ctx.state.count;
    },
  },
});

const threadKind = (): Kind =>
  defineKind({
    state: () => ({ owner: "nobody", updates: 0 }),
    index: (state) => state,
    actions: { touch: (ctx) => ++ctx.state.updates },
  });

/** Two equal kinds, of which only the first has open lists. */
export const listed: Kind = threadKind();
export const unlisted: Kind = threadKind();
