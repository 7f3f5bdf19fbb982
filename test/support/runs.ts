/** A test mesh with one agent that runs a given workflow. */
import { onTestFinished } from "vitest";
import { z } from "zod";
import { BUILT_IN } from "../../base/api/named/ai-port.ts";
import { defineKind, event } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

export const account = defineKind({
  state: () => ({ balance: 100 }),
  actions: {
    debit: (ctx, cents) => (ctx.state.balance -= cents),
    look: (ctx) => ctx.state.balance,
    balance: { read: (ctx) => ctx.state.balance },
  },
});

/** A mesh whose agent `job:a` runs `work`, and keeps its result. `work` gets a function that makes a logged step. */
export async function start(work, { definition = {}, kinds = {}, ...options } = {}) {
  const log = [];
  const job = defineKind({
    state: () => ({ result: "none" }),
    events: { said: event() },
    ...definition,
    actions: {
      async work(ctx, ...args) {
        const step = (name, run = () => {}, more = {}) =>
          ctx.step(name, (given) => log.push(name) && run(given), more);
        ctx.state.result = await work(ctx, step, ...args);
        return ctx.state.result;
      },
      later: (ctx) => ctx.schedule.after(0, "work"),
      forget: (ctx) => ctx.schedule.cancel("work"),
      peek: (ctx) => ctx.state.result,
      result: { read: (ctx) => ctx.state.result },
      cancel: { interrupts: true, run: (ctx) => ctx.state.result },
      change: { interrupts: true, input: z.number(), run: (_, n) => n },
      ...definition.actions,
    },
  });
  const mesh = await testMesh({
    kinds: { job, account, ...kinds },
    log: "silent",
    realWaitMs: 1,
    ...options,
  });
  onTestFinished(() => mesh.stop());
  const get = (given) => mesh.get("job", "a", given);
  const balance = () => mesh.get("account", "b").balance();
  const runs = () => mesh.named.runs.list();
  return { mesh, log, get, job: get(), oneWay: get({ oneWay: true }), balance, runs };
}

/** Runs `work` as `mesh-30k/ai` runs a tool: in a step whose changes are stored. */
export const tool = (ctx, name, work, options = {}) =>
  ctx.step(name, work, { ...options, [BUILT_IN]: true });

/** A model that calls the tools that its prompt names, all in one answer. */
export const callsTools = ({ messages }) =>
  messages.some(({ role }) => role === "tool")
    ? "Done."
    : { toolCalls: messages[0].content.split(" ").map((name) => ({ name, input: {} })) };

/** Has that model call these functions. */
export const useTools = (ctx, tools) =>
  ctx.llm.complete({ prompt: Object.keys(tools).join(" "), tools });

export async function storedRows(mesh, name) {
  await mesh.named.flush();
  const range = { from: "", to: "\xff", reverse: false, limit: 9 };
  return (await mesh.named.store.rows(name, range)).length - 1;
}

export const down = () => Promise.reject(new Error("down"));

/** Books until it is cancelled, and then refunds. */
export async function trip(ctx, step) {
  await step("charge");
  try {
    await step("hotel", down, { attempts: Number.POSITIVE_INFINITY, backoffMs: 1e6 });
    return "booked";
  } catch (error) {
    await step("refund", ({ signal }) => signal.throwIfAborted() ?? ctx.sleep(5000));
    return `refunded: ${error.code}`;
  }
}
