// The roles of the tree: each export is one type of agent. All of them send heartbeats to the gateway of their line.
import { type ActorContext, defineAgent, later, ready } from "mesh-30k";

/** From the agent's own timer. */
type Beat = { readonly type: "beat" };
/** The operation: agents prepare in `receive`, and `act` at T. */
type SavePower = { readonly type: "save-power" };

const HEARTBEAT_MS = 5_000;

/** Collects its line's heartbeats. It has no snapshot: after a restart, the next heartbeats tell it all again. */
export const gateway = defineAgent({
  init: () => ({ heard: new Set<string>(), isSavingPower: false }),
  receive(state, message: { type: "heartbeat"; from: string } | { type: "roll-call" } | SavePower) {
    if (message.type === "heartbeat") state.heard.add(message.from);
    return ready(state.heard.size);
  },
  act(state) {
    state.isSavingPower = true;
  },
});

/** Timers end with an incarnation, so call this in both `init` and `restore`. */
function startHeartbeats(ctx: ActorContext<Beat>): void {
  ctx.timers.every(HEARTBEAT_MS, { type: "beat" });
}

function sendHeartbeat(ctx: ActorContext<Beat>): void {
  ctx.tell(ctx.find(gateway), { type: "heartbeat", from: ctx.name });
}

/** Needs time to slow down before it can stop. It does that in `receive`, and stops at T. */
export const pump = defineAgent({
  init(ctx) {
    startHeartbeats(ctx);
    return { speed: "full" };
  },
  async receive(state, message: Beat | SavePower, ctx) {
    if (message.type === "beat") return sendHeartbeat(ctx);
    await ctx.timers.sleep(ctx.random.next() * 100);
    state.speed = "slow";
  },
  act(state) {
    state.speed = "stopped";
  },
});

/** Takes a reading with each heartbeat. Its snapshot lets the count survive its worker. */
export const meter = defineAgent({
  init(ctx) {
    startHeartbeats(ctx);
    return { readings: 0 };
  },
  receive(state, message: Beat | SavePower | { type: "readings" }, ctx) {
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
    return { readings };
  },
});

/** Asks all gateways how many agents they have heard, and takes other messages while they answer. */
export const inspector = defineAgent({
  init: () => ({}),
  receive(_, { lines }: { lines: number }, ctx) {
    const asks = Array.from({ length: lines }, async (_, i) => {
      const answer = await ctx.ask<unknown, number>(`line-${i + 1}/gateway`, { type: "roll-call" });
      return answer.state === 1 ? answer.value : 0;
    });
    return later(
      Promise.all(asks).then((counts) => ready(counts.reduce((sum, count) => sum + count))),
    );
  },
});
