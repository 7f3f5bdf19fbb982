// What a start with a changed tree keeps, drops and refuses.
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { KeyStore } from "../../dist/base/trust/keys/key-store.js";
import { readCut, UnknownActorError } from "../../dist/index.js";
import { runTreeProcess } from "../support/changing-tree.ts";
import { commandLine } from "../support/embedded.ts";
import { agentModule, call, createMesh, until } from "../support/mesh.ts";
import { temporaryDirectory } from "../support/named.ts";

const agent = agentModule("moving");
const first = { line: { clusters: 3, agents: { meter: 2, siren: 1 } } };
const grown = {
  lobby: { agents: { door: 2 } },
  line: { clusters: 4, agents: { siren: 1, door: 1, meter: 3 } },
};

/** Starts meshes on one data directory. */
function newPlant(common = {}) {
  const dataDir = temporaryDirectory();
  const logFile = join(temporaryDirectory(), "log");
  const start = (tree, options) =>
    createMesh({ agent, tree, dataDir, workers: 1, logFile, ...common, ...options });
  return { dataDir, start };
}

async function using(starting, act = () => {}) {
  await using mesh = await starting;
  return await act(mesh);
}

const totalOf = async (mesh, target) => (await call(mesh, target, {})).total;
const moveLines = (mesh) =>
  mesh
    .logs()
    .map((line) => JSON.stringify(line))
    .filter((line) => line.includes("the tree has changed"));

test("every way to get or use a ref agrees, also where a ref is a coordinator's row now", async () => {
  const { start } = newPlant({ kinds: agent, workers: 2, maxActive: 161 });
  const refs = await using(start(first), async (mesh) => {
    await mesh.get("tenant", "ada").add(5);
    return new Map(mesh.select("line").map((ref) => [mesh.address(ref), ref]));
  });
  const ref = refs.get("line-2/meter-1");
  await using mesh = await start(grown, { maxActive: 8 });
  const { coordinatorBase, orchestrator } = mesh.topology;
  expect([...refs.values()].some((each) => each >= coordinatorBase && each < orchestrator)).toBe(
    true,
  );
  const tenant = mesh.get("tenant", "ada");
  expect(await tenant.add(1)).toBe(6);
  for (const [name, each] of refs) {
    expect([mesh.ref(name), mesh.address(each)]).toEqual([each, name]);
    expect((await mesh.inspect(each)).address).toBe(name);
    expect(await call(mesh, each, {})).toMatchObject({ name, ref: each, self: each });
    expect((await tenant.ask(each)).name).toBe(name);
    const relayed = await call(mesh, "lobby/door-1", { relay: each });
    expect(relayed).toMatchObject({ name, sender: mesh.ref("lobby/door-1") });
    mesh.tell(each, { add: 1 });
    await tenant.tell(each, { add: 2 });
    await tenant.tell(name, { add: 4 });
    await until("the tells", async () => (await totalOf(mesh, name)) === 7);
  }
  expect(mesh.select("line-2")).toContain(ref);
  expect(await call(mesh, ref, { find: "siren" })).toEqual([refs.get("line-2/siren"), ref]);
  const sample = await mesh.ask({ select: "line-2/meter-1" }, {});
  expect(sample.groups[0].outcome.value.name).toBe("line-2/meter-1");

  const { sender } = await tenant.ask(ref);
  expect([mesh.address(sender), mesh.named.nameOf(sender)]).toEqual(["tenant:ada", "tenant:ada"]);
  expect(mesh.named.rowOf("tenant:ada")).toBe(sender);

  await call(mesh, "lobby/door-2", { watch: ref });
  await call(mesh, ref, { stop: true });
  await until("the signal", async () => (await call(mesh, "lobby/door-2", {})).ended[0] === ref);
}, 60_000);

test("a refusal names the likely rename, and a role's entry does not cover a cluster that goes", async () => {
  const { start } = newPlant();
  const lines = (clusters, agents) => ({ line: { clusters, agents } });
  await using(start(lines(2, { meter: 2 })), (mesh) => call(mesh, "line-2/meter-1", { add: 3 }));
  await expect(start(lines(2, { gauge: 2 }))).rejects.toThrow('renamed: {"meter":"gauge"}');
  const treeChanges = { removed: ["meter"] };
  await expect(start(lines(1, { meter: 2 }), { treeChanges })).rejects.toThrow('"line-2"]');
});

