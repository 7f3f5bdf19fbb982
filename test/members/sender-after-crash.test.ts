// A stored message keeps its sender, although a replaced worker has numbered its messages higher than the journal has seen.
import { expect, test } from "vitest";
import { defineAgent, ready } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const agent = defineAgent({
  init: () => [],
  async receive(seen, message, ctx) {
    if (message === "read") return ready(seen);
    if (message === "work") await ctx.timers.sleep(60_000);
    else if (message.request) ctx.tell("office/hub", { echo: message.request }, { durable: true });
    else if (message.echo) ctx.tell(ctx.envelope.sender, { reply: message.echo });
    else seen.push(message.reply);
  },
  snapshot: (seen) => seen,
  restore: (seen) => seen,
});

test("a member that a replacement worker has added gets its own replies, and no others", async () => {
  const mesh = await testMesh({
    agent: { hub: agent, sensor: agent },
    tree: { site: { agents: { sensor: { max: 1 } } }, office: { agents: { hub: 1 } } },
    workers: 2,
    log: "silent",
  });
  await mesh.tell("office/hub", "work", { durable: true });
  await mesh.add("site/sensor", "A");
  await mesh.ask("sensor-A", { request: "first owner" });
  await mesh.crashWorker("sensor-A");
  await mesh.remove("sensor-A");
  await mesh.add("site/sensor", "A");
  await mesh.crash();
  await mesh.advance(61_000);
  expect((await mesh.ask("sensor-A", "read")).value).toEqual([]);

  await mesh.tell("office/hub", "work", { durable: true });
  await mesh.ask("sensor-A", { request: "next owner" });
  await mesh.crash();
  await mesh.advance(61_000);
  expect((await mesh.ask("sensor-A", "read")).value).toEqual(["next owner"]);
});
