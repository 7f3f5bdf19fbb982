// A tree with names on two nodes.
import { join } from "node:path";
import { expect, onTestFinished } from "vitest";
import { readCut } from "../../dist/index.js";
import { agentModule, call, createMesh, until } from "../support/mesh.ts";
import { temporaryDirectory } from "../support/named.ts";
import { NatsServer } from "../support/nats-server.ts";
import { OWNER_PASSWORD, PostgresServer } from "../support/postgres-server.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("nats-server");
const tree = {
  line: { clusters: 4, agents: { meter: 2, crunch: 1 } },
  office: { agents: { reader: 1 } },
};

test("names, tasks and later answers cross nodes, and a node with another tree is refused", async () => {
  const server = await NatsServer.start();
  onTestFinished(() => server.stop());
  const start = async (name, ownTree = tree) => {
    const nodes = {
      join: server.url,
      name,
      expected: 2,
      secret: "what the nodes of this test share",
    };
    const options = { agent: agentModule("tree"), workers: 1, log: "silent" };
    const mesh = await createMesh({ ...options, tree: ownTree, nodes });
    onTestFinished(() => mesh.stop({ deadlineMs: 0 }));
    return mesh;
  };
  const meshes = await Promise.all([start("a"), start("b")]);
  const meters = [1, 2, 3, 4].map((line) => `line-${line}/meter-2`);
  const far = await until("a meter on another node than the reader", () =>
    meters.find((each) => meshes[0].nodes.hostOf(each) !== meshes[0].nodes.hostOf("office/reader")),
  );
  const [near, other] = meshes[0].nodes.hostOf(far) === "b" ? meshes : meshes.toReversed();
  const emitted = new Promise((resolve) => other.on("emit", resolve));
  expect(await call(near, "office/reader", { forward: far })).toMatchObject({ name: far, sum: 1 });
  expect(await emitted).toEqual({ agent: far, name: "sum", value: 1 });
  expect(new Set(await call(other, "office/reader", { tasks: 40 })).size).toBe(2);
  expect((await near.inspect(far)).address).toBe(far);
  // A scraper sums the nodes' metrics.
  const [ofNear, ofOther] = meshes.map(({ live }) => live.roleLoads()[0].agents);
  expect([ofNear, ofOther]).toEqual([4, 4]);

  const swapped = { ...tree, line: { clusters: 4, agents: { crunch: 1, meter: 2 } } };
  await expect(start("c", swapped)).rejects.toThrow("tree");
  await other.stop();
  await until("the takeover", async () => (await call(near, far, {}).catch(() => {}))?.sum === 1);
}, 120_000);

test("several nodes change their tree through a backup, and a later node gets the refs from them", async () => {
  const server = await NatsServer.start();
  onTestFinished(() => server.stop());
  const start = async (name, ownTree, dataDir, more) => {
    const nodes = {
      join: server.url,
      name,
      leaseMs: 3000,
      secret: "what the nodes of this test share",
    };
    const options = { agent: agentModule("moving"), workers: 1, log: "silent", dataDir, ...more };
    const mesh = await createMesh({ ...options, tree: ownTree, nodes });
    onTestFinished(() => mesh.stop({ deadlineMs: 0 }));
    return mesh;
  };
  const first = { line: { clusters: 4, agents: { meter: 2 } } };
  const grown = { line: { clusters: 6, agents: { door: 1, meter: 2 } } };
  const earlierData = temporaryDirectory();
  const earlier = await start("a", first, earlierData);
  const { ref } = await call(earlier, "line-3/meter-2", { add: 7 });
  const { backup } = await earlier.backup();
  await earlier.stop();
  await expect(start("a", grown, earlierData)).rejects.toThrow(
    "Take a backup with the previous tree",
  );
  await expect(start("b", grown, temporaryDirectory())).rejects.toThrow(
    "Take a backup with the previous tree",
  );

  const [dataDir, from] = [temporaryDirectory(), await readCut(join(backup.path, "state.mesh"))];
  const restored = await start("a", grown, dataDir, { from });
  const expected = { name: "line-3/meter-2", total: 7, self: ref, ref };
  expect(await call(restored, ref, {})).toMatchObject(expected);
  const joined = await start("b", grown, temporaryDirectory());
  expect(await call(joined, ref, {})).toMatchObject(expected);
  await restored.stop();
  const again = await start("a", grown, dataDir);
  expect(await call(again, ref, {})).toMatchObject(expected);
}, 180_000);

testWith("postgresql")(
  "another maxActive on a node keeps the refs, and another tree is refused",
  async () => {
    const server = await PostgresServer.start({ durable: false });
    onTestFinished(() => server.stop());
    const dataDir = temporaryDirectory();
    const start = async (maxActive, agents = { crunch: 2 }) => {
      const mesh = await createMesh({
        ...{ agent: agentModule("tree"), kinds: agentModule("moving"), workers: 1, log: "silent" },
        ...{
          tree: { line: { clusters: 3, agents } },
          maxActive,
          dataDir,
          nodes: { leaseMs: 3000 },
        },
        store: { url: server.url(), password: OWNER_PASSWORD },
      });
      onTestFinished(() => mesh.stop({ deadlineMs: 0 }));
      return mesh;
    };
    const first = await start(30);
    const ref = first.ref("line-3/crunch-2");
    await first.get("tenant", "ada").add(1);
    await first.stop();
    await expect(start(30, { crunch: 3 })).rejects.toThrow("Take a backup with the previous tree");
    for (const maxActive of [300, 300, 600]) {
      const mesh = await start(maxActive);
      expect(mesh.topology.named).toBeGreaterThan(maxActive);
      expect([mesh.address(ref), await mesh.get("tenant", "ada").add(0)]).toEqual([
        "line-3/crunch-2",
        1,
      ]);
      await mesh.stop();
    }
  },
  180_000,
);

test("find and tap reach the agents of another node", async () => {
  const server = await NatsServer.start();
  onTestFinished(() => server.stop());
  const start = async (name) => {
    const nodes = {
      join: server.url,
      name,
      expected: 2,
      secret: "what the nodes of this test share",
    };
    const sites = { site: { clusters: 4, agents: { hub: 1, sensor: 2 } } };
    const options = { agent: agentModule("inspected"), workers: 1, log: "silent" };
    const mesh = await createMesh({ ...options, tree: sites, nodes });
    onTestFinished(() => mesh.stop({ deadlineMs: 0 }));
    return mesh;
  };
  const [mesh] = await Promise.all([start("a"), start("b")]);
  const sites = [1, 2, 3, 4].map((site) => `site-${site}`);
  const far = await until("a site on the other node", () =>
    sites.find((site) => mesh.nodes.hostOf(`${site}/hub`) === "b"),
  );
  for (const site of sites) await call(mesh, `${site}/hub`, { spawn: "sensor", names: [site] });
  const turns = await mesh.tap(`${far}/sensor-1`);
  await call(mesh, `${far}/sensor-1`, { set: { celsius: 9 } });
  expect((await turns.next()).value.changes).toEqual([
    { field: "celsius", before: "4", after: "9" },
  ]);
  await turns.return();
  expect(await Array.fromAsync(mesh.find("sensor"))).toHaveLength(12);
  expect(await Array.fromAsync(mesh.find("sensor", { celsius: 9 }))).toMatchObject([
    { address: `${far}/sensor-1` },
  ]);
}, 120_000);
