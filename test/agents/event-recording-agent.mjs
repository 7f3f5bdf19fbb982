// An agent that runs each message as a list of steps, `[verb, …arguments]`. Its hooks record what happens in a list that
// the agents of one thread share.
import { defineAgent, ready } from "../../dist/index.js";

const events = [];
/** By name of an agent: how long its hooks wait, ms. */
const hookMs = new Map();
const gates = new Map();
let childName;

const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

function gate(name) {
  if (!gates.has(name)) {
    let open;
    const opened = new Promise((resolve) => {
      open = resolve;
    });
    gates.set(name, { open, opened });
  }
  return gates.get(name);
}

/** Records a hook. One that waits also records its end. */
function hook(kind, name, result) {
  events.push(`${kind} ${name}`);
  if (!hookMs.has(name)) return result;
  return pause(hookMs.get(name)).then(() => {
    events.push(`${kind} ${name} done`);
    return result;
  });
}

function stash(state, ctx) {
  state.stashed++;
  ctx.stash();
}

const verbs = {
  note: (_state, _ctx, text) => void events.push(text),
  takeEvents: () => events.splice(0),
  events: () => events,
  slowHooks: (_state, _ctx, ms, names) => {
    for (const name of names) hookMs.set(name, ms);
  },
  waitFor: (_state, _ctx, name) => gate(name).opened,
  open: (_state, _ctx, name) => gate(name).open(),
  sleep: (_state, ctx, ms) => ctx.timers.sleep(ms),
  once: (state, ctx, ms, steps) => {
    state.timer = ctx.timers.once(ms, steps);
  },
  every: (state, ctx, ms, steps) => {
    state.timer = ctx.timers.every(ms, steps);
  },
  cancel: (state) => state.timer.cancel(),
  /** Stashes the message, and skips its further steps, until `unstash`. */
  stashUntilReady: (state, ctx) => {
    state.isStashing = !state.isReady;
    if (state.isStashing) stash(state, ctx);
  },
  stashed: (state) => state.stashed,
  stashSignals: (state) => {
    state.stashesSignals = true;
  },
  unstash: (state, ctx) => {
    state.isReady = true;
    state.stashesSignals = false;
    ctx.unstashAll();
  },
  spawn: (state, ctx, name, steps) => {
    childName = name;
    state.child = ctx.spawn(behavior);
    if (steps !== undefined) ctx.tell(state.child, steps);
    return state.child;
  },
  stopChild: (state, ctx) => ctx.stop(state.child),
  watch: (state, ctx, ref = state.child) => ctx.watch(ref),
  unwatch: (state, ctx, ref = state.child) => ctx.unwatch(ref),
  tell: (_state, ctx, to, steps, priority = 1, times = 1) => {
    for (let i = 0; i < times; i++) ctx.tell(to, steps, { priority });
  },
  tellWhenStopped: (state, _ctx, to, steps) => {
    state.lastMessage = { to, steps };
  },
  stop: (_state, ctx) => ctx.stop(),
  fail: () => {
    throw new Error("told to fail");
  },
};

function run(state, steps, ctx) {
  let result;
  for (const [index, [verb, ...args]] of steps.entries()) {
    state.isStashing = false;
    result = verbs[verb](state, ctx, ...args);
    if (state.isStashing) return undefined;
    if (result instanceof Promise)
      return result.then(() => run(state, steps.slice(index + 1), ctx));
  }
  return ready(result);
}

const behavior = defineAgent({
  init(ctx) {
    const name = childName ?? ctx.address.split("/").at(-1);
    childName = undefined;
    return hook("init", name, { name, stashed: 0 });
  },
  receive: run,
  signal(state, signal, ctx) {
    if (state.stashesSignals) stash(state, ctx);
    else events.push(`${signal.type}: ${Object.keys(signal).join(" ")}`);
  },
  stopped({ name, lastMessage }, ctx) {
    if (lastMessage !== undefined) ctx.tell(lastMessage.to, lastMessage.steps);
    return hook("stopped", name);
  },
  cleanup: ({ name }) => hook("cleanup", name),
});

export default behavior;
