// Sensors for `find` and `tap`. A site spawns more of them as its children.
import { inspect } from "node:util";
import { conflict, defineAgent, later, ready, refuse } from "../../dist/index.js";

class Login {
  password = "hunter2";
  [inspect.custom]() {
    return "Login";
  }
}

export const sensor = defineAgent({
  init: () => ({ status: "ok", celsius: 4, limits: { high: 8 }, window: [] }),
  async receive(state, message, ctx) {
    Object.assign(state, message.set);
    if (message.high !== undefined) state.limits.high = message.high;
    if (message.push !== undefined) state.window.push(...message.push);
    if (message.tell) ctx.tell(message.tell, "before");
    if (message.sleepMs) await ctx.timers.sleep(message.sleepMs);
    if (message.tellAfter) ctx.tell(message.tellAfter, "after");
    if (message.ask) await ctx.ask(message.ask, "question");
    if (message.emit) ctx.emit(message.emit, 7);
    if (message.timerMs) ctx.timers.once(message.timerMs, {});
    if (message.crash) throw new RangeError("no such probe");
    if (message.refuse) return refuse("TOO_WARM", "over the limit");
    if (message.conflict) return conflict({ type: "VALUE" });
    if (message.later) return later(ctx.timers.sleep(10).then(() => ready("late")));
    if (message.stop) ctx.stop();
    return ready(message.answer);
  },
  act(state) {
    state.status = "acted";
  },
  snapshot: (state) => state,
  restore: (state) => state,
});

/** Only ever a child. */
export const probe = defineAgent({
  init: () => ({
    login: new Login(),
    get reads() {
      throw new Error("a getter was called");
    },
    depth: 1,
  }),
  receive(state) {
    state.login.password = "hunter3";
    state.depth++;
  },
});

/** Has a state that is hard to copy. It answers how often its proxy was read. */
export const oddity = defineAgent({
  init() {
    const state = { reads: 0, bytes: new ArrayBuffer(2) };
    const count = (...call) => {
      state.reads++;
      return Reflect.get(...call);
    };
    const broken = {
      [inspect.custom]() {
        throw new Error("not today");
      },
    };
    return Object.assign(state, { watched: new Proxy({}, { get: count }), broken });
  },
  receive(state) {
    new Uint8Array(state.bytes)[0]++;
    return ready(state.reads);
  },
});

export const hub = defineAgent({
  init: () => ({}),
  receive(_, { spawn, names = [] }, ctx) {
    for (const name of names) ctx.spawn({ sensor, probe, oddity }[spawn], { name });
  },
});