test("data whose name is gone needs an entry, and its ref then reaches no agent", async () => {
  const { start, dataDir } = newPlant();
  const [removed, kept] = await using(start(first), async (mesh) => {
    await call(mesh, "line-3/meter-1", { add: 3 });
    await call(mesh, "line-2/meter-2", { add: 2 });
    return [mesh.ref("line-3/meter-1"), mesh.ref("line-2/meter-2")];
  });
  const tree = { row: { clusters: 2, agents: { gauge: 2, siren: 1 } } };
  const renamed = { line: "row", meter: "gauge" };
  await expect(start(tree, { treeChanges: { renamed } })).rejects.toMatchObject({
    code: "MESH_JOURNAL_MISMATCH",
    message: expect.stringContaining('treeChanges: { removed: ["line-3"] }'),
  });
  expect(existsSync(join(dataDir, "backups"))).toBe(false);
  const treeChanges = { renamed, removed: ["line-3"] };
  await using(start(tree, { treeChanges }), (mesh) => {
    expect(moveLines(mesh)).toEqual([expect.stringContaining("states of removed agents: 1")]);
  });
  await using(start(tree, { treeChanges }), (mesh) => expect(moveLines(mesh)).toEqual([]));

  await using mesh = await start({ row: { ...tree.row, clusters: 3 } }, { treeChanges });
  expect(await call(mesh, kept, {})).toMatchObject({ name: "row-2/gauge-2", total: 2 });
  expect(await totalOf(mesh, "row-3/gauge-1")).toBe(0);
  await expect(mesh.ask(removed, {})).rejects.toThrow(UnknownActorError);
  expect(() => mesh.tell(removed, {})).toThrow(UnknownActorError);
  await expect(mesh.ask(kept, { relay: removed })).rejects.toThrow("still in the tree");
}, 60_000);

test("the ref of an agent without data reaches it again once the tree is changed back", async () => {
  const { start } = newPlant();
  const ref = await using(start(first), async (mesh) => {
    await call(mesh, "line-1/meter-1", { add: 3 });
    return mesh.ref("line-3/siren");
  });
  const smaller = { line: { ...first.line, clusters: 2 } };
  await using(start(smaller), (mesh) =>
    expect(() => mesh.tell(ref, {})).toThrow(UnknownActorError),
  );
  await using(start(smaller));
  await using mesh = await start(first);
  expect(await call(mesh, "line-1/meter-1", { relay: ref })).toMatchObject({
    name: "line-3/siren",
  });
}, 60_000);

test("a dead letter follows its agent, and is replayed to it", async () => {
  const { start } = newPlant({ restart: "temporary" });
  await using(start(first), async (mesh) => {
    await call(mesh, "line-2/siren", { stop: true });
    await mesh.tell("line-2/siren", { add: 9 }, { durable: true });
    await until("the dead letter", () => mesh.deadLetters.list().length === 1);
  });
  await using(start(grown));
  await using mesh = await start(grown);
  const [letter, ...others] = mesh.deadLetters.list();
  expect([letter.target, others]).toEqual(["line-2/siren", []]);
  await mesh.deadLetters.replay(letter.id);
  expect(await totalOf(mesh, "line-2/siren")).toBe(9);
}, 60_000);

test("the backup before a move restores under either tree, with its named agents", async () => {
  const common = { kinds: agent, maxActive: 50 };
  const { start, dataDir } = newPlant(common);
  const ref = await using(start(first), async (mesh) => {
    await mesh.get("tenant", "ada").add(5);
    return (await call(mesh, "line-2/meter-2", { add: 2 })).ref;
  });
  await using(start(grown), (mesh) => expect(moveLines(mesh)[0]).toContain("Places have moved"));
  const [backup, ...others] = readdirSync(join(dataDir, "backups"));
  expect(others).toEqual([]);
  for (const tree of [first, grown]) {
    const restored = newPlant(common);
    const line = `restore ${join(dataDir, "backups", backup)}`;
    expect(await commandLine(restored.dataDir, line)).toMatchObject({ code: 0 });
    await using(restored.start(tree));
    await using mesh = await restored.start(tree);
    expect(await call(mesh, ref, {})).toMatchObject({ name: "line-2/meter-2", total: 2 });
    expect(await mesh.get("tenant", "ada").add(0)).toBe(5);
  }
  const from = await readCut(join(dataDir, "backups", backup, "state.mesh"));
  await expect(newPlant().start(grown, { from })).rejects.toThrow("named agents, but no kinds");
}, 60_000);

test("a snapshot's routes follow their agent, and its breakers pass to none", async () => {
  const { cut } = await using(newPlant().start(first), async (mesh) => {
    for (const target of ["line-2/siren", "line-3", "sector-1"]) mesh.route.avoid(target);
    await mesh.circuits.trip("line-2");
    return mesh.liveCut();
  });
  await using mesh = await newPlant().start(grown, { from: cut });
  expect(mesh.route.list().map(({ target }) => target)).toEqual(["line-2/siren", "line-3"]);
  expect(mesh.status().agents).toMatchObject({ total: 22, active: 22 });
  expect(moveLines(mesh)[0]).toMatch(/route around sector-1.*breaker of line-2/);
}, 60_000);

