// An order reserves stock and charges a card. A large one then waits for a person, and is refunded after two days.
// The customer can cancel until it is shipped. The numbers are those of the rules in docs/workflows.md.
import { defineKind, refuse, table } from "mesh-30k";
import { payments } from "./payments.js";

const APPROVAL_FROM_CENTS = 50_000;
const APPROVAL_MS = 2 * 86_400_000;

/** Exported, so that it is still one after a crash (5). */
export class Declined extends Error {}

export const stock = defineKind({
  state: () => ({ count: 0, orders: [] }),
  actions: {
    add: (ctx, count) => (ctx.state.count += count),
    reserve(ctx, order) {
      if (ctx.state.count === 0) return false;
      ctx.state.count--;
      ctx.state.orders.push(order);
      return true;
    },
    /** Ends a reservation, if there is one. */
    release(ctx, order, isShipped) {
      if (!ctx.state.orders.includes(order)) return;
      ctx.state.orders = ctx.state.orders.filter((each) => each !== order);
      if (!isShipped) ctx.state.count++;
    },
    count: { read: (ctx) => ctx.state.count },
  },
});

export const order = defineKind({
  state: () => ({ status: "new", item: "", cents: 0, changes: 0 }),
  tables: { history: table() },
  index: ({ status, cents }) => ({ status, cents }),
  actions: {
    /** Call it with an `idempotencyKey`. It goes on if its caller times out or the process dies (1). */
    async place(ctx, item, cents) {
      if (ctx.state.status !== "new") return ctx.state.status;
      Object.assign(ctx.state, { item, cents });
      try {
        // The history has this answer, so a replay reserves nothing more (2).
        if (!(await ctx.get(stock, item).reserve(ctx.key))) return setStatus(ctx, "sold out");
        await ctx.step("charge", (step) => charge(step, ctx.key, cents), PERSISTENT);
      } catch (error) {
        if (error instanceof Declined) return end(ctx, "declined");
        // Cancelled, perhaps just after the provider had charged (7). Once the refund begins, no retry charges (3).
        return refund(ctx, "cancelled");
      }
      if (cents < APPROVAL_FROM_CENTS) return end(ctx, "shipped");
      ctx.schedule.after(APPROVAL_MS, "expire");
      return setStatus(ctx, "awaiting approval");
    },
    approve(ctx) {
      if (ctx.state.status !== "awaiting approval")
        return refuse("NOT_WAITING", `the order is ${ctx.state.status}`);
      return end(ctx, "shipped");
    },
    /** An approval that comes during the refund waits for it, also through a crash (1). */
    expire: (ctx) => refund(ctx, "refunded"),
    /** Interrupts a `place` that is still charging, which then refunds. */
    cancel: {
      interrupts: true,
      run(ctx) {
        if (ctx.state.status === "new") return setStatus(ctx, "cancelled");
        if (ctx.state.status === "awaiting approval") return refund(ctx, "cancelled");
        return ctx.state.status;
      },
    },
    history: { read: async (ctx) => (await ctx.tables.history.list()).map(([, status]) => status) },
  },
});

/** Waits out an outage of the provider. */
const PERSISTENT = {
  attempts: Number.POSITIVE_INFINITY,
  timeoutMs: 10_000,
  retryIf: (error) => !(error instanceof Declined),
};

/** A step's id is the same in every attempt (4). */
async function charge({ id, signal }, order, cents) {
  const { isDeclined } = await payments.charge({ idempotencyKey: id, order, cents, signal });
  if (isDeclined) throw new Declined("the card was declined");
}

async function refund(ctx, status) {
  const send = ({ id, signal }) => payments.refund({ idempotencyKey: id, order: ctx.key, signal });
  await ctx.step("refund", send, { ...PERSISTENT, cancellable: false });
  return end(ctx, status);
}

function end(ctx, status) {
  ctx.schedule.cancel("expire");
  ctx.get(stock, ctx.state.item, { oneWay: true }).release(ctx.key, status === "shipped");
  return setStatus(ctx, status);
}

function setStatus(ctx, status) {
  ctx.state.status = status;
  ctx.tables.history.set(++ctx.state.changes, status);
  return status;
}
