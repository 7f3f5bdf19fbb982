// Kinds for the tests of watched queries.
import { defineKind } from "../../dist/index.js";

export const thread = defineKind({
  state: () => ({ owner: "", rank: 0, version: 0, banned: [], untilMs: {}, text: "" }),
  index: ({ owner, rank, version }) => ({ owner, rank, version }),
  idleMs: 5000,
  allow(ctx) {
    const { id } = ctx.caller.user;
    const untilMs = ctx.state.untilMs[id];
    return !ctx.state.banned.includes(id) && (untilMs === undefined || ctx.clock.nowMs() < untilMs);
  },
  actions: {
    set: (ctx, fields) => void Object.assign(ctx.state, fields),
    /** `version` only grows, also across a destruction. */
    advance(ctx, version, fields) {
      if (version > ctx.state.version) Object.assign(ctx.state, fields, { version });
    },
    expire(ctx, id, ms) {
      ctx.state.untilMs[id] = ctx.clock.nowMs() + ms;
    },
    async slowly(ctx, fields, fails) {
      Object.assign(ctx.state, fields);
      await ctx.sleep(500);
      if (fails) throw new Error("it has failed");
    },
    remove: (ctx) => ctx.destroy(),
  },
});

export const plain = defineKind({ state: () => ({}), actions: { touch() {} } });