test("an operation that has begun refuses the change of a snapshot, and waits again after a stop", async () => {
  const { start } = newPlant();
  const { cut } = await using(start(first), async (mesh) => {
    // One that may ask people begins at its call.
    const options = { strategy: "priority-first", peopleTimeoutMs: 1000, timeoutMs: 900_000 };
    mesh.cascade({ payload: { add: 1 }, at: Date.now() + 600_000 }, options).catch(() => {});
    await until("the operation", () => mesh.live.operations()[0]?.sectors.expected > 0);
    const taken = await mesh.liveCut();
    await mesh.stop({ deadlineMs: 0 });
    return taken;
  });
  const refusal = /an operation is unfinished. Start with the previous tree/;
  await expect(newPlant().start(grown, { from: cut })).rejects.toThrow(refusal);
  await using mesh = await start(grown);
  expect(mesh.operations.list()).toMatchObject([{ state: "waiting" }]);
}, 60_000);

test("keys are issued again under their root, and no token or revocation passes to another agent", async () => {
  const { start, dataDir } = newPlant();
  const keys = await KeyStore.init(
    dataDir,
    { sectors: 3, clustersPerSector: 1, agentsPerCluster: 3 },
    {},
  );
  const [token, root] = await using(start(first), async (mesh) => {
    await call(mesh, "line-1/meter-1", { add: 1 });
    return [
      mesh.trust.grant({ to: "line-1/meter-1", capabilities: ["open"] }),
      mesh.trust.status().root,
    ];
  });
  const reordered = { line: { clusters: 3, agents: { siren: 1, meter: 2 } } };
  keys.revoke({ from: 4, to: 5 });
  await expect(start(reordered)).rejects.toThrow("keys rotate");
  await keys.rotate({ from: 4, to: 5 });
  for (const tree of [reordered, grown]) {
    await using mesh = await start(tree);
    expect(moveLines(mesh)[0]).toContain("earlier tokens are void");
    expect(mesh.trust.read(token).fault).toContain("revoked");
    expect([mesh.trust.status().root, mesh.route.revoked()]).toEqual([root, []]);
    const granted = mesh.trust.grant({ to: mesh.ref("line-1/meter-1"), capabilities: ["open"] });
    expect(mesh.trust.read(granted)).toMatchObject({ holder: "line-1/meter-1" });
    expect(mesh.trust.read(granted).fault).toBeUndefined();
    expect(await totalOf(mesh, "line-1/meter-1")).toBe(1);
  }
}, 60_000);

test("a killed app of named agents gains a tree, and its open run continues once", async () => {
  const { start, dataDir } = newPlant({ kinds: agent, agentOptions: { round: 20 } });
  const options = {
    dataDir,
    hasKinds: true,
    workers: 1,
    log: "silent",
    agentOptions: { round: 10 },
  };
  await runTreeProcess({ options, tenants: ["ada"], runs: ["bo"] });
  await using mesh = await start(grown);
  expect(await mesh.get("tenant", "ada").add(0)).toBe(1);
  await until("the run", async () => (await mesh.get("tenant", "bo").read()).runs > 0);
  await mesh.stop();
  await using later = await start(undefined, { agent: undefined });
  expect(await later.get("tenant", "bo").read()).toEqual({ runs: 1, total: 10 });
}, 60_000);

test("kinds cannot be added while a handler that has sent something is interrupted", async () => {
  const { start, dataDir } = newPlant();
  const options = { dataDir, tree: first, workers: 1, log: "silent", agentOptions: { round: 1 } };
  const [via, holder, payee] = ["line-1/siren", "line-2/siren", "line-3/siren"];
  await runTreeProcess({ options, work: [{ via, holder, payee, amount: 4 }] });
  await expect(start(first, { kinds: agent })).rejects.toThrow("stop it gracefully");
  await using(start(first));
  await using mesh = await start(first, { kinds: agent });
  expect([await totalOf(mesh, holder), await totalOf(mesh, payee)]).toEqual([4, 4]);
}, 60_000);

test("a tree that has not changed needs no table of refs", async () => {
  const { start } = newPlant();
  await using(start(first), (mesh) => call(mesh, "line-1/siren", { add: 1 }));
  await using(start(first), (mesh) => expect(mesh.topology.refs).toBeUndefined());
}, 60_000);

test.each([
  [{ renamed: { meter: "gauge", gauge: "meter" } }, "swap names through a third"],
  [{ renamed: { "line-1": "line-2" } }, "without a number"],
  [{ renamed: ["meter"] }, "treeChanges.renamed"],
  [{ removed: "line-5" }, "a list of names"],
  [{ remove: [] }, 'did you mean "removed"'],
])("treeChanges %j is refused", async (treeChanges, text) => {
  await expect(newPlant().start(first, { treeChanges })).rejects.toThrow(text);
});
