// A pump needs time to slow down before it can stop. It does that in `receive`, and stops at T.
import { type Behavior, defineAgent } from "mesh-30k";
import { type Message, sendHeartbeat, startHeartbeats } from "./heartbeats.ts";

interface Pump {
  speed: "full" | "slow" | "stopped";
}

const pump: Behavior<Pump, Message, undefined> = defineAgent<Pump, Message, undefined>({
  init(ctx) {
    startHeartbeats(ctx);
    return { speed: "full" };
  },
  async receive(state, message, ctx) {
    if (message.type === "beat") sendHeartbeat(ctx);
    if (message.type !== "save-power") return;
    await ctx.timers.sleep(ctx.random.next() * 100);
    state.speed = "slow";
  },
  act(state) {
    state.speed = "stopped";
  },
});

export default pump;
