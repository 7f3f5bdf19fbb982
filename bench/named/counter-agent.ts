import { type Behavior, ready } from "../../index.ts";

interface Count {
  count: number;
}

/** A counter in the fixed topology. With `keepsState`, it survives its worker, as a named agent always does. */
export function createAgent(options: unknown): Behavior<Count, { add: number }> {
  const { keepsState } = options as { keepsState: boolean };
  return {
    init: () => ({ count: 0 }),
    receive(state, { add }) {
      state.count += add;
      return ready(state.count);
    },
    ...(keepsState && { snapshot: (state) => state, restore: (state) => state as Count }),
  };
}
