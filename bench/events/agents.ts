import { type Behavior, defineAgent, ready } from "../../index.ts";

/** What a sensor emits. Its numbers count from 1. */
export interface Reading {
  readonly number: number;
  readonly celsius: number;
}

/** Emits a reading for each message, and stores its number. */
export const sensor: Behavior<{ number: number }, unknown> = defineAgent({
  init: () => ({ number: 0 }),
  receive(state, _, ctx) {
    ctx.emit("reading", { number: ++state.number, celsius: -4.5 } satisfies Reading);
    return ready();
  },
  snapshot: (state) => state,
  restore: (state) => state,
});
