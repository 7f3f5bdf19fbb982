// Each campaign sends a document to 20 users, and each user passes it on to an archive.
import { existsSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { defineKind } from "../../dist/index.js";

export const campaign = defineKind({
  state: () => ({}),
  actions: {
    send(ctx) {
      for (let i = 0; i < 20; i++)
        ctx.get("user", `u${i}`, { oneWay: true }).deliver("x".repeat(48_000));
    },
  },
});

export const user = defineKind({
  state: () => ({}),
  actions: {
    deliver: (ctx, text) => void ctx.get("archive", ctx.key, { oneWay: true }).keep(text),
  },
});

export const archive = defineKind({
  state: () => ({ kept: 0 }),
  actions: {
    keep: (ctx) => void ctx.state.kept++,
    kept: (ctx) => ctx.state.kept,
    async waitFor(_, file) {
      while (!existsSync(file)) await sleep(50);
    },
  },
});
