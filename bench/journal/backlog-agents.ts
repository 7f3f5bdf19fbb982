import { type Behavior, defineAgent, ready } from "../../index.ts";

/** Set in the environment of a run in which no reading can be uploaded. */
export const SERVICE_DOWN = "MESH_BENCH_SERVICE_DOWN";

const TELLS_A_CYCLE = 5_000;
const OUTAGE_MS = 3_600_000;

/** A reading, or a question for the number of those that were uploaded in order. */
export type UploaderMessage = { readonly reading: number } | "count";

/** Waits for its service while that is down. */
export const uploader: Behavior<{ uploaded: number }, UploaderMessage> = defineAgent({
  init: () => ({ uploaded: 0 }),
  receive(state, message: UploaderMessage, ctx) {
    if (process.env[SERVICE_DOWN] !== undefined) return ctx.timers.sleep(OUTAGE_MS);
    if (message !== "count" && message.reading === state.uploaded) state.uploaded++;
    return ready(state.uploaded);
  },
});

/** Sends this many readings to the uploader in its cluster, and answers with the number that were not rejected. */
export const sensor: Behavior<object, number, number> = defineAgent({
  init: () => ({}),
  async receive(_, readings: number, ctx) {
    let sent = 0;
    for (let reading = 0; reading < readings; reading++) {
      const { status } = ctx.tell(ctx.find(uploader), { reading });
      if (status === "accepted" || status === "waiting") sent++;
      if (reading % TELLS_A_CYCLE === 0) await ctx.timers.sleep(0);
    }
    return ready(sent);
  },
});
