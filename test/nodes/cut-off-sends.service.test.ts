// A node without PostgreSQL still reaches the others through NATS, but sends them nothing that a takeover discards.
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { expect, onTestFinished } from "vitest";
import { createMesh } from "../../dist/index.js";
import { Cable } from "../support/cable.ts";
import { until } from "../support/mesh.ts";
import { temporaryDirectory } from "../support/named.ts";
import { NatsServer } from "../support/nats-server.ts";
import { OWNER, OWNER_PASSWORD, PostgresServer } from "../support/postgres-server.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("postgresql", "nats-server");
const PATIENCE_MS = 60_000;
const PATIENT = { timeoutMs: PATIENCE_MS };
const SHOPS = [1, 2, 3, 4].map((shop) => `shop-${shop}`);
const WAYS = ["tell", "volatile", "ask", "durable"];

test("sends and originIds wait for the shared store, and are void after a takeover", async () => {
  const postgres = await PostgresServer.start({ durable: false });
  onTestFinished(() => postgres.stop());
  await using nats = await NatsServer.start(["-js=false"]);
  const cable = await Cable.to(postgres.port);
  onTestFinished(() => cable.close());
  const heard: string[] = [];
  const channel = new BroadcastChannel("reports");
  channel.onmessage = ({ data }) => heard.push(data);
  onTestFinished(() => channel.close());
  const root = temporaryDirectory();
  const start = (name, port) =>
    createMesh({
      agent: new URL("../agents/reporting-till.mjs", import.meta.url),
      tree: { shop: { clusters: 4, agents: { till: 1, clerk: 1, cashier: 1 } } },
      ...{ workers: 1, watchdogMs: 60_000, log: "silent", dataDir: join(root, name) },
      store: { url: `postgres://${OWNER}@127.0.0.1:${port}/postgres`, password: OWNER_PASSWORD },
      nodes: { name, join: nats.url, secret: "s".repeat(43), expected: 2, leaseMs: 8000 },
    });
  const nodes = await Promise.all([start("one", postgres.port), start("two", cable.port)]);
  await using one = nodes[0];
  await using two = nodes[1];
  const shopsOf = (node, name) =>
    SHOPS.filter((shop) => node.nodes.hostOf(`${shop}/till`) === name);
  const isShared = () => nodes.every((node) => shopsOf(node, "two").length === 2);
  await until("two shops on each node", isShared, PATIENCE_MS);
  const [shop] = shopsOf(two, "two");
  const till = `${shop}/till`;
  const remoteClerk = `${shopsOf(two, "one")[0]}/clerk`;

  /** Makes a sale that the shared store lacks, and reports it in every way from turns that change nothing. */
  async function sellWhileCutOff(sale: string): Promise<void> {
    await until("the copy", () => two.status().nodes.copied, PATIENCE_MS);
    heard.length = 0;
    cable.cut();
    two.tell(till, { sale });
    await pause(500);
    two.tell(till, { via: "tell", to: `${shop}/cashier` });
    for (const via of WAYS) two.tell(till, { via, to: remoteClerk });
    await pause(500);
    expect(heard).toEqual([]);
  }

  await sellWhileCutOff("kept");
  cable.reconnect();
  await until("the reports", () => heard.length > WAYS.length, PATIENCE_MS);
  expect(heard.toSorted()).toEqual([...WAYS, "charged tell"].map((via) => `${via} kept`).sort());

  await sellWhileCutOff("undone");
  two.tell(till, { via: "tell", to: `${shop}/clerk` });
  await until("the first message of a handler that reads no id", () => heard.length > 0, 20_000);
  expect(heard.splice(0)).toEqual(["tell kept,undone"]);
  await until("the takeover", () => shopsOf(one, "one").length === 4, PATIENCE_MS);
  cable.reconnect();
  await until("the node's return", isShared, PATIENCE_MS);
  await one.ask(till, { via: "tell", to: remoteClerk }, PATIENT);
  await until("the next report", () => heard.includes("tell kept"), PATIENCE_MS);
  await pause(500);
  // The takeover may repeat the turns of earlier reports.
  expect(heard.filter((report) => report.includes("undone"))).toEqual([]);
}, 600_000);
