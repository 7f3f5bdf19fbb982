// Kinds for the tests of permissions. Every value that a board gives out names the members at that commit.
import { defineKind, event, refuse } from "../../dist/index.js";

/** The members whose time is not up. */
const membersOf = ({ state, clock }) =>
  state.members.filter((id) => !(state.untilMs[id] <= clock.nowMs()));
const stamp = (ctx) => ({ members: [...ctx.state.members] });

/** Tells the ledger, which outlasts the board, who changed it and who was a member then. */
function note(ctx) {
  const { user } = ctx.caller;
  if (user) ctx.get(ledger, "main", { oneWay: true }).add({ user: user.id, ...stamp(ctx) });
}

export const ledger = defineKind({
  state: () => ({ changes: [] }),
  actions: {
    add: (ctx, change) => void ctx.state.changes.push(change),
    read: (ctx) => ctx.state.changes,
  },
});

export const board = defineKind({
  state: () => ({ members: [], untilMs: {}, cards: 0, online: 0 }),
  events: { changed: event() },
  index: ({ members, cards }) => ({ members: members.join(), cards }),
  idleMs: 3000,
  allow: (ctx, { action }) =>
    action === "create"
      ? ctx.state.members.length === 0
      : membersOf(ctx).includes(ctx.caller.user.id),
  onSubscribe: (ctx) => void ctx.state.online++,
  onUnsubscribe: (ctx) => void ctx.state.online--,
  actions: {
    create: (ctx) => void ctx.state.members.push(ctx.caller.user.id),
    state: { read: (ctx) => ctx.state },
    setMembers(ctx, members) {
      const before = stamp(ctx);
      note(ctx);
      // Before the change, as an action may well do: the event still leaves after it.
      ctx.emit("changed", { members });
      Object.assign(ctx.state, { members, untilMs: {} });
      return before;
    },
    add(ctx) {
      note(ctx);
      ctx.emit("changed", { ...stamp(ctx), cards: ++ctx.state.cards });
      return stamp(ctx);
    },
    ping: (ctx) => ctx.emit("changed", { members: membersOf(ctx) }),
    /** Ends a user's membership after `ms`, when no commit marks that. The state is left frozen. */
    expire(ctx, id, ms) {
      ctx.state.untilMs = Object.freeze({ ...ctx.state.untilMs, [id]: ctx.clock.nowMs() + ms });
    },
    /** Makes `guest` a member for a while, and is rolled back. */
    async tease(ctx, guest, ms) {
      ctx.state.members.push(guest);
      await ctx.sleep(ms);
      return refuse("TEASED");
    },
    async *follow(ctx, count) {
      for (let i = 0; i < count; i++) {
        yield stamp(ctx);
        await ctx.sleep(5);
        // The members of this step's commit.
        yield stamp(ctx);
      }
    },
    remove(ctx) {
      note(ctx);
      ctx.destroy();
      return stamp(ctx);
    },
  },
});

const { onSubscribe, onUnsubscribe, ...rest } = board;
/** Without hooks, a subscription also begins while an action awaits. */
export const plainBoard = defineKind(rest);
