import { randomBytes, randomUUID, scryptSync, timingSafeEqual } from "node:crypto";
import { defineKind, event, refuse } from "mesh-30k";
import { z } from "zod";

declare module "mesh-30k" {
  interface Register {
    user: { id: string };
  }
}

const MAX_CARDS = 2000;
const name = z.string().regex(/^\w{1,20}$/, "a name has up to 20 letters or digits");
const column = z.enum(["todo", "doing", "done"]);
const move = z.object({ id: z.string(), column, before: z.string().optional() });
const point = z.object({ x: z.number().min(0).max(1), y: z.number().min(0).max(1) });

export type Column = z.infer<typeof column>;
export type Move = z.infer<typeof move>;
export type Point = z.infer<typeof point>;
export interface Card {
  id: string;
  title: string;
  column: Column;
  author: string;
}

/** Each user has the board with that user's name, and can invite others to it. */
export const board = defineKind({
  // `tabs` has a user's name once for each subscription.
  state: (owner) => ({ members: [owner], cards: [] as Card[], tabs: [] as string[] }),
  events: { cursor: event<Point & { user: string }>() },
  allow: (ctx, { action }) =>
    action === "invite" || action === "dismiss"
      ? ctx.caller.user.id === ctx.key
      : ctx.state.members.includes(ctx.caller.user.id),
  onSubscribe: (ctx) => void ctx.state.tabs.push(ctx.caller.user.id),
  onUnsubscribe: ({ state, caller }) =>
    void state.tabs.splice(state.tabs.indexOf(caller.user.id), 1),
  actions: {
    cards: { read: (ctx) => ctx.state.cards },
    people: {
      read: ({ state }) => state.members.map((id) => ({ id, isOnline: state.tabs.includes(id) })),
    },
    add: {
      input: z.object({ column, title: z.string().trim().min(1).max(200) }),
      run({ state, caller }, card) {
        if (state.cards.length >= MAX_CARDS) throw refuse("FULL", "the board is full");
        state.cards.push({ ...card, id: randomUUID(), author: caller.user.id });
      },
    },
    move: {
      input: move,
      run({ state: { cards } }, { id, column, before }) {
        const from = cards.findIndex((card) => card.id === id);
        if (from < 0) throw refuse("GONE", "that card has been deleted");
        const [card] = cards.splice(from, 1);
        const to = cards.findIndex((other) => other.id === before);
        cards.splice(to < 0 ? cards.length : to, 0, { ...card, column });
      },
    },
    remove({ state }, id: string) {
      state.cards = state.cards.filter((card) => card.id !== id);
    },
    invite: {
      input: name,
      run({ state }, id) {
        if (!state.members.includes(id)) state.members.push(id);
      },
    },
    dismiss({ state, key }, id: string) {
      state.members = state.members.filter((member) => member !== id || member === key);
    },
    point: {
      input: point,
      run: (ctx, at) => ctx.emit("cursor", { ...at, user: ctx.caller.user.id }, { volatile: true }),
    },
  },
});

/** Stands in for the application's own login. The first password for a name registers it. Without `allow`, no browser reaches it. */
export const account = defineKind({
  state: () => ({
    salt: randomBytes(16),
    hash: undefined as Buffer | undefined,
    tokens: [] as string[],
  }),
  actions: {
    logIn({ state, key }, password: string) {
      const hash = scryptSync(password, state.salt, 32);
      state.hash ??= hash;
      if (!timingSafeEqual(hash, state.hash)) throw refuse("WRONG_PASSWORD", "wrong password");
      const token = `${key}:${randomUUID()}`;
      state.tokens = [...state.tokens.slice(-9), token];
      return token;
    },
    knows: { read: (ctx, token: string) => ctx.state.tokens.includes(token) },
  },
});
