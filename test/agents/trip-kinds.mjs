// Trips that book their legs through child runs, and refund if they cannot finish (test/support/trips.ts).
import { z } from "zod";
import { defineKind } from "../../dist/index.js";

/** The outside world: each effect once for its id, in the order in which they came. */
export const world = { effects: new Map(), killWorkerOf: (_name) => {} };

export const DEADLINE_MS = 400_000;

const effect = (ctx, what, at, options) =>
  ctx.step(
    `${what} ${at}`,
    ({ id }) => void world.effects.set(id, world.effects.get(id) ?? { what, at }),
    options,
  );
const FINAL = { cancellable: false };

export const hotel = defineKind({
  state: () => ({}),
  actions: {
    /** A broker books through another hotel. */
    async book(ctx, at, ms, isBroker) {
      await effect(ctx, "hold", ctx.key);
      try {
        if (isBroker) return await ctx.get(hotel, `${ctx.key} behind`).book(at, ms);
        await ctx.sleep(ms);
      } catch (error) {
        await ctx.sleep(700);
        await effect(ctx, "release", ctx.key, FINAL);
        throw error;
      }
      await effect(ctx, "book", at, FINAL);
      return at;
    },
  },
});

/** Its calls of `ctx.all` and `ctx.delegate` are counted. */
export const office = defineKind({
  state: () => ({ told: [] }),

  actions: {
    tell: (ctx, at) => void ctx.state.told.push(at),
    told: { read: (ctx) => ctx.state.told },
  },
});

const book = (ctx, at, ms, isBroker) => ctx.get(hotel, at).book(at, ms, isBroker);

/** Those that book a room return its name. */
const LEGS = {
  child: (ctx, at, ms) => book(ctx, at, ms),
  grandchild: (ctx, at, ms) => book(ctx, at, ms, true),
  "child in a step": (ctx, at, ms) => ctx.step(at, () => book(ctx, at, ms), FINAL),
  step: (ctx, at, ms) => ctx.step(at, () => ctx.sleep(ms)),
  sleep: (ctx, _, ms) => ctx.sleep(ms),
  async "back-off"(ctx, at, ms) {
    const dueMs = await ctx.step("due", () => ctx.clock.nowMs() + ms);
    const poll = () =>
      ctx.clock.nowMs() < dueMs ? Promise.reject(new Error("not yet")) : undefined;
    await ctx.step(at, poll, { attempts: Number.POSITIVE_INFINITY, backoffMs: 1 + ms / 4 });
  },
  async all(ctx, at) {
    await ctx.all(office, { stored: true }).tell(`all ${at}`);
  },
  async delegate(ctx, at) {
    await ctx.delegate(office).tell(`delegate ${at}`);
  },
};

const definition = {
  state: () => ({ owner: "", results: [] }),
  idleMs: 2000,
  allow: ({ state, caller }, { action }) => action !== "cancel" || state.owner === caller.user?.id,
  actions: {
    async book(ctx, name, legs) {
      const rooms = [];
      ctx.state.owner = "ada";
      try {
        await effect(ctx, "charge", name);
        for (const [i, { type, ms }] of legs.entries()) {
          const room = await LEGS[type](ctx, `${name}/${i}`, ms);
          if (room !== undefined) rooms.push(room);
        }
        ctx.state.results.push({ outcome: "booked", rooms });
      } catch (error) {
        await effect(ctx, "refund", name, FINAL);
        ctx.state.results.push({ outcome: error.code ?? error.message, rooms });
      }
    },
    cancel: { interrupts: true, input: z.string(), run() {} },
    cancelAfter: (ctx, ms) => ctx.schedule.after(ms, "cancel", "scheduled"),
    later: (ctx, ...args) => ctx.schedule.after(0, "book", ...args),
    results: { read: (ctx) => ctx.state.results },
  },
};

export const trip = defineKind(definition);
export const hurried = defineKind({ ...definition, deadlineMs: DEADLINE_MS });
/** `all` reaches every agent of a kind, so the trip that is cancelled that way has its own. */
export const group = defineKind(definition);

export const neighbour = defineKind({
  state: () => ({}),
  actions: {
    async kill(ctx) {
      await ctx.sleep(20);
      world.killWorkerOf(`neighbour:${ctx.key}`);
    },
  },
});
