// Devices that join a mesh of several nodes through NATS, with a real NATS server and a real PostgreSQL.
import { fork } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { afterAll, beforeAll, expect, onTestFinished } from "vitest";
import { connectNats } from "../../base/platform/nats-transport.ts";
import { natsTransport } from "../../features/client/nats.ts";
import { joinMesh } from "../../features/client/node.ts";
import { pause, until } from "../support/mesh.ts";
import { startMosquitto, TASMOTA, tasmotaPlug } from "../support/mosquitto.ts";
import { temporaryDirectory } from "../support/named.ts";
import { NatsServer } from "../support/nats-server.ts";
import { PostgresServer } from "../support/postgres-server.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("nats-server", "postgresql");
const JOIN_TOKEN = "the-join-token-of-the-tests";
const LAMPS = 24;
const PATIENCE_MS = 90_000;
/** Far below the errors of the clocks, and far above the delays of a loaded machine. */
const CLOSE_MS = 1000;

/** The devices' user has the permissions of docs/join-protocol.md. */
const USERS = `authorization { users: [
  { user: node, password: node }
  { user: lamp, password: lamp, permissions: {
    publish: ["mesh30k-join.hall.connect", "mesh30k-join.hall.node.>"]
    subscribe: ["mesh30k-join.hall.device.lamps.>"]
  } }
] }`;

/** The mesh's own way to connect, which survives the late socket error of a server that was killed. */
const connect = ({ url }, login = {}) =>
  connectNats("nats", "@nats-io/transport-node", [url], login, { reconnectTimeWait: 100 });

let postgres: PostgresServer;

beforeAll(async () => {
  postgres = await PostgresServer.start({ durable: false });
  for (const name of ["postgres-tables.sql", "postgres-agents.sql"])
    postgres.sql(readFileSync(new URL(`../../deploy/${name}`, import.meta.url), "utf8"));
  postgres.sql("ALTER ROLE mesh_writer LOGIN PASSWORD 'w'");
});
afterAll(() => postgres?.stop());

/** Starts a node whose clock is `apartMs` ahead. */
async function startNode(server: NatsServer, name: string, apartMs = 0, mesh = "hall", more = {}) {
  const options = {
    remoteKinds: { lamp: { joinToken: JOIN_TOKEN } },
    maxActive: 256,
    workers: 1,
    heartbeatMs: 1000,
    dataDir: join(temporaryDirectory(), name),
    store: { url: postgres.url("postgres", "mesh_writer"), password: "w", node: name },
    nodes: {
      join: server.url,
      user: "node",
      password: "node",
      mesh,
      secret: "the same for all nodes, ".repeat(2),
      name,
      leaseMs: 4000,
    },
    ...more,
  };
  const child = fork(
    new URL("../support/device-node.mjs", import.meta.url),
    [JSON.stringify(options)],
    {
      execArgv: ["--import", new URL("../support/clock-apart.mjs", import.meta.url).href],
      env: { ...process.env, CLOCK_APART_MS: String(apartMs) },
    },
  );
  onTestFinished(() => void child.kill("SIGKILL"));
  const exited = once(child, "exit");
  const ended = exited.then(() => Promise.reject(new Error(`node ${name} has ended`)));
  await Promise.race([once(child, "message"), ended]);
  const waiting = [];
  child.on("message", ({ id, value, error }) =>
    waiting[id](error === undefined ? value : Promise.reject(new Error(error))),
  );
  const ask = (action: string, ...words: unknown[]) =>
    Promise.race([
      ended,
      new Promise((resolve) => child.send({ id: waiting.push(resolve) - 1, action, words })),
    ]);
  return { ask, kill: () => child.kill("SIGKILL") && exited };
}

