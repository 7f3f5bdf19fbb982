// Each act keeps its worker for 5 ms.
import { defineAgent, ready } from "../../dist/index.js";

export default defineAgent({
  init: () => null,
  receive: () => ready(),
  act: () => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5),
});
