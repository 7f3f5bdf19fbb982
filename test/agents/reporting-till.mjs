// A till stores its sales and reports them. Clerks and cashiers announce each report on a channel, which no node withholds.
import { defineAgent, ready } from "../../dist/index.js";

const SEND = {
  ask: (ctx, to, report) => ctx.ask(to, report, { timeoutMs: 120_000 }),
  tell: (ctx, to, report) => ctx.tell(to, report),
  durable: (ctx, to, report) => ctx.tell(to, report, { durable: true }),
  volatile: (ctx, to, report) => ctx.tell(to, report, { volatile: true }),
};

function announce(text) {
  const channel = new BroadcastChannel("reports");
  channel.postMessage(text);
  channel.close();
}

export const till = defineAgent({
  init: () => ({ sales: [] }),
  receive(state, { sale, via, to }, ctx) {
    if (sale !== undefined) state.sales.push(sale);
    void SEND[via]?.(ctx, to, `${via} ${state.sales}`);
    return ready(state.sales);
  },
  snapshot: (state) => state,
  restore: (state) => state,
});

export const clerk = defineAgent({
  init: () => ({}),
  receive: (_state, report) => announce(report),
});

export const cashier = defineAgent({
  init: () => ({}),
  receive: (_state, report, ctx) => announce(ctx.envelope.originId && `charged ${report}`),
});
