// A takeover delivers the stored tells. What a cut-off node still has must not arrive behind them.
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { expect, onTestFinished } from "vitest";
import { createMesh, type Mesh } from "../../dist/index.js";
import { Cable } from "../support/cable.ts";
import { until } from "../support/mesh.ts";
import { temporaryDirectory } from "../support/named.ts";
import { NatsServer } from "../support/nats-server.ts";
import { OWNER, OWNER_PASSWORD, PostgresServer } from "../support/postgres-server.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("postgresql", "nats-server");
const PATIENCE_MS = 60_000;
const ROOMS = [1, 2].map((room) => `room-${room}`);

const TELLS = [{ level: 100 }, { level: 0, durable: true }, { level: 50 }];

/**
 * Has `send` tell a busy dimmer {@link TELLS}, and cuts its node off until a takeover. Returns the levels that the dimmer
 * has then got, and the messages that are overtaken.
 */
async function levelsAfterTakeover(send: (node: Mesh, room: string) => unknown) {
  const postgres = await PostgresServer.start({ durable: false });
  onTestFinished(() => postgres.stop());
  await using nats = await NatsServer.start(["-js=false"]);
  const cable = await Cable.to(postgres.port);
  onTestFinished(() => cable.close());
  const levels: number[] = [];
  const channel = new BroadcastChannel("levels");
  channel.onmessage = ({ data }) => levels.push(data);
  onTestFinished(() => channel.close());
  const root = temporaryDirectory();
  const start = (name, port) =>
    createMesh({
      agent: new URL("../agents/slow-dimmer.mjs", import.meta.url),
      tree: { room: { clusters: 2, agents: { panel: 1, dimmer: 1 } } },
      ...{ workers: 1, watchdogMs: 60_000, log: "silent", dataDir: join(root, name) },
      store: { url: `postgres://${OWNER}@127.0.0.1:${port}/postgres`, password: OWNER_PASSWORD },
      nodes: { name, join: nats.url, secret: "s".repeat(43), expected: 2, leaseMs: 4000 },
    });
  await using one = await start("one", postgres.port);
  await using two = await start("two", cable.port);
  const roomsOn = (node, name) =>
    ROOMS.filter((room) => node.nodes.hostOf(`${room}/dimmer`) === name);
  const isShared = () => [one, two].every((node) => roomsOn(node, "two").length === 1);
  await until("a room on each node", isShared, PATIENCE_MS);
  const [room] = roomsOn(two, "two");

  two.tell(`${room}/dimmer`, { waits: true }, { volatile: true });
  await send(two, room);
  await pause(500);
  await until("the copy", () => two.status().nodes.copied, PATIENCE_MS);
  cable.cut();
  await until("the takeover", () => levels.length > 0, PATIENCE_MS);
  cable.reconnect();
  const overtaken = () =>
    two.deadLetters
      .list()
      .filter(({ reason }) => reason === "overtaken")
      .map(({ message }) => message);
  const isLastDone = () => levels.includes(50) || overtaken().some(({ level }) => level === 50);
  await until("the last level", isLastDone, PATIENCE_MS);
  return { levels, overtaken: new Set(overtaken()) };
}

test("a tell that a stored one has overtaken is a dead letter, and a later one arrives", async () => {
  const result = await levelsAfterTakeover((node, room) => {
    for (const { level, durable } of TELLS) node.tell(`${room}/dimmer`, { level }, { durable });
  });
  expect(result).toEqual({
    levels: [0, 50],
    overtaken: new Set([{ waits: true }, { level: 100 }]),
  });
}, 600_000);

test("all plain tells of a sender that was taken over are dead letters", async () => {
  const result = await levelsAfterTakeover((node, room) =>
    node.ask(`${room}/panel`, TELLS, { timeoutMs: PATIENCE_MS }),
  );
  expect(result).toEqual({ levels: [0], overtaken: new Set([{ level: 100 }, { level: 50 }]) });
}, 600_000);
