// The hostile agent with a persistent state.
import hostile from "./hostile-agent.mjs";

export default {
  ...hostile,
  snapshot: (state) => state.count,
  restore: (count) => ({ count }),
};
