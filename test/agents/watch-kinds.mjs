// Kinds for the tests of watches, large results and the order of results and events.
import { defineKind, event, refuse, table } from "../../dist/index.js";

/** How often each read has run, where the kinds share a thread with the test. */
export const runs = { cards: 0, mine: 0 };

export const board = defineKind({
  state: () => ({ version: 0, banned: [], cards: [] }),
  tables: { notes: table() },
  events: { changed: event(), cursor: event() },
  allow: (ctx, { args }) =>
    !ctx.state.banned.includes(ctx.caller.user?.id) && args?.[0] !== "secret",
  actions: {
    all: { read: (ctx) => ctx.state },
    version: { read: (ctx) => ctx.state.version },
    cards: {
      read(ctx, column) {
        runs.cards++;
        return ctx.state.cards.filter((card) => card.column === column);
      },
    },
    mine: {
      read(ctx) {
        runs.mine++;
        const own = ctx.state.cards.filter(({ owner }) => owner === ctx.caller.user.id);
        return { version: ctx.state.version, ids: own.map(({ id }) => id) };
      },
    },
    notes: { read: (ctx) => ctx.tables.notes.list({ reverse: true, limit: 3 }) },
    /** The last notes, one at a time, and the version that the state has afterwards. */
    ledger: {
      async read(ctx) {
        const listed = await ctx.tables.notes.list({ reverse: true, limit: 1 });
        const [[last] = [0]] = listed;
        const next = await ctx.tables.notes.get(last + 1);
        const count = (await ctx.tables.notes.list()).length;
        return { last, next, count, version: ctx.state.version, stamp: ctx.state.stamp };
      },
    },
    first: { read: (ctx) => ctx.state.cards[0] ?? refuse("EMPTY", "no card", { at: ctx.key }) },
    text: { read: (_, length) => "é😀\n".repeat(length / 7) },
    put(ctx, card, at) {
      const { cards } = ctx.state;
      const old = cards.findIndex(({ id }) => id === card.id);
      if (old >= 0) cards.splice(old, 1);
      cards.splice(at ?? (old >= 0 ? old : cards.length), 0, card);
      ctx.tables.notes.set(++ctx.state.version, card.id);
      ctx.emit("changed", ctx.state.version);
      return ctx.state.version;
    },
    fill(ctx, count, length) {
      const text = "x".repeat(length);
      ctx.state.cards = Array.from({ length: count }, (_, id) => ({ id, text, column: "todo" }));
      return ctx.state.cards;
    },
    ban(ctx, banned) {
      ctx.state.banned = banned;
      ctx.emit("cursor", "after the ban", { volatile: true });
    },
    point(ctx, ...values) {
      for (const value of values)
        ctx.emit("cursor", value, { volatile: typeof value === "number" });
      if (values.includes(-1)) throw refuse("OUTSIDE");
    },
    async slowly(ctx, ms) {
      ctx.state.version += 100;
      await ctx.sleep(ms);
    },
    copy: async (ctx, key) => (await ctx.get("board", key).all()).cards.length,
    async *pages(ctx) {
      yield ctx.state.cards;
    },
    remove: (ctx) => ctx.destroy(),
  },
});
