import { randomBytes, scrypt, timingSafeEqual } from "node:crypto";
import { promisify } from "node:util";
import { defineKind, event } from "mesh-30k";
import { z } from "zod";

const HISTORY = 100;

const namesOf = ({ tabs }) => [...new Set(tabs)].sort();

export const room = defineKind({
  // `tabs` has a user's name once for each subscription.
  state: () => ({ lines: [], tabs: [] }),
  events: { line: event(), online: event() },
  onSubscribe(ctx) {
    ctx.state.tabs.push(ctx.caller.user.name);
    ctx.emit("online", namesOf(ctx.state));
  },
  onUnsubscribe(ctx) {
    const { tabs } = ctx.state;
    tabs.splice(tabs.indexOf(ctx.caller.user.name), 1);
    ctx.emit("online", namesOf(ctx.state));
  },
  actions: {
    look: (ctx) => ({ lines: ctx.state.lines, online: namesOf(ctx.state) }),
    say: {
      input: z.string().trim().min(1).max(160),
      run(ctx, text) {
        const { lines } = ctx.state;
        const line = { number: (lines.at(-1)?.number ?? 0) + 1, user: ctx.caller.user.name, text };
        if (lines.push(line) > HISTORY) lines.shift();
        ctx.emit("line", line);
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
