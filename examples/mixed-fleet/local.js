// An agent in the mesh's own process.
import { defineAgent } from "mesh-30k";

export default defineAgent({
  init: () => ({ prepared: undefined, current: undefined }),
  receive(state, message) {
    state.prepared = message;
  },
  act(state) {
    state.current = state.prepared;
  },
});