test("lamps join either node, act at T, and come back after a node or the server is killed", async () => {
  const config = join(temporaryDirectory(), "nats.conf");
  writeFileSync(config, USERS);
  await using server = await NatsServer.start(["-c", config]);
  const nats = await connect(server, { user: "lamp", password: "lamp" });
  onTestFinished(() => nats.close());
  const transport = natsTransport(nats, { mesh: "hall", inbox: "lamps" });
  const flashes = new Map<string, number[]>();
  let endSlow = (): void => {};
  const slowEnds = new Promise<void>((resolve) => {
    endSlow = resolve;
  });
  const keys = Array.from({ length: LAMPS }, (_, key) => String(key));
  const lamp = async (key: string, joinToken = JOIN_TOKEN, more = {}) => {
    const wrongByMs = (key.length * 7 + Number.parseInt(key, 10) || 0) * 10_000;
    const flash = async (_, color: string) => {
      flashes.set(color, [...(flashes.get(color) ?? []), Date.now()]);
      if (color === "slow") await slowEnds;
      return key;
    };
    const clock = { nowMs: () => performance.now() + wrongByMs };
    const common = { transport, keyStore: new Map(), connectTimeoutMs: PATIENCE_MS, onStatus() {} };
    const link = await joinMesh({
      ...common,
      kind: "lamp",
      key,
      joinToken,
      clock,
      actions: { flash },
      ...more,
    });
    onTestFinished(() => link.close());
    return link;
  };
  const flashAll = async (node, color: string) => {
    const isAll = async () =>
      links.every(({ status }) => status === "online") && (await node.ask("active")) === LAMPS;
    await until(`all lamps are active before ${color}`, isAll, PATIENCE_MS);
    const result = await node.ask("flashAll", color);
    const arrivalMs = Date.now() + result.inMs;
    expect(result).toMatchObject({ ready: LAMPS, acted: LAMPS });
    expect(result.worstMs).toBeLessThan(CLOSE_MS);
    expect(flashes.get(color)).toHaveLength(LAMPS);
    for (const atMs of flashes.get(color))
      expect(Math.abs(atMs - arrivalMs)).toBeLessThan(CLOSE_MS);
  };

  await expect(lamp("early", JOIN_TOKEN, { connectTimeoutMs: 200 })).rejects.toThrow(
    "no node answered",
  );
  const a = await startNode(server, "a");
  const b = await startNode(server, "b", 30_000);
  await until("b has sectors", () => b.ask("sectors"), PATIENCE_MS);
  await expect(lamp("stranger", "a guess")).rejects.toMatchObject({ reason: "wrong-token" });
  const links = await Promise.all(keys.map((key) => lamp(key)));
  for (const node of [a, b]) expect((await node.ask("endpoint")).agents).toBeGreaterThan(0);
  await flashAll(a, "red");
  await flashAll(b, "green");
  expect(await links[0].get("account", "1").read()).toEqual({ sent: [], received: [] });

  const slow = keys.map((key) => b.ask("flash", key, "slow").catch(({ message }) => message));
  await until("all lamps are busy", () => flashes.get("slow")?.length === LAMPS, PATIENCE_MS);
  await a.kill();
  endSlow();
  // Only a call whose agent ran on the dead node is uncertain, not one whose connection did.
  const answers = await Promise.all(slow);
  expect(answers.filter((it, key) => it !== keys[key] && !/UNCERTAIN/.test(it))).toEqual([]);
  expect(answers.filter((it, key) => it === keys[key])).not.toEqual([]);
  await until("b has noticed", async () => (await b.ask("nodes")) === 1, PATIENCE_MS);
  await flashAll(b, "blue");
  expect(flashes.get("slow")).toHaveLength(LAMPS);

  // The lamps stay connected to b while sectors move to c.
  const c = await startNode(server, "c", -20_000);
  await until("c has sectors", () => c.ask("sectors"), PATIENCE_MS);
  expect(await Promise.all(keys.map((key) => c.ask("flash", key, "white")))).toEqual(keys);
  expect(flashes.get("white")).toHaveLength(LAMPS);
  await flashAll(c, "yellow");

  await server.kill();
  await until("the lamps have noticed", () => links.every(({ status }) => status === "offline"));
  await server.start();
  await flashAll(b, "pink");

  await b.ask("stop");
  await flashAll(c, "orange");
  await c.ask("revoke", "lamp:0");
  expect(await links[0].closed).toMatchObject({ reason: "revoked" });
}, 600_000);

test("every node selects offline lamps, also after a takeover, and an abort names those that it missed", async () => {
  await using server = await NatsServer.start();
  const nats = await connect(server);
  onTestFinished(() => nats.close());
  const [a, b] = [await startNode(server, "x", 0, "yard"), await startNode(server, "y", 0, "yard")];
  await until("b has sectors", () => b.ask("sectors"), PATIENCE_MS);
  const transport = natsTransport(nats, { mesh: "yard", inbox: "lamps" });
  const told = new Set<string>();
  const keys = Array.from({ length: 8 }, (_, key) => `yard-${key}`);
  const links = await Promise.all(
    keys.map((key) =>
      joinMesh({
        kind: "lamp",
        key,
        joinToken: JOIN_TOKEN,
        keyStore: new Map(),
        onStatus() {},
        connectTimeoutMs: PATIENCE_MS,
        actions: { flash() {} },
        transport: {
          name: transport.name,
          connect: (events) =>
            transport.connect({
              ...events,
              frame(text) {
                if (text.includes("planned")) told.add(key);
                events.frame(text);
              },
            }),
        },
      }),
    ),
  );
  onTestFinished(() => Promise.all(links.map((link) => link.close())).then(() => {}));
  const isActive = (node, count: number) => async () => (await node.ask("active")) === count;
  await until("all lamps are active", isActive(b, 8), PATIENCE_MS);
  await b.ask("plan", "planned");
  await until("all lamps have been told", () => told.size === 8, PATIENCE_MS);
  await Promise.all(links.slice(0, 6).map((link) => link.close()));
  await until("six lamps are offline", isActive(b, 2), PATIENCE_MS);
  const { unreached, isComplete } = await b.ask("abort");
  expect(isComplete).toBe(true);
  expect(unreached).toEqual(expect.arrayContaining(keys.slice(0, 6).map((key) => `lamp:${key}`)));

  const partial = { selected: 8, ready: 2, skippedBy: { offline: 6 } };
  for (const node of [a, b]) expect(await node.ask("flashAll", "red")).toMatchObject(partial);
  await a.ask("stop");
  await until("b has noticed", async () => (await b.ask("nodes")) === 1, PATIENCE_MS);
  await until("two lamps are back", isActive(b, 2), PATIENCE_MS);
  expect(await b.ask("flashAll", "blue")).toMatchObject(partial);
}, 600_000);

