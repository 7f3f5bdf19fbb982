// A node without PostgreSQL keeps running its fixed agents, but shows nothing that a takeover discards.
import { join } from "node:path";
import { expect, onTestFinished } from "vitest";
import { createMesh } from "../../dist/index.js";
import { Cable } from "../support/cable.ts";
import { until } from "../support/mesh.ts";
import { temporaryDirectory } from "../support/named.ts";
import { NatsServer } from "../support/nats-server.ts";
import { OWNER, OWNER_PASSWORD, PostgresServer } from "../support/postgres-server.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("postgresql", "nats-server");
const PATIENCE_MS = 120_000;
const PATIENT = { timeoutMs: PATIENCE_MS };
const TILLS = [1, 2, 3, 4].map((shop) => `shop-${shop}/till`);

const outcomeOf = (call) =>
  call.then(
    ({ value }) => value,
    ({ code }) => code,
  );

test("answers, refusals, tasks and events wait for the shared store, and are void after a takeover", async () => {
  const postgres = await PostgresServer.start({ durable: false });
  onTestFinished(() => postgres.stop());
  await using nats = await NatsServer.start(["-js=false"]);
  const cable = await Cable.to(postgres.port);
  onTestFinished(() => cable.close());
  const root = temporaryDirectory();
  const start = (name, port) =>
    createMesh({
      agent: new URL("../agents/emitting-till.mjs", import.meta.url),
      tree: { shop: { clusters: 4, agents: { till: 1 } } },
      ...{ workers: 1, watchdogMs: 60_000, log: "silent", dataDir: join(root, name) },
      store: { url: `postgres://${OWNER}@127.0.0.1:${port}/postgres`, password: OWNER_PASSWORD },
      nodes: { name, join: nats.url, secret: "s".repeat(43), expected: 2, leaseMs: 5000 },
    });
  const nodes = await Promise.all([start("one", postgres.port), start("two", cable.port)]);
  await using one = nodes[0];
  await using two = nodes[1];
  const events = [];
  const closed = { one: 0, two: 0 };
  two.on("emit", ({ name, value }) => (name === "sold" ? events.push(value) : closed.two++));
  one.on("emit", ({ name }) => name === "closed" && closed.one++);
  const tillsOf = (node, name) => TILLS.filter((till) => node.nodes.hostOf(till) === name);
  const isShared = () => nodes.every((node) => tillsOf(node, "two").length === 2);
  await until("two tills on each node", isShared, PATIENCE_MS);
  const [till] = tillsOf(two, "two");
  expect(await outcomeOf(two.ask(till, { sale: "before" }, PATIENT))).toEqual(["before"]);
  await until("its event", () => events.length === 1);

  cable.cut();
  const local = [
    two.ask(till, { sale: "asked" }, PATIENT),
    two.ask(till, { sale: "refused", refuses: true }, PATIENT),
    two.delegate({ sale: "delegated" }, { to: till, ...PATIENT }),
    two.ask(till, {}, PATIENT),
  ].map(outcomeOf);
  // NATS still carries this one and its answer.
  const remote = outcomeOf(one.ask(till, { sale: "remote" }, PATIENT));
  await until("the takeover", () => tillsOf(one, "one").length === 4, PATIENCE_MS);
  cable.reconnect();

  expect(await Promise.all(local)).toEqual(Array(4).fill("MESH_CALL_UNCERTAIN"));
  expect(await remote).toEqual(["before", "remote"]);
  await until("the node's return", isShared, PATIENCE_MS);
  expect(await outcomeOf(one.ask(till, {}, PATIENT))).toEqual(["before", "remote"]);
  await two.ask(tillsOf(two, "two")[0], { sale: "after" }, PATIENT);
  await until("the next event", () => events.includes("after"));
  expect(events).toEqual(["before", "after"]);

  // A graceful stop withholds nothing, also on the last node.
  closed.two = 0;
  await two.stop();
  await until("the handover", () => tillsOf(one, "one").length === 4, PATIENCE_MS);
  for (const each of TILLS) await one.ask(each, {}, PATIENT);
  closed.one = 0;
  await one.stop();
  expect(closed).toEqual({ one: 4, two: 2 });
}, 600_000);
