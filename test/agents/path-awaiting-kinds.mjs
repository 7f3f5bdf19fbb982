// An agent that commits only once a path exists, so that a test chooses the moment.
import { existsSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { defineKind } from "mesh-30k";

export const counter = defineKind({
  state: () => ({ count: 0 }),
  actions: {
    async countAfter(ctx, path) {
      while (!existsSync(path)) await sleep(20);
      ctx.state.count++;
    },
  },
});
