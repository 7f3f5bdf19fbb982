// An order reserves stock and charges a card. A large one then waits for a person, and is refunded after two days.
import { defineKind, table } from "mesh-30k";
import { payments } from "./payments.js";

const APPROVAL_FROM_CENTS = 50_000;
const APPROVAL_MS = 2 * 86_400_000;

export const stock = defineKind({
  state: () => ({ count: 0 }),
  actions: {
    add: (ctx, count) => (ctx.state.count += count),
    reserve(ctx) {
      if (ctx.state.count === 0) return false;
      ctx.state.count--;
      return true;
    },
    count: { read: (ctx) => ctx.state.count },
  },
});

export const order = defineKind({
  state: () => ({ status: "new", item: "", cents: 0, changes: 0 }),
  tables: { history: table() },
  index: ({ status, cents }) => ({ status, cents }),
  actions: {
    place(ctx, item, cents) {
      if (ctx.state.status !== "new") return;
      Object.assign(ctx.state, { item, cents });
      setStatus(ctx, "placed");
      // A scheduled call runs again after a crash, whether or not the customer is still there.
      ctx.schedule.after(0, "process");
    },
    async process(ctx) {
      const { item, cents } = ctx.state;
      if (!(await ctx.get(stock, item).reserve())) return setStatus(ctx, "sold out");
      try {
        await transfer(ctx, "charge", cents);
      } catch {
        return cancel(ctx, "declined");
      }
      if (cents < APPROVAL_FROM_CENTS) return setStatus(ctx, "shipped");
      ctx.schedule.after(APPROVAL_MS, "expire");
      setStatus(ctx, "awaiting approval");
    },
    approve(ctx) {
      if (ctx.state.status !== "awaiting approval")
        throw new Error(`the order is ${ctx.state.status}`);
      ctx.schedule.cancel("expire");
      setStatus(ctx, "shipped");
    },
    expire(ctx) {
      // Committed before the refund begins, so that an approval cannot follow a refund that a crash has interrupted.
      setStatus(ctx, "expired");
      ctx.schedule.after(0, "refund");
    },
    async refund(ctx) {
      await transfer(ctx, "refund", -ctx.state.cents);
      cancel(ctx, "refunded");
    },
    history: { read: async (ctx) => (await ctx.tables.history.list()).map(([, status]) => status) },
  },
});

function transfer(ctx, name, cents) {
  return ctx.step(
    name,
    ({ id, signal }) => payments.transfer({ idempotencyKey: id, cents, signal }),
    {
      attempts: Number.POSITIVE_INFINITY,
      timeoutMs: 10_000,
      retryIf: (error) => error.code !== "DECLINED",
    },
  );
}

function cancel(ctx, status) {
  ctx.get(stock, ctx.state.item, { oneWay: true }).add(1);
  setStatus(ctx, status);
}

function setStatus(ctx, status) {
  ctx.state.status = status;
  ctx.tables.history.set(++ctx.state.changes, status);
}
