// A meter takes a reading with each heartbeat. Its snapshot lets the count survive its worker.
import { type Behavior, defineAgent, ready } from "mesh-30k";
import { type Message, sendHeartbeat, startHeartbeats } from "./heartbeats.ts";

interface Meter {
  readings: number;
}

const meter: Behavior<Meter, Message, number> = defineAgent<Meter, Message, number>({
  init(ctx) {
    startHeartbeats(ctx);
    return { readings: 0 };
  },
  receive(state, message, ctx) {
    if (message.type === "beat") {
      state.readings++;
      sendHeartbeat(ctx);
    }
    return ready(state.readings);
  },
  act(state) {
    state.readings++;
  },
  snapshot: ({ readings }) => readings,
  restore(readings, ctx) {
    startHeartbeats(ctx);
    return { readings: Number(readings) };
  },
});

export default meter;
