import { randomBytes, scrypt, timingSafeEqual } from "node:crypto";
import { promisify } from "node:util";
import { defineKind } from "mesh-30k";
import { z } from "zod";

const HISTORY = 100;

export const room = defineKind({
  // `tabs` has a user's name once for each subscription.
  state: () => ({ lines: [], tabs: [] }),
  onSubscribe(ctx) {
    ctx.state.tabs.push(ctx.caller.user.name);
  },
  onUnsubscribe(ctx) {
    const { tabs } = ctx.state;
    tabs.splice(tabs.indexOf(ctx.caller.user.name), 1);
  },
  actions: {
    look: {
      read: ({ state }) => ({ lines: state.lines, online: [...new Set(state.tabs)].sort() }),
    },
    say: {
      input: z.string().trim().min(1).max(160),
      run(ctx, text) {
        const { lines } = ctx.state;
        if (lines.push({ user: ctx.caller.user.name, text }) > HISTORY) lines.shift();
      },
    },
  },
});

/** Stands in for the application's own login. The first password that is given for a name registers it. */
export const account = defineKind({
  state: () => ({ salt: undefined, hash: undefined }),
  actions: {
    async logIn(ctx, password) {
      ctx.state.salt ??= randomBytes(16);
      const hash = await promisify(scrypt)(password, ctx.state.salt, 32);
      ctx.state.hash ??= hash;
      return timingSafeEqual(hash, ctx.state.hash) ? { name: ctx.key } : undefined;
    },
  },
});
