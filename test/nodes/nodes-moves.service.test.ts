// Operations, backups and stops while the sectors of named agents move between nodes.

import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, vi } from "vitest";
import { connectMesh } from "../../dist/features/client/node.js";
import { attachMesh, createMesh, readCut, serveMesh } from "../../dist/index.js";
import { Cable } from "../support/cable.ts";
import { until } from "../support/mesh.ts";
import { temporaryDirectory } from "../support/named.ts";
import { NatsServer } from "../support/nats-server.ts";
import { Person } from "../support/person.ts";
import { OWNER_PASSWORD, PostgresServer } from "../support/postgres-server.ts";
import { Program } from "../support/program.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("nats-server", "postgresql");
const KEYS = Array.from({ length: 40 }, (_, i) => `k${i}`);
const SECRET = "s".repeat(32);
const LONG_MS = 180_000;
const KINDS = `import { defineKind, event } from "${new URL("../../dist/index.js", import.meta.url)}";
export const counter = defineKind({
  state: () => ({ count: 0 }),
  index: ({ count }) => ({ count }),
  events: { added: event() },
  actions: { add: (ctx) => ctx.emit("added", ++ctx.state.count), read: (ctx) => ctx.state.count },
});`;
let postgres: PostgresServer;
let nats: NatsServer;
let meshes = 0;

beforeAll(async () => {
  [postgres, nats] = await Promise.all([
    PostgresServer.start({ durable: false }),
    NatsServer.start(["-js=false"]),
  ]);
});
afterAll(() => Promise.all([postgres?.stop(), nats?.stop()]));

function newMesh() {
  const [root, mesh] = [temporaryDirectory(), `mesh_${meshes++}`];
  const kinds = join(root, "kinds.mjs");
  writeFileSync(kinds, KINDS);
  postgres.sql(`CREATE DATABASE ${mesh}`);
  const storeAt = (port) =>
    `${postgres.url(mesh).replace(`:${postgres.port}`, `:${port}`)}?password=${encodeURIComponent(OWNER_PASSWORD)}`;
  const common = { kinds, maxActive: 400, workers: 1, watchdogMs: 60_000, log: "silent" };
  async function start(name, { port = postgres.port, remoteKinds, ...nodes } = {}) {
    const node = await createMesh({
      ...common,
      dataDir: join(root, name),
      store: storeAt(port),
      remoteKinds,
      nodes: {
        join: nats.url,
        mesh,
        secret: SECRET,
        name,
        leaseMs: 15_000,
        drainMs: 100,
        ...nodes,
      },
    });
    onTestFinished(() => node.stop({ deadlineMs: 0 }));
    return node;
  }
  async function spawn(name, lease) {
    const flags =
      `--no-repl --no-http --max-active 400 --workers 1 --data ${name} --node ${name} --nodes 2 --mesh-name ${mesh} ` +
      `--lease ${lease} --join ${nats.url} --join-secret ${SECRET} --store ${storeAt(postgres.port)}`;
    const program = new Program(root, ["start", "--kinds", kinds, ...flags.split(" ")]);
    onTestFinished(() => program.child.kill("SIGKILL") && program.ended);
    await program.says(/mesh ready/);
    return program;
  }
  async function countsIn(backup) {
    await using copy = await createMesh({
      ...common,
      from: await readCut(join(backup, "state.mesh")),
    });
    return await each(copy, "read");
  }
  return { root, start, spawn, countsIn };
}

const each = (mesh, action) =>
  Promise.all(KEYS.map((key) => mesh.get("counter", key, { timeoutMs: 90_000 })[action]()));
const isBalanced = (mesh) => {
  const { nodes, unhosted } = mesh.nodes.status();
  return unhosted === 0 && nodes.length === 2 && Math.abs(nodes[0].sectors - nodes[1].sectors) <= 1;
};

test(
  "a timed call follows stored agents to a node that joins, and back when it stops",
  async () => {
    const { start } = newMesh();
    const one = await start("one");
    await each(one, "add");
    // Without snapshots, only the handover says which agents were active.
    await one.named.flush();
    const timed = one.all("counter", { at: "in 5s", windowMs: 90_000 }).add();
    const two = await start("two");
    await until("sectors on both", () => isBalanced(one), 90_000);
    expect(await timed).toMatchObject({ selected: KEYS.length, ready: KEYS.length });

    await two.named.flush();
    const again = one.all("counter", { at: "in 2s", windowMs: 90_000 }).add();
    await one.all("counter").read();
    await two.stop();
    expect(await again).toMatchObject({ selected: KEYS.length, ready: KEYS.length });
    expect(await each(one, "read")).toEqual(KEYS.map(() => 3));
  },
  LONG_MS,
);

