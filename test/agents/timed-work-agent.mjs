// An agent for operations: it records what it received and when it acted, and works for the requested time.
import { conflict, defineAgent, ready } from "../../dist/index.js";

/** What has started on this thread: tasks, and agents' first attempts. */
const begun = new Set();
/** By task: notifies the agent that started it when a second agent starts it too. */
const joined = new Map();

const works = {
  /** Sleeps, and gives up at the deadline. */
  work: async (_state, { ms, value }, ctx) => {
    if (ms > 0) await ctx.timers.sleep(ms);
    return ready(value ?? ctx.address);
  },
  /** The same for one agent, all others are fast. */
  workUnless: async (_state, { who, ms }, ctx) => {
    if (ctx.address === who) await ctx.timers.sleep(ms);
    return ready();
  },
  /** One agent is slow, another fails, and all others are fast. */
  workBeside: (state, { torn, ...message }, ctx) =>
    ctx.address === torn
      ? conflict({ type: "DATA_CONTRADICTION" })
      : works.workUnless(state, message, ctx),
  /** Keeps working past its deadline. */
  dawdle: async (_state, { ms }) => {
    await new Promise((resolve) => setTimeout(resolve, ms));
    return ready();
  },
  /** The first agent to get the task is slow; all others fail it. */
  workFirst: async (_state, { task, ms }, ctx) => {
    if (begun.has(task)) return conflict({ type: "CAPABILITY_MISMATCH" });
    begun.add(task);
    await ctx.timers.sleep(ms);
    return ready(ctx.address);
  },
  /** The first agent to get the task fails it once another agent has started on it. */
  workSecond: async (_state, { task, ms }, ctx) => {
    if (!joined.has(task)) {
      await new Promise((resolve) => joined.set(task, resolve));
      return conflict({ type: "CAPABILITY_MISMATCH" });
    }
    joined.get(task)();
    await ctx.timers.sleep(ms);
    return ready(ctx.address);
  },
  /** One agent is slow. The others answer, and the message also specifies what they do when asked again. */
  answerOnce: async (state, { who, ms, then }, ctx) => {
    if (ctx.address === who) await ctx.timers.sleep(ms);
    const times = state.received.filter((id) => id === ctx.envelope.operation.id).length;
    if (times > 1 && then === "conflict") return conflict({ type: "DATA_CONTRADICTION" });
    if (times > 1 && then === "fail") throw new Error("told to fail");
    return ready(`${ctx.address}, ${times}`);
  },
  conflict: (_state, { detail }) => conflict(detail),
  conflictAt: (_state, { who, detail }, ctx) =>
    who.includes(ctx.address) ? conflict(detail) : ready(),
  fail: () => {
    throw new Error("told to fail");
  },
  /** The listed agents each fail on their first attempt. */
  failOnceAt: (_state, { who }, ctx) => {
    if (!who.includes(ctx.address) || begun.has(ctx.address)) return ready();
    begun.add(ctx.address);
    throw new Error("told to fail");
  },
  block: (_state, { ms }, ctx) => {
    const endMs = ctx.clock.nowMs() + ms;
    while (ctx.clock.nowMs() < endMs);
  },
  envelope: (_state, _message, ctx) => {
    const { operation } = ctx.envelope;
    return ready({ ...operation, whole: operation?.message(), message: undefined });
  },
};

export default defineAgent({
  capabilities: ["punctual"],
  init: () => ({ received: [], acted: [] }),
  snapshot: (state) => state,
  restore: (state) => state,
  receive(state, message, ctx) {
    if (message.do === "seen") return ready(state);
    state.received.push(ctx.envelope.operation?.id ?? "told");
    return works[message.do](state, message, ctx);
  },
  act(state, message, ctx) {
    state.acted.push({ id: ctx.envelope.operation.id, atMs: ctx.clock.nowMs() });
    if (message.failsToAct) throw new Error("told to fail when it acts");
    if (message.acts) return works[message.acts.do](state, message.acts, ctx);
  },
});
