// An agent that records its messages, forwards each to a partner on another worker, and dies on request. See
// worker-kills.ts.
import { defineAgent, ready } from "../../dist/index.js";

const FAULTS = 20;

/** Padding unique to this number, so that a mix of two messages is detected. */
export function padding(number) {
  return String(number).repeat(1 + (number % 40));
}

function fault(state, sentence) {
  if (state.faults.length < FAULTS) state.faults.push(sentence);
}

/** Checks that messages arrive in order, exactly once and intact. */
function note(state, from, { number, pad }) {
  const last = state.last[from] ?? 0;
  if (number !== last + 1) fault(state, `from ${from}: ${number} after ${last}`);
  if (pad !== padding(number)) fault(state, `from ${from}: ${number} is torn`);
  state.last[from] = number;
}

function die(kind) {
  switch (kind) {
    case "exit":
      process.exit(7);
      break;
    case "throw":
      // Outside of a turn and without the runtime's handler, so that nothing catches it.
      queueMicrotask(() => {
        process.removeAllListeners("uncaughtException");
        throw new Error("thrown on purpose");
      });
      break;
    case "memory": {
      const hoard = [];
      for (;;) hoard.push(new Array(100_000).fill(hoard.length));
    }
    case "loop":
      for (;;);
  }
}

export default defineAgent({
  init: () => ({ last: {}, faults: [] }),
  snapshot: (state) => state,
  restore: (snapshot) => snapshot,
  receive(state, message, ctx) {
    switch (message.do) {
      case "note":
        note(state, "main", message);
        ctx.tell(message.partner, {
          do: "passed",
          from: message.to,
          number: message.number,
          pad: message.pad,
        });
        return;
      case "passed":
        note(state, message.from, message);
        return;
      case "die":
        if (ctx.envelope.redelivered) return;
        if (message.afterMs === undefined) die(message.kind);
        else setTimeout(() => die(message.kind), message.afterMs);
        return;
      case "report":
        return ready(state);
    }
  },
});
