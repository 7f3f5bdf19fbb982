// A gateway collects its cluster's heartbeats. It has no snapshot: after a restart, the next heartbeats tell it all again.
import { type Behavior, defineAgent, ready } from "mesh-30k";
import { type Message, sendHeartbeat, startHeartbeats } from "./heartbeats.ts";

interface Gateway {
  readonly heard: Set<string>;
  isSavingPower: boolean;
}

const gateway: Behavior<Gateway, Message, number> = defineAgent<Gateway, Message, number>({
  capabilities: ["gateway"],
  init(ctx) {
    startHeartbeats(ctx);
    return { heard: new Set(), isSavingPower: false };
  },
  receive(state, message, ctx) {
    if (message.type === "beat") sendHeartbeat(ctx);
    if (message.type === "heartbeat") state.heard.add(message.from);
    return ready(state.heard.size);
  },
  act(state) {
    state.isSavingPower = true;
  },
});

export default gateway;
