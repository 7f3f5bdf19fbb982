// A checkout reserves stock and charges a card. A large one then waits for a person, and is refunded after two days.
// The customer can cancel until it is shipped. The numbers are those of the rules in docs/workflows.md.
import { defineKind, signal, table } from "mesh-30k";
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

/** Has the data. Its actions never wait, so each status commits at once. */
export const order = defineKind({
  state: () => ({ status: "new", cents: 0, changes: 0 }),
  tables: { history: table() },
  // An order that was only read has no fields, and so stays out of lists.
  index: ({ status, cents }) => (status === "new" ? {} : { status, cents }),
  actions: {
    /** Returns false if the order has been placed or cancelled before. */
    open(ctx, cents) {
      if (ctx.state.status !== "new") return false;
      ctx.state.cents = cents;
      setStatus(ctx, "placed");
      return true;
    },
    cancelIfNew(ctx) {
      if (ctx.state.status === "new") setStatus(ctx, "cancelled");
    },
    setStatus,
    status: { read: (ctx) => ctx.state.status },
    history: { read: async (ctx) => (await ctx.tables.history.list()).map(([, status]) => status) },
  },
});

function setStatus(ctx, status) {
  ctx.state.status = status;
  ctx.tables.history.set(++ctx.state.changes, status);
}

/** The workflow of the order with the same key. It has no state. */
export const checkout = defineKind({
  signals: { approved: signal() },
  actions: {
    /** Call it one-way. It continues if the process dies (1). */
    async run(ctx, item, cents) {
      const own = ctx.get(order, ctx.key);
      if (!(await ctx.step("open", () => own.open(cents), UNCANCELLABLE))) return;
      const status = await fulfil(ctx, item, cents).catch((error) =>
        error instanceof Declined ? "declined" : "cancelled",
      );
      // A cancellation may come just after the provider has charged (7). Once the refund begins, no retry charges (3).
      if (status === "cancelled" || status === "refunded")
        await ctx.step("refund", (step) => refund(step, ctx.key), {
          ...PERSISTENT,
          ...UNCANCELLABLE,
        });
      const close = async () => {
        await ctx.get(stock, item).release(ctx.key, status === "shipped");
        await own.setStatus(status);
      };
      await ctx.step("close", close, UNCANCELLABLE);
    },
    /** Interrupts the run, which then refunds. */
    cancel: { interrupts: true, run: (ctx) => ctx.get(order, ctx.key).cancelIfNew() },
  },
});

/** Resolves with the order's last status. */
async function fulfil(ctx, item, cents) {
  // The history has this answer, so a replay reserves nothing more (2).
  if (!(await ctx.get(stock, item).reserve(ctx.key))) return "sold out";
  await ctx.step("charge", (step) => charge(step, ctx.key, cents), PERSISTENT);
  if (cents < APPROVAL_FROM_CENTS) return "shipped";
  await ctx.get(order, ctx.key).setStatus("awaiting approval");
  return (await ctx.receive("approved", { timeoutMs: APPROVAL_MS })) ? "shipped" : "refunded";
}

/** A cancellation waits for such a step, and for the calls in it. */
const UNCANCELLABLE = { cancellable: false };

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

function refund({ id, signal }, order) {
  return payments.refund({ idempotencyKey: id, order, signal });
}
