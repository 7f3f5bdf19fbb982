// Kinds for the tests of streams, `all` and `delegate`.
import { z } from "zod";
import { defineKind } from "../../dist/index.js";

export const feed = defineKind({
  state: () => ({ made: 0, closed: 0, lines: [] }),
  actions: {
    read: (ctx) => ctx.state,
    pid: () => process.pid,
    async *count(ctx, to = Number.POSITIVE_INFINITY, sleepMs = 0) {
      try {
        for (let i = 0; i < to; i++) {
          if (i > 0 && sleepMs > 0) await ctx.sleep(sleepMs);
          ctx.state.made++;
          yield i;
        }
        return "end";
      } finally {
        ctx.state.closed++;
      }
    },
    /** Keeps a reference into the state across its steps. */
    *write(ctx, ...words) {
      const line = { text: "" };
      ctx.state.lines.push(line);
      for (const word of words) {
        line.text += word;
        if (word === "!") throw Object.assign(new RangeError("bad word"), { code: "BAD_WORD" });
        yield line.text;
      }
    },
    async *relay(ctx, key, ...args) {
      for await (const value of ctx.get(feed, key).count(...args)) yield value * 10;
    },
    async *stuck() {
      yield 1;
      await new Promise(() => {});
    },
    *large(ctx) {
      try {
        yield "x".repeat(17 * 2 ** 20);
      } finally {
        ctx.state.closed++;
      }
    },
    checked: {
      input: z.number(),
      *run(_ctx, value) {
        yield value;
      },
    },
    fail(ctx, changes) {
      if (ctx.state.made >= 0 && changes) ctx.state.lines.push({ text: "never" });
      throw new Error("failed");
    },
  },
});

const lampActions = {
  read: (ctx) => ctx.state,
  pid: () => process.pid,
  flash(ctx, color) {
    ctx.state.color = color;
    ctx.state.flashes++;
    if (ctx.key === "broken") throw Object.assign(new Error("no bulb"), { code: "NO_BULB" });
    return { key: ctx.key, atMs: ctx.clock.nowMs() };
  },
  fade: {
    async prepare(ctx, color) {
      await ctx.sleep(20);
      if (color === "write") ctx.state.color = color;
      return { color, preparedMs: ctx.clock.nowMs() };
    },
    act(ctx, { color, preparedMs }) {
      ctx.state.color = color;
      ctx.state.flashes++;
      return { preparedMs, atMs: ctx.clock.nowMs() };
    },
  },
  async hang(ctx, key) {
    if (ctx.key === key) await new Promise((resolve) => setTimeout(resolve, 3000));
  },
  /** Answers with the value that `byKey` has for its key. */
  pick: (ctx, byKey) => byKey[ctx.key],
  pad: (ctx, length) => ctx.key.padEnd(length, "."),
  remove: (ctx) => ctx.destroy(),
  *history() {},
  others: async (ctx, options) => ctx.all(ctx.kind, options).flash("blue"),
  pass: (ctx, color) => ctx.delegate(lamp).flash(color),
  task: (ctx, task) => ctx.delegate(task),
};

export const lamp = defineKind({
  state: () => ({ color: "off", flashes: 0 }),
  actions: lampActions,
});

/** Unloaded as soon as they are idle. */
export const spark = defineKind({ state: lamp.state, idleMs: 0, actions: lampActions });
export const brief = defineKind({ state: feed.state, idleMs: 0, actions: feed.actions });
