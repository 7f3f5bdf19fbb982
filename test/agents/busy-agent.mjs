// Healthy agents that can be told to compute, to fail, to fall silent or to end their worker.
import { setPriority } from "node:os";
import { defineAgent, ready } from "../../dist/index.js";

const compute = (ms) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

let outage;

export function configure(options) {
  outage = options?.outage;
  if (outage !== undefined && Atomics.load(outage, 0) === 1) throw new Error("database is down");
}

const actions = {
  compute: ({ ms }) => void compute(ms),
  async computeLater({ ms }) {
    await undefined;
    compute(ms);
  },
  fail() {
    throw new Error("the dependency is down");
  },
  exit: () => process.exit(1),
  async exitLater() {
    await sleep(20);
    process.exit(1);
  },
  async wait({ ms }) {
    await sleep(ms);
  },
  async breakpoint(_message, ctx) {
    const { signal } = ctx;
    // biome-ignore lint/suspicious/noDebugger: the test attaches a debugger that stops here
    debugger;
    await ctx.timers.sleep(5);
    return ready(signal.aborted);
  },
  spinAtLowPriority({ ms }) {
    // On Linux, this sets the priority of the calling thread alone.
    setPriority(12);
    const endMs = performance.now() + ms;
    while (performance.now() < endMs);
  },
  spin() {
    for (;;);
  },
};

export default defineAgent({
  init: () => ({}),
  receive: (_state, message, ctx) => actions[message.do]?.(message, ctx),
});
