// An agent whose `init` and `cleanup` wait until those of all three agents of its thread have begun.
import { defineAgent } from "../../dist/index.js";

function barrier(count) {
  const waiting = [];
  return () =>
    new Promise((resolve) => {
      if (waiting.push(resolve) === count) for (const release of waiting) release();
    });
}

const [allStarting, allEnding] = [barrier(3), barrier(3)];

export default defineAgent({
  init: () => allStarting(),
  receive() {},
  async cleanup(_state, _why, ctx) {
    await allEnding();
    const channel = new BroadcastChannel("barrier-agent");
    channel.postMessage(ctx.address);
    channel.close();
  },
});
