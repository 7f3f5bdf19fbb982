// The journal gives one turn's tells back in the order of their calls, whichever options they have.
import { expect, test } from "vitest";
import { defineAgent, ready } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const agent = defineAgent({
  init: () => [],
  async receive(seen, message, ctx) {
    if (message === "read") return ready(seen);
    if (message === "work") await ctx.timers.sleep(60_000);
    else if (typeof message === "number") seen.push(message);
    else for (const [nth, options] of message.entries()) ctx.tell("site/agent-2", nth, options);
  },
  snapshot: (seen) => seen,
  restore: (seen) => seen,
});

test.each(["crash", "redeploy"])("a turn's tells stay in order through a %s", async (restart) => {
  const mesh = await testMesh({
    agent: { agent },
    tree: { site: { agents: { agent: 2 } } },
    log: "silent",
  });
  await mesh.tell("site/agent-2", "work", { durable: true });
  const options = [undefined, { durable: true }, undefined, { ttlMs: 600_000 }, undefined];
  await mesh.tell("site/agent-1", options, { durable: true });
  await mesh.advance(3000);
  await mesh[restart]();
  await mesh.advance(61_000);
  expect((await mesh.ask("site/agent-2", "read")).value).toEqual([0, 1, 2, 3, 4]);
});
