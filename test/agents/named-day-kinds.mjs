// The named agents of the ordinary-day proof.
import { defineKind } from "../../dist/index.js";

/** One-way calls that each round of a campaign sends to the slow agent. */
export const REPORTS = 20;
const TEXT = "x".repeat(500);

export const user = defineKind({
  state: () => ({ total: 0, letters: 0 }),
  actions: {
    add: (ctx) => ++ctx.state.total,
    deliver(ctx, campaign, text) {
      ctx.state.letters++;
      ctx.get(archive, campaign, { oneWay: true }).keep(text);
    },
    read: (ctx) => ctx.state,
  },
});

export const archive = defineKind({
  state: () => ({ kept: 0 }),
  actions: { keep: (ctx) => void ctx.state.kept++, read: (ctx) => ctx.state.kept },
});

export const campaign = defineKind({
  state: () => ({ rounds: 0 }),
  actions: {
    send(ctx, size) {
      ctx.state.rounds++;
      const first = Number(ctx.key) * size;
      for (let i = first; i < first + size; i++)
        ctx.get(user, String(i), { oneWay: true }).deliver(ctx.key, TEXT);
      for (let i = 0; i < REPORTS; i++) ctx.get(indexer, "slow", { oneWay: true }).index(TEXT);
    },
    read: (ctx) => ctx.state.rounds,
  },
});

/** Its service is slow, or never answers, in the process that has DAY_OUTAGE. */
export const indexer = defineKind({
  state: () => ({ indexed: 0 }),
  actions: {
    async index(ctx) {
      if (process.env.DAY_OUTAGE) await ctx.sleep(50);
      ctx.state.indexed++;
    },
    plan: (ctx) => void ctx.schedule.after(1, "hang"),
    hang: () => (process.env.DAY_OUTAGE ? new Promise(() => {}) : undefined),
    read: (ctx) => ctx.state.indexed,
  },
});
