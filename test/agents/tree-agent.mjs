// The roles of a small tree, for tests on real threads.
import { threadId } from "node:worker_threads";
import { defineAgent, later, ready } from "../../dist/index.js";

const VERSION = 1;
let unit;

export function configure(options) {
  unit = options?.unit;
}

/** Adds up what it gets. */
export const meter = defineAgent({
  init: () => ({ sum: 0 }),
  receive(state, { add = 0 }, ctx) {
    state.sum += add;
    if (add !== 0) ctx.emit("sum", state.sum);
    return ready({ name: ctx.name, sum: state.sum, unit, version: VERSION });
  },
  snapshot: ({ sum }) => sum,
  restore: async (sum) => ({ sum }),
});

/** Holds each task until its timer ends, so that the pool has to use its other agents. */
export const crunch = defineAgent({
  init: () => ({}),
  async receive(_, { holdMs }, ctx) {
    await ctx.timers.sleep(holdMs);
    return ready(threadId);
  },
});

export const reader = defineAgent({
  init: () => ({}),
  receive(_, { sensor, tasks, forward, report }, ctx) {
    if (sensor !== undefined) return ready(ctx.spawn(meter, { name: sensor }));
    if (forward !== undefined) return later(ctx.ask(ctx.ref(forward), { add: 1 }));
    if (report !== undefined) {
      const task = ctx.timers.sleep(50).then(() => ctx.delegate({ holdMs: 50 }, { to: crunch }));
      return later(task.then(() => ctx.emit("done", report)));
    }
    const results = Array.from({ length: tasks }, () =>
      ctx.delegate({ holdMs: 100 }, { to: crunch, timeoutMs: 30_000 }),
    );
    return later(Promise.all(results).then((all) => ready(all.map(({ answer }) => answer.value))));
  },
});
