// Events that wait for a listener follow their agents from node to node.
import { expect, onTestFinished } from "vitest";
import { createMesh } from "../../dist/index.js";
import { Cable } from "../support/cable.ts";
import { until } from "../support/mesh.ts";
import { temporaryDirectory } from "../support/named.ts";
import { OWNER_PASSWORD, PostgresServer } from "../support/postgres-server.ts";
import { testWith } from "../support/programs.ts";

/** More than one part of a handoff. */
const EVENTS = 300;
const FIRST_AGENTS = [1, 2, 3, 4].map((site) => `site-${site}/counter-1`);

async function fleet() {
  const postgres = await PostgresServer.start({ durable: false });
  onTestFinished(() => postgres.stop());
  const webhook = { isDown: true, taken: new Map() };

  async function start(name, { port = postgres.port, ...options } = {}) {
    const mesh = await createMesh({
      agent: new URL("../agents/counting-emitters.mjs", import.meta.url),
      tree: { site: { clusters: 4, agents: { counter: 2 } } },
      ...{ workers: 1, watchdogMs: 60_000, log: "silent", dataDir: temporaryDirectory() },
      store: {
        url: postgres.url().replace(`:${postgres.port}`, `:${port}`),
        password: OWNER_PASSWORD,
      },
      nodes: { name, expected: 2, leaseMs: 5000 },
      ...options,
    });
    onTestFinished(() => mesh.stop({ deadlineMs: 0 }).catch(() => {}));
    mesh.on("emit", async ({ agent, value: [number] }) => {
      if (webhook.isDown) throw new Error("the webhook is down");
      webhook.taken.getOrInsert(agent, []).push(number);
    });
    return mesh;
  }

  const emit = (mesh) =>
    Promise.all(
      mesh
        .select("counter")
        .map((agent) => mesh.ask(agent, { count: EVENTS, padding: 500 }, { timeoutMs: 120_000 })),
    );

  async function expectAll(meshes, rounds) {
    webhook.isDown = false;
    const isEmpty = (mesh) => mesh.status("node").events === undefined;
    const count = () => [...webhook.taken.values()].flat().length;
    await until(
      "all events",
      () => count() >= 8 * rounds * EVENTS && meshes.every(isEmpty),
      120_000,
    );
    const numbers = Array.from({ length: rounds * EVENTS }, (_, i) => i + 1);
    expect([...webhook.taken.values()]).toEqual(Array(8).fill(numbers));
  }

  return { postgres, start, emit, expectAll };
}

const runsSome = (mesh, name) => FIRST_AGENTS.some((agent) => mesh.nodes.hostOf(agent) === name);

testWith("postgresql")(
  "through a rolling restart, each event arrives once and in order",
  async () => {
    const { start, emit, expectAll } = await fleet();
    const dataDir = temporaryDirectory();
    const [one, two] = await Promise.all([start("one", { dataDir }), start("two")]);
    await until(
      "a share for each node",
      () => runsSome(two, "one") && runsSome(two, "two"),
      60_000,
    );
    await emit(one);
    await one.stop({ deadlineMs: 60_000 });
    await emit(two);
    const again = await start("one", { dataDir });
    await two.stop({ deadlineMs: 60_000 });
    await emit(again);
    await expectAll([again], 3);
  },
  300_000,
);

testWith("postgresql")(
  "a lost node's events come before those of its successor, and not again when it returns",
  async () => {
    const { postgres, start, emit, expectAll } = await fleet();
    const cable = await Cable.to(postgres.port);
    onTestFinished(() => cable.close());
    const [one, two] = await Promise.all([start("one"), start("two", { port: cable.port })]);
    await until(
      "a share for each node",
      () => runsSome(one, "one") && runsSome(one, "two"),
      60_000,
    );
    await emit(one);
    cable.cut();
    const runsAll = () => FIRST_AGENTS.every((agent) => one.nodes.hostOf(agent) === "one");
    await until("the takeover", runsAll, 60_000);
    await emit(one);
    cable.reconnect();
    await until("the return of the node", () => runsSome(one, "two"), 60_000);
    await emit(one);
    await expectAll([one, two], 3);
  },
  300_000,
);

testWith("postgresql")(
  "nodes start from a snapshot of other nodes with all of their events",
  async () => {
    const first = await fleet();
    const meshes = await Promise.all([first.start("one"), first.start("two")]);
    await first.emit(meshes[0]);
    const { cut } = await meshes[0].liveCut();
    await Promise.allSettled(meshes.map((mesh) => mesh.stop({ deadlineMs: 0 })));
    const { start, emit, expectAll } = await fleet();
    const restored = await Promise.all(["one", "two"].map((name) => start(name, { from: cut })));
    await emit(restored[0]);
    await expectAll(restored, 2);
  },
  300_000,
);
