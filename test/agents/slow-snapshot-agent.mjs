// An agent whose snapshot after an act keeps its worker for 60 ms, as the records of thousands of acts do.
import { defineAgent } from "../../dist/index.js";

export default defineAgent({
  init: () => ({ acts: 0 }),
  receive() {},
  act: (state) => void state.acts++,
  snapshot({ acts }) {
    if (acts > 0) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 60);
    return acts;
  },
  restore: (acts) => ({ acts }),
});
