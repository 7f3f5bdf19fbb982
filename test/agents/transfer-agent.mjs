// An account that debits, tells the payee durably, and then ends its turn as `next` says.
import { setTimeout } from "node:timers/promises";
import { defineAgent, ready, refuse } from "../../dist/index.js";

/** The receipts of each account's last transfer. Not in the state, so that they outlive a rollback. */
const receipts = new Map();

function transfer(state, { to, amount, times = 1, note, next }, ctx) {
  const sent = [];
  receipts.set(ctx.self, sent);
  for (let i = 0; i < times; i++) {
    const receipt = ctx.tell(to, { add: amount }, { durable: true });
    sent.push(receipt);
    if (receipt.status === "waiting") state.balance -= amount;
  }
  if (note !== undefined) ctx.tell(to, { note });
  if (next === "throw") throw new Error("failed after sending");
  if (next === "throw-refusal") throw refuse("NO_FUNDS", "too low");
  if (next === "return-refusal") return refuse("NO_FUNDS", "too low");
  if (next === "outgrow") state.extra = "x".repeat(100_000);
  if (next === "large-answer") return ready("x".repeat(100_000));
  if (next === "bad-answer") return "no result";
  if (next === "ask") return ctx.ask(to, {});
  if (next === "await-receipt") return sent[0].then(() => Promise.reject(new Error("too late")));
  return ready(state.balance);
}

async function nested(depth, run) {
  return depth === 0 ? run() : await nested(depth - 1, run);
}

export function createAgent({ onFailure } = {}) {
  return defineAgent({
    onFailure,
    init: () => ({ balance: 0, notes: [] }),
    receive(state, message, ctx) {
      const run = () => transfer(state, message, ctx);
      if (message.style === "async") return nested(50, run);
      if (message.style === "after-await") return setTimeout(1).then(() => nested(50, run));
      if (message.to !== undefined) return run();
      if (message.receipts) return ready(receipts.get(ctx.self).map(({ status }) => status));
      if (message.note !== undefined) state.notes.push([message.note, state.balance]);
      if (message.notes) return ready(state.notes);
      state.balance += message.add ?? 0;
      return ready(state.balance);
    },
    snapshot: (state) => state,
    restore: (state) => state,
  });
}
