// A turn's first tell takes the way to another node, and its second goes directly to the receiver, which has moved meanwhile.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { expect, onTestFinished } from "vitest";
import { createMesh } from "../../dist/index.js";
import { until } from "../support/mesh.ts";
import { temporaryDirectory } from "../support/named.ts";
import { NatsServer } from "../support/nats-server.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("nats-server");
const PATIENCE_MS = 60_000;
/** With two workers, each room has its own. */
const ROOMS = ["room-1", "room-2"];

test("tells stay in order when their receiver moves to the node of a sender that is stuck in its turn", async () => {
  await using nats = await NatsServer.start();
  const heard: unknown[] = [];
  const channel = new BroadcastChannel("stuck-sender");
  channel.onmessage = ({ data }) => heard.push(data);
  onTestFinished(() => channel.close());
  const start = (name) =>
    createMesh({
      agent: new URL("../agents/stuck-sender.mjs", import.meta.url),
      tree: { room: { clusters: 2, agents: { panel: 1 } } },
      ...{ workers: 2, watchdogMs: 600_000, log: "silent" },
      nodes: { name, join: nats.url, secret: "s".repeat(43), expected: 2, leaseMs: 8000 },
    });
  await using one = await start("one");
  await using two = await start("two");
  const panelsOn = (node, name) =>
    ROOMS.map((room) => `${room}/panel`).filter((panel) => node.nodes.hostOf(panel) === name);
  const isShared = () => [one, two].every((node) => panelsOn(node, "two").length === 1);
  await until("a room on each node", isShared, PATIENCE_MS);
  const [[sender], [receiver]] = [panelsOn(one, "one"), panelsOn(one, "two")];

  const file = join(temporaryDirectory(), "continue");
  one.tell(sender, { to: receiver, until: file });
  await until("the stuck turn", () => heard.includes("stuck"), PATIENCE_MS);
  await two.stop();
  await until("the move", () => one.nodes.hostOf(receiver) === "one", PATIENCE_MS);
  // Time for the receiver to start too early. The test passes however long this takes.
  await pause(7000);
  writeFileSync(file, "");
  await until("both tells", () => heard.length === 3, PATIENCE_MS);

  expect(heard).toEqual(["stuck", 0, 1]);
}, 600_000);
