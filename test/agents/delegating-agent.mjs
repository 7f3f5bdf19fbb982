// A foreman that answers with later, from a task or from an ask. The workers answer when a file exists.
import { existsSync } from "node:fs";
import { defineAgent, later, ready } from "../../dist/index.js";

async function untilExists(file, ctx) {
  while (!existsSync(file)) await ctx.timers.sleep(10);
  return ready("done");
}

export const crunch = defineAgent({
  init: () => ({}),
  receive(_, releaseFile, ctx) {
    ctx.emit("begun");
    return later(untilExists(releaseFile, ctx));
  },
});

export const foreman = defineAgent({
  init: () => ({}),
  receive(_, { to, releaseFile }, ctx) {
    const patient = { timeoutMs: 100_000 };
    if (to !== undefined) return later(ctx.ask(to, releaseFile, patient));
    return later(
      ctx.delegate(releaseFile, { to: crunch, ...patient }).then(({ answer }) => answer),
    );
  },
});