test(
  "nodes that stop together do not wait for each other, and keep everything",
  async () => {
    const { start } = newMesh();
    const startBoth = () => Promise.all(["one", "two"].map((name) => start(name, { expected: 2 })));
    const nodes = await startBoth();
    await Promise.all(KEYS.map((key) => nodes[0].get("counter", key, { oneWay: true }).add()));
    await Promise.all(nodes.map((node) => node.stop({ deadlineMs: 2 * LONG_MS })));
    const [one] = await startBoth();
    await expect.poll(() => each(one, "read"), { timeout: 90_000 }).toEqual(KEYS.map(() => 1));
  },
  LONG_MS,
);

test(
  "a backup waits for a takeover, and a final one stops every node",
  async () => {
    const { root, start, spawn, countsIn } = newMesh();
    const [one, two] = await Promise.all([start("one", { expected: 2 }), spawn("two", "2s")]);
    await each(one, "add");
    two.child.kill("SIGKILL");
    const { cut, sectorsByNode } = await one.liveCut();
    expect(sectorsByNode).toEqual({
      one: Array.from({ length: cut.topology.sectors }, (_, i) => i),
    });

    const three = await spawn("three", "15s");
    await until("sectors on both", () => isBalanced(one), 90_000);
    await each(one, "add");
    const person = new Person({ cwd: root });
    expect(await person.run("backup", "--stop", "--json", "--data", join(root, "three"))).toBe(0);
    expect((await three.ended).code).toBe(0);
    await until("the other node stops", () => one.status().state === "stopped", 90_000);
    const { path } = JSON.parse(person.out).backup;
    expect(await countsIn(path)).toEqual(KEYS.map(() => 2));
    const { manifest } = JSON.parse(readFileSync(join(path, "manifest.json"), "utf8"));
    expect(Object.keys(manifest.sectorsByNode).sort()).toEqual(["one", "three"]);
  },
  LONG_MS,
);

test(
  "a node without the database or NATS steps aside while another has both, and returns",
  async () => {
    const { start } = newMesh();
    const cables = { store: await Cable.to(postgres.port), nats: await Cable.to(nats.port) };
    onTestFinished(() => Promise.all(Object.values(cables).map((cable) => cable.close())));
    const remoteKinds = { lamp: { joinToken: SECRET } };
    const [one, two] = await Promise.all([
      start("one", { expected: 2, leaseMs: 4000, remoteKinds }),
      start("two", {
        remoteKinds,
        expected: 2,
        leaseMs: 2000,
        port: cables.store.port,
        join: `nats://127.0.0.1:${cables.nats.port}`,
      }),
    ]);
    await each(two, "add");
    const outage = () => two.nodes.status().outage;
    const server = createServer();
    await once(server.listen(0, "127.0.0.1"), "listening");
    onTestFinished(() => void server.close());
    await attachMesh(two, server, { allow: () => true });
    const url = `://127.0.0.1:${server.address().port}/mesh`;
    const client = await connectMesh({ url: `ws${url}`, onStatus() {} });
    onTestFinished(() => client.close());
    const monitor = await serveMesh(two);
    onTestFinished(() => monitor.close());
    const get = (path) =>
      fetch(monitor.origin + path, { headers: { authorization: `Bearer ${monitor.token}` } });
    const heard = [];
    await two.subscribe("counter", KEYS[0], { added: (count) => heard.push(count) });
    for (const [of, cable] of Object.entries(cables)) {
      cable.cut();
      await expect.poll(outage, { timeout: 90_000 }).toEqual({ of, isLocal: true });
      if (of === "store")
        await expect(two.find("counter", { count: 1 }).next()).rejects.toMatchObject({
          code: "MESH_STORE",
        });
      expect((await get("/readyz")).status).toBe(503);
      expect(await (await get("/metrics")).text()).toMatch(/^mesh_node_serving 0$/m);
      await until("the client is sent away", () => client.status === "offline", 90_000);
      expect((await fetch(`http${url}/counter/k0/read`, { method: "POST" })).status).toBe(503);
      await expect(connectMesh({ url: `ws${url}`, connectTimeoutMs: 1000 })).rejects.toMatchObject({
        code: "MESH_UNREACHABLE",
      });
      const close = vi.fn();
      two.devices.endpoint.open({ send() {}, close, bufferedBytes: 0 });
      expect(close).toHaveBeenCalledWith(expect.any(Number), "busy");
      await until("the takeover", () => one.nodes.status().nodes.length === 1, 90_000);
      await each(one, "add");
      cable.reconnect();
      await until(
        "its return",
        () => outage() === undefined && isBalanced(one) && isBalanced(two),
        90_000,
      );
    }
    expect(await each(two, "read")).toEqual(KEYS.map(() => 3));
    await until("the client is back", () => client.status === "online", 90_000);
    const counter = client.get("counter", KEYS[0]);
    await until("events", () => counter.add().then(() => heard.at(-1) > 3), 90_000);
  },
  LONG_MS,
);
