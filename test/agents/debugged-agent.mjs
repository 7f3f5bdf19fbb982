// Agents that fail in many ways, leave errors behind, and wait to be aborted. They also run in an isolated process.
const ready = (value) => ({ state: 1, value });

/** What the agents of this thread or process have done, in order. */
const events = [];
const gates = new Map();

function billingError() {
  const cause = Object.assign(new Error("connection refused"), { code: "ECONNREFUSED" });
  return Object.assign(new TypeError("fetch failed", { cause }), { code: "E_BILL", status: 503 });
}

const verbs = {
  events: (_state, _message, ctx) =>
    ready(events.filter(([who]) => who === ctx.address).map(([, what]) => what)),
  count: (state) => ready(++state.count),
  fail() {
    throw billingError();
  },
  failWith(_state, { value }) {
    throw value;
  },
  failHugely() {
    const error = new Error("€".repeat(1e6));
    error.cause = new Error("again", { cause: error });
    throw error;
  },
  refuse(state) {
    state.count++;
    throw Object.assign(new Error("no"), { code: "NO", [Symbol.for("mesh-30k.refusal")]: true });
  },
  stray() {
    Promise.reject(new Error("forgotten await"));
    for (let i = 0; i < 20; i++)
      setTimeout(() => {
        throw new RangeError("timer broke");
      });
  },
  stop: (_state, _message, ctx) => ctx.stop(),
  /** Waits until its signal aborts, or until `open` is called with its name. */
  async job(_state, { name }, ctx) {
    events.push([ctx.address, `begin ${name}`]);
    const { signal } = ctx;
    await new Promise((resolve) => {
      gates.set(name, resolve);
      signal.addEventListener("abort", resolve);
    });
    if (signal.aborted) events.push([ctx.address, `${signal.reason.code} ${name}`]);
    signal.throwIfAborted();
    return ready(name);
  },
  open: (_state, { name }) => gates.get(name)(),
  isAt: (_state, { name }) => ready(gates.has(name)),
  forward: (_state, { to, message }, ctx) =>
    ctx.ask(to, message, { signal: ctx.signal, timeoutMs: 60_000 }),
};

function open(ctx, count) {
  events.push([ctx.address, "open"]);
  return { count };
}

export default {
  init: (ctx) => open(ctx, 0),
  snapshot: ({ count }) => count,
  restore: (count, ctx) => open(ctx, count),
  receive: (state, message, ctx) => verbs[message.do](state, message, ctx),
  async cleanup(_state, { reason, error }, ctx) {
    await new Promise((resolve) => setTimeout(resolve, 5));
    events.push([ctx.address, error === undefined ? reason : `${reason} ${error.code}`]);
  },
};
