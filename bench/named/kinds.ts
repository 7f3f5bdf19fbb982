import { defineKind, type Kind, type KindContext } from "../../index.ts";

interface Count {
  count: number;
}

/** The same work as `counter-agent.ts`. */
export const counter: Kind<Count, { add(ctx: KindContext<Count>, amount: number): number }> =
  defineKind({
    state: () => ({ count: 0 }),
    actions: {
      add(ctx: KindContext<Count>, amount: number) {
        ctx.state.count += amount;
        return ctx.state.count;
      },
    },
  });
