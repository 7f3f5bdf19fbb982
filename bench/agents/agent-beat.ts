import { type Behavior, defineAgent } from "../../base/api/actor/behavior.ts";
import { ready } from "../../base/api/actor/result.ts";

/**
 * `join` makes the agent a member of `lead`. After `inMs`, it gets `start`, and from then on `due` in each period, at
 * which it sends a `beat`. `count` answers the number of beats that a lead has received.
 */
export type BeatMessage =
  | {
      readonly type: "join";
      readonly lead: number;
      readonly inMs: number;
      readonly periodMs: number;
    }
  | { readonly type: "start"; readonly periodMs: number }
  | { readonly type: "due" }
  | {
      readonly type: "beat";
      readonly from: number;
      readonly latencyMs: number;
      readonly queue: number;
    }
  | { readonly type: "count" };

interface State {
  lead: number;
  beats: number;
  readonly scores: Map<number, number>;
}

/** A member that reports its figures from its own timer, or the lead that scores them. */
const agent: Behavior<State, BeatMessage, number | undefined> = defineAgent({
  init: (): State => ({ lead: 0, beats: 0, scores: new Map() }),
  receive(state, message: BeatMessage, ctx) {
    switch (message.type) {
      case "join":
        state.lead = message.lead;
        ctx.timers.once(message.inMs, { type: "start", periodMs: message.periodMs });
        return undefined;
      case "start":
        ctx.timers.every(message.periodMs, { type: "due" });
        return undefined;
      case "due": {
        const noise = Math.imul(ctx.self + state.beats++, 0x9e3779b1);
        const figures = { latencyMs: (noise & 0xffff) / 100, queue: noise >>> 28 };
        ctx.tell(state.lead, { type: "beat", from: ctx.self, ...figures });
        return undefined;
      }
      case "beat":
        state.beats++;
        state.scores.set(message.from, message.latencyMs * (1 + message.queue / 10));
        return undefined;
      case "count":
        return ready(state.beats);
    }
  },
});
export default agent;
