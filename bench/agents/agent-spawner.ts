import { type Behavior, defineAgent } from "../../base/api/actor/behavior.ts";
import { ready } from "../../base/api/actor/result.ts";
import { nowMs } from "../harness/threads.ts";

/** Spawn and greet children, report how many were greeted, or collect garbage first and then report. */
export type SpawnerMessage = { readonly spawn: number } | "report" | "collect";

/** How many children on this thread have handled their greeting, and when the last one did. */
export interface SpawnerReport {
  readonly here: number;
  readonly lastMs: number;
}

/** All children of a thread share one behavior, which counts them. */
let here = 0;
let lastMs = 0;

const child: Behavior<null, "greeting", undefined> = defineAgent({
  init: () => null,
  receive(_state, _message: "greeting") {
    here++;
    lastMs = nowMs();
    return ready();
  },
});

/** The spawner of `spawn`: one on each thread. */
const agent: Behavior<null, SpawnerMessage, SpawnerReport | undefined> = defineAgent({
  init: () => null,
  async receive(_state, message: SpawnerMessage, ctx) {
    if (message === "report") return ready({ here, lastMs });
    if (message === "collect") {
      globalThis.gc?.();
      return ready({ here, lastMs });
    }
    for (let i = 0; i < message.spawn; i++) {
      const receipt = ctx.tell(ctx.spawn(child), "greeting" as const);
      if (receipt.status === "waiting") await receipt;
    }
    return ready();
  },
});
export default agent;
