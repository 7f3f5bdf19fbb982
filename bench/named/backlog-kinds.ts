import { existsSync } from "node:fs";
import { defineKind, type Kind, type KindContext } from "../../index.ts";

type Context = KindContext<{ taken: number }>;
type Actions = {
  waitFor(ctx: Context, file: string): Promise<void>;
  take(ctx: Context, number: number, text: string): void;
  taken(ctx: Context): number;
  feed(ctx: Context, from: number, to: number, bytes: number): void;
};

/** One of them feeds another, which waits until a file exists. */
export const stage: Kind<{ taken: number }, Actions> = defineKind({
  state: () => ({ taken: 0 }),
  actions: {
    async waitFor(ctx: Context, file: string) {
      while (!existsSync(file)) await ctx.sleep(10);
    },
    take(ctx: Context, number: number, _text: string) {
      if (number === ctx.state.taken) ctx.state.taken++;
    },
    taken: (ctx: Context) => ctx.state.taken,
    feed(ctx: Context, from: number, to: number, bytes: number) {
      const sink = ctx.get(stage, "sink", { oneWay: true });
      const text = "x".repeat(bytes);
      for (let i = from; i < to; i++) sink.take(i, text);
    },
  },
});