testWith("nats-server", "postgresql", "mosquitto")(
  "an MQTT device is served by one node, and by the other once that has left",
  async () => {
    await using server = await NatsServer.start();
    const { url } = await startMosquitto(temporaryDirectory());
    const keys = Array.from({ length: 12 }, (_, i) => `p${i}`);
    const plugs = await Promise.all(keys.map((key) => tasmotaPlug(url, key)));
    const start = (node) =>
      startNode(server, node, 0, "plugs", {
        kinds: fileURLToPath(new URL("../agents/twin-kinds.mjs", import.meta.url)),
        remoteKinds: { plug: { twin: "twin", mqtt: { url, ...TASMOTA } } },
      });
    const [a, b] = [await start("a"), await start("b")];
    const isBalanced = async () =>
      Math.abs((await a.ask("sectors")) - (await b.ask("sectors"))) <= 1;
    await until("the sectors are shared", isBalanced, PATIENCE_MS);
    const callAll = (kind, ...call) =>
      Promise.all(keys.map((key) => a.ask("call", `${kind}:${key}`, ...call)));
    const readings = async () => (await callAll("twin", "log")).map((log) => log.filter(Number));
    await callAll("plug", "POWER", ["ON"]);
    for (const [i, { client }] of plugs.entries()) client.publish(`tele/p${i}/SENSOR`, "7");
    await expect.poll(readings, { timeout: PATIENCE_MS }).toEqual(keys.map(() => [7]));
    await b.ask("stop");
    await callAll("plug", "POWER", ["OFF"]);
    expect(plugs.map(({ commands }) => commands)).toEqual(
      keys.map(() => ["POWER ON", "POWER OFF"]),
    );
    expect(await readings()).toEqual(keys.map(() => [7]));
  },
  240_000,
);

test("a cascade to all reaches the lamps of both nodes, and a freeze holds them all back", async () => {
  await using server = await NatsServer.start();
  const nats = await connect(server);
  onTestFinished(() => nats.close());
  const beacons = { remoteKinds: { beacon: { joinToken: JOIN_TOKEN } } };
  const a = await startNode(server, "a2", 0, "yard", beacons);
  const b = await startNode(server, "b2", 0, "yard", beacons);
  await until("b has sectors", () => b.ask("sectors"), PATIENCE_MS);
  const steps = { prepared: 0, acted: 0 };
  const transport = natsTransport(nats, { mesh: "yard", inbox: "lamps" });
  const common = { transport, keyStore: new Map(), connectTimeoutMs: PATIENCE_MS, onStatus() {} };
  const flash = { prepare: () => void steps.prepared++, act: () => void steps.acted++ };
  const links = await Promise.all(
    Array.from({ length: LAMPS }, (_, key) =>
      joinMesh({
        ...common,
        kind: "beacon",
        key: String(key),
        joinToken: JOIN_TOKEN,
        actions: { flash },
      }),
    ),
  );
  onTestFinished(() => Promise.all(links.map((link) => link.close())));
  await until("all are active", async () => (await a.ask("active")) === LAMPS, PATIENCE_MS);
  const atMs = Date.now() + 8000;
  const result = a.ask("cascade", ["beacon", "flash"], 8000);
  await until("all have prepared", () => steps.prepared === LAMPS, PATIENCE_MS);
  expect(await b.ask("freeze")).toBe(0);
  await pause(atMs + CLOSE_MS - Date.now());
  expect(steps.acted).toBe(0);
  await b.ask("thaw");
  expect(await result).toEqual({ selected: LAMPS, ready: LAMPS });
  expect(steps).toEqual({ prepared: LAMPS, acted: LAMPS });
}, 180_000);
