// Tells an agent 0 and 1 in one turn, and blocks its worker between them until a file exists. A receiver posts its numbers.
import { existsSync } from "node:fs";
import { defineAgent } from "../../dist/index.js";

const channel = new BroadcastChannel("stuck-sender");
channel.unref();
const never = new Int32Array(new SharedArrayBuffer(4));

export const panel = defineAgent({
  init: () => ({}),
  receive(_, message, ctx) {
    if (typeof message === "number") return channel.postMessage(message);
    ctx.tell(message.to, 0);
    channel.postMessage("stuck");
    while (!existsSync(message.until)) Atomics.wait(never, 0, 0, 10);
    ctx.tell(message.to, 1);
  },
});
