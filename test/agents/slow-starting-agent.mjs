// Agents whose `init` waits while a shared word is 1, and ends its worker while the word is 2. This simulates a worker
// that restarts slowly or not at all.
import { defineAgent, ready } from "../../dist/index.js";

let late;

export function configure(options) {
  late = options.late;
}

export default defineAgent({
  async init() {
    if (Atomics.load(late, 0) === 2) process.exit(3);
    while (Atomics.load(late, 0) === 1) await new Promise((resolve) => setTimeout(resolve, 5));
    return {};
  },
  receive(_state, message, ctx) {
    if (ctx.address !== message.but) return ready();
    // Settles only when its incarnation ends.
    return new Promise((_resolve, reject) => {
      ctx.signal.addEventListener("abort", () => reject(ctx.signal.reason));
    });
  },
});
