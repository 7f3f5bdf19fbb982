// The roles of the tree in mesh.yaml. Each export is one role.
import { type ActorContext, defineAgent, ready, refuse } from "mesh-30k";

/** The cascade of main.ts. Agents prepare in `receive`, and all `act` at the same moment T. */
type SetSpeed = { type: "set-speed"; speed: number };
type Status = { type: "status" };
type Heartbeat = { type: "heartbeat" };
type Speed = { type: "speed"; from: string; speed: number };
type Beat = { type: "beat" };

const HEARTBEAT_MS = 1_000;

/** Collects the heartbeats and speeds of its line. */
export const gateway = defineAgent({
  init: () => ({ heartbeats: 0, speeds: {} as Record<string, number> }),
  receive(state, message: Heartbeat | Speed | Status | SetSpeed) {
    if (message?.type === "heartbeat") state.heartbeats++;
    if (message?.type === "speed") state.speeds[message.from] = message.speed;
    return ready(state);
  },
  // With these two hooks, the state is stored, and survives a crash or a restart.
  snapshot: (state) => state,
  restore: (state) => state,
});

/** Runs at a speed, and reports it to the gateway of its line. */
export const pump = defineAgent({
  init(ctx) {
    startHeartbeats(ctx);
    return { speed: 0, litres: 0 };
  },
  receive(state, message: Beat | Status | SetSpeed, ctx) {
    switch (message?.type) {
      case "beat":
        state.litres += state.speed;
        ctx.tell(ctx.find(gateway), { type: "heartbeat" });
        return ready();
      case "set-speed":
        // A refusal is an answer, and the pump continues.
        return Number.isFinite(message.speed) ? ready() : refuse("NO_SPEED", "expected a number");
      case "status":
        return ready(state);
      default:
        // A throw is a crash, and the supervisor restarts the pump from its snapshot.
        throw new Error(`unknown message: ${JSON.stringify(message)}`);
    }
  },
  // With `aheadMs`, this runs before T, and its tell arrives at T.
  act(state, message, ctx) {
    if (message.type !== "set-speed") return;
    state.speed = message.speed;
    ctx.tell(ctx.find(gateway), { type: "speed", from: ctx.name, speed: state.speed });
  },
  snapshot: (state) => state,
  restore(state, ctx) {
    startHeartbeats(ctx);
    return state;
  },
});

/** Timers end with a restart, so both `init` and `restore` start them. */
function startHeartbeats(ctx: ActorContext<Beat>): void {
  ctx.timers.every(HEARTBEAT_MS, { type: "beat" });
}
