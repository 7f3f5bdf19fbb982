// Waiting operations and the lease rule, on several nodes in virtual time.
import { describe, expect, test } from "vitest";
import { LEASE_MS, PUMPS, PumpNodes } from "../support/node-operations.ts";

const ONCE = PUMPS.map(() => [1]);
const NEVER = PUMPS.map(() => []);

async function plantOf(count: number) {
  const plant = new PumpNodes(1, count);
  const nodes = await plant.open();
  /** The orchestrator's node, which begins the operations that have an id and a date, and then the others. */
  const byRole = nodes.toSorted((a, b) => Number(b.member.isLeader) - Number(a.member.isLeader));
  const at = Math.round(plant.dateMs + 8_000);
  const dose = (node, more = {}, options = {}) =>
    plant.on(node, (mesh) =>
      mesh.cascade(
        { payload: { key: 1 }, at, ...more },
        { strategy: "parallel", windowMs: 1_000, ...options },
      ),
    );
  const cancel = (node) => plant.on(node, () => node.operations.cancel("dose"));
  const passTo = (afterTMs) => plant.pass(at + afterTMs - plant.dateMs);
  const restart = async (node, onReady?) => {
    const next = plant.start(node.name, onReady);
    await plant.pass(10_000, () => next.isReady);
    return next;
  };
  return { plant, nodes, byRole, at, dose, cancel, passTo, restart };
}

/** The row of a pump on `node`, as the acts of an operation with the key 0 show it. */
async function firstPumpOn(plant, node) {
  if (plant.acts.length === 0) {
    const at = Math.round(plant.dateMs + 500);
    plant.on(node, (mesh) => mesh.cascade({ payload: { key: 0 }, at }, { strategy: "parallel" }));
    await plant.pass(1_000);
  }
  return plant.acts.find((act) => act.node === node).pump;
}

/** Trips or resets the breakers of these pumps' sectors. Simulated nodes share none. */
function setBreakers(nodes, verb, pumps) {
  for (const { mesh } of nodes)
    for (const pump of pumps)
      mesh.inside(() => void mesh.mainServices.guards.circuits[verb](`sector-${1 + (pump >> 1)}`));
}

describe("the lease", () => {
  test("acts wait for it within their window", async () => {
    const { plant, nodes, at, dose, passTo } = await plantOf(2);
    const call = dose(nodes[0]);
    await passTo(-2_000);
    const repairs = nodes.map(({ line }) => line.loseStore());
    await passTo(300);
    expect(plant.acts).toEqual([]);
    for (const repair of repairs) repair();
    await passTo(3_000);
    expect(call.value).toMatchObject({ status: "SUCCESS", ready: PUMPS.length });
    expect(Math.max(...plant.acts.map(({ atMs }) => atMs))).toBeLessThan(at + 1_000);
    expect(await plant.states()).toEqual(ONCE);
  });

  test("is the cause if the database stays down, and a resume then makes each agent act", async () => {
    const { plant, nodes, dose, passTo } = await plantOf(2);
    const call = dose(nodes[0]);
    await passTo(-2_000);
    const repairs = nodes.map(({ line }) => line.loseStore());
    await passTo(4_000);
    expect(call.value).toMatchObject({ ready: 0, quorum: { cause: "lease" } });
    await expect(call.value.resume()).rejects.toMatchObject({ code: "MESH_NODES_APART" });
    for (const repair of repairs) repair();
    await plant.pass(2_000);
    expect(plant.acts).toEqual([]);
    const again = plant.on(nodes[0], () => call.value.resume());
    await plant.pass(2_000);
    expect(again.value.ready).toBe(PUMPS.length);
    expect(await plant.states()).toEqual(ONCE);
  });

  test("is not needed by the only node", async () => {
    const { nodes, dose, passTo } = await plantOf(1);
    const call = dose(nodes[0]);
    await passTo(-3_000);
    nodes[0].line.cut();
    await passTo(500);
    expect(call.value).toMatchObject({ status: "SUCCESS", ready: PUMPS.length });
  });

  test("is checked by a worker whose main thread is paused", async () => {
    const { plant, nodes, dose, passTo } = await plantOf(2);
    dose(nodes[0]);
    await passTo(-3_000);
    plant.pause(nodes[1], 3_500, [0]);
    await passTo(4_000);
    expect(plant.acts.map(({ node }) => node.name)).toEqual(PUMPS.map(() => "n0"));
  });
});

describe("a lost node", () => {
  test("lets the agents catch up once whose skips it had or had not noted as the leader", async () => {
    const { plant, nodes, byRole, dose, passTo } = await plantOf(3);
    const [leader, late, silent] = byRole;
    const skipped = [await firstPumpOn(plant, leader), await firstPumpOn(plant, late)];
    dose(leader, { id: "dose" }, { catchUp: true, windowMs: 30_000 });
    await passTo(-1_000);
    setBreakers(nodes, "trip", skipped);
    await passTo(-500);
    plant.pause(silent, 7_000, [1]);
    plant.pause(late, 1_800, [1]);
    await passTo(1_400);
    plant.kill(leader);
    await passTo(9_000);
    setBreakers(plant.alive, "reset", skipped);
    await passTo(15_000);
    expect(await plant.states()).toEqual(PUMPS.map(() => [0, 1]));
  });

  test.each([-1_000, 1_500])(
    "lets no skipped agent catch up twice, if it led and is killed at T + %i ms",
    async (killMs) => {
      const { plant, byRole, dose, passTo } = await plantOf(3);
      const [leader, ...others] = byRole;
      const skipped = await firstPumpOn(plant, others[0]);
      dose(leader, { id: "dose", aheadMs: 1_500 }, { catchUp: true, windowMs: 30_000 });
      await passTo(-2_000);
      setBreakers(byRole, "trip", [skipped]);
      // This keeps the first pass open.
      plant.pause(others[1], 7_000, [1]);
      await passTo(-1_200);
      setBreakers(byRole, "reset", [skipped]);
      await passTo(killMs);
      plant.kill(leader);
      await passTo(15_000);
      expect((await plant.states())[skipped]).toEqual([0, 1]);
    },
  );

  test("is the cause of a missed quorum", async () => {
    const { plant, nodes, dose, passTo } = await plantOf(2);
    const call = dose(nodes[0], {}, { windowMs: 100 });
    await passTo(-50);
    plant.kill(nodes[1]);
    await passTo(4_000);
    expect(call.value).toMatchObject({ ready: PUMPS.length / 2, quorum: { cause: "node" } });
  });

  test("has READY agents, which do not count if their next node is too slow to start them", async () => {
    const { plant, nodes, dose, passTo } = await plantOf(3);
    const call = dose(nodes[0]);
    await passTo(-50);
    // A large operation reports its READY agents before T.
    const [gather] = nodes[0].mesh.mainServices.gathers.all;
    for (const { sector, map } of gather.shares.values())
      if (nodes[2].runs(sector)) gather.mergeProgress(sector, map, false);
    plant.kill(nodes[2]);
    for (const node of plant.alive) {
      const onArrival = () => plant.pause(node, 6_000, [1]);
      node.mesh.mainServices.nodes.migration.listener = { beforeArrival() {}, onArrival };
    }
    await passTo(8_000);
    expect([call.value.ready, plant.acts.length]).toEqual([8, 8]);
  });

  test("has acts that nothing has committed, so they are not counted but repeated and marked", async () => {
    const { plant, nodes, dose, passTo } = await plantOf(2);
    const call = dose(nodes[0], {}, { windowMs: 5_000 });
    await passTo(-LEASE_MS / 4);
    nodes[1].line.loseStore();
    await passTo(4_000);
    expect(call.value).toMatchObject({ status: "SUCCESS", ready: PUMPS.length });
    const repeats = plant.acts.slice(PUMPS.length).map(({ redelivered }) => redelivered);
    expect(repeats).toEqual(Array(PUMPS.length / 2).fill(true));
    expect(await plant.states()).toEqual(ONCE);
  });

  test("has durable effects of acts ahead, which its successor holds until T", async () => {
    const { plant, nodes, at, dose, passTo } = await plantOf(2);
    const arrivals = [];
    plant.onEffect = () => arrivals.push(plant.dateMs - at);
    dose(nodes[0], { payload: { key: 1, tells: true }, aheadMs: 4_000 });
    await passTo(-3_500);
    expect(plant.acts).toHaveLength(PUMPS.length);
    plant.kill(nodes[1]);
    await passTo(2_000);
    expect(arrivals).toHaveLength(PUMPS.length);
    expect(Math.min(...arrivals)).toBeGreaterThan(-4);
  });

  test("that restarts before T does not deliver the durable effects that its successor has", async () => {
    const { plant, nodes, dose, passTo, restart } = await plantOf(2);
    dose(nodes[0], { payload: { key: 1, tells: true }, aheadMs: 5_000 });
    await passTo(-4_800);
    plant.kill(nodes[1]);
    await passTo(-3_000);
    await restart(nodes[1]);
    await passTo(2_000);
    expect(await plant.states("tells")).toEqual(ONCE);
  });

  test("that restarts at once as the orchestrator still has its operation resumed", async () => {
    const { plant, nodes, dose, passTo, restart } = await plantOf(2);
    const leader = nodes.find(({ member }) => member.isLeader);
    dose(leader);
    await plant.pass(500);
    plant.kill(leader);
    await restart(leader);
    await passTo(2_000);
    expect(await plant.states()).toEqual(ONCE);
  });
});

test("no agent acts twice after all nodes have stopped gracefully", async () => {
  const { plant, nodes, dose, passTo, restart } = await plantOf(2);
  // It stays open from its acts until T.
  dose(nodes[0], { aheadMs: 5_000 }, { windowMs: 60_000 });
  await passTo(-4_500);
  for (const node of nodes.toReversed()) {
    node.mesh.inside(() => void node.stop());
    await plant.pass(5_000, () => !node.isAlive);
  }
  await Promise.all(nodes.map((node) => restart(node)));
  await passTo(20_000);
  expect(await plant.states()).toEqual(PUMPS.map(() => [1]));
});

test("the first link to a node that has rejoined is not reset", async () => {
  const { plant, byRole: nodes, passTo } = await plantOf(2);
  const formerKey = nodes[1].member.key;
  const { gateway } = nodes[0].mesh.mainServices.nodes;
  const lost = [];
  const onNodeGone = gateway.onNodeGone.bind(gateway);
  gateway.onNodeGone = (key) => {
    lost.push(key);
    onNodeGone(key);
  };
  plant.pause(nodes[1], 3 * LEASE_MS, [0]);
  await passTo(0);
  expect(nodes[1].member.key).not.toBe(formerKey);
  // A reset would discard the parts of operations that are in flight to the new incarnation.
  expect(lost).toEqual([formerKey]);
});

describe("a record", () => {
  test("has its result for a caller whose node was declared dead before T", async () => {
    const { plant, byRole: nodes, dose, passTo } = await plantOf(2);
    const call = dose(nodes[0], { id: "dose" });
    await plant.pass(500);
    plant.pause(nodes[0], 3 * LEASE_MS, [0]);
    await passTo(5_000);
    expect(call.value).toMatchObject({ status: "SUCCESS", ready: PUMPS.length });
    expect(await plant.states()).toEqual(ONCE);
  });

  test("and a schedule outlast the loss of the orchestrator's node", async () => {
    const plant = new PumpNodes(1, 3);
    const at = Math.round(plant.dateMs + 75_000);
    const next = (after) => (after < at + 1_000 ? new Date(at + 1_000) : null);
    plant.schedules = { rinse: { at: next, payload: { key: 2 } } };
    const leader = (await plant.open()).find(({ member }) => member.isLeader);
    plant.on(leader, (mesh) => mesh.cascade({ payload: { key: 1 }, at }));
    await plant.pass(500);
    plant.kill(leader);
    await plant.pass(at + 3_000 - plant.dateMs);
    expect(await plant.states()).toEqual(PUMPS.map(() => [1, 2]));
  });
});

describe("an id", () => {
  test("is joined by the calls of all nodes, which follow it through a takeover", async () => {
    const { plant, byRole: nodes, dose, passTo } = await plantOf(3);
    const calls = nodes.map((node) => dose(node, { id: "dose" }));
    await plant.pass(1_500);
    const lists = nodes.map(({ operations }) =>
      operations.list().map(({ id, node }) => [id, node]),
    );
    expect(lists).toEqual(nodes.map(() => [["dose", nodes[0].name]]));
    plant.kill(nodes[0]);
    await plant.pass(100);
    calls.push(dose(nodes[1], { id: "dose" }));
    await passTo(2_000);
    for (const { value } of calls.slice(1))
      expect(value).toMatchObject({ operationId: "dose", ready: PUMPS.length });
    expect(plant.acts).toHaveLength(PUMPS.length);
  });

  test.each([0, 1])(
    "acts once when all nodes restart, node %i first, and issue it again",
    async (first) => {
      const { plant, byRole: nodes, dose, passTo } = await plantOf(2);
      dose(nodes[0], { id: "dose" });
      await plant.pass(200);
      plant.kill(nodes[0]);
      await plant.pass(2_500);
      // Both journals have it now.
      expect(nodes[1].operations.list()).toHaveLength(1);
      plant.kill(nodes[1]);
      for (const { name } of [nodes[first], nodes[1 - first]])
        plant.start(name, (node) => dose(node, { id: "dose" }));
      await passTo(2_000);
      expect(await plant.states()).toEqual(ONCE);
    },
  );

  test.each([0, 1, 2])(
    "is free at node %i after a takeover has finished its operation",
    async (i) => {
      const { plant, byRole: nodes, dose, passTo, restart } = await plantOf(3);
      for (const node of nodes) dose(node, { id: "dose" }, { windowMs: 30_000 });
      await passTo(-100);
      plant.kill(nodes[0]);
      await passTo(6_000);
      const calls = [];
      const again = (node) => calls.push(dose(node, { id: "dose" }, { windowMs: 30_000 }));
      await restart(nodes[0], i === 0 ? again : undefined);
      if (i > 0) again(nodes[i]);
      await plant.pass(3_000);
      expect(calls[0].error).toMatchObject({ code: "MESH_NOBODY_IN_TIME" });
      expect(plant.acts).toHaveLength(PUMPS.length);
    },
  );

  test("is refused on a cut-off node when its timeout ends", async () => {
    const { plant, byRole: nodes, dose } = await plantOf(2);
    nodes[1].line.cut();
    const call = dose(nodes[1], { id: "dose", at: "now" }, { timeoutMs: 1_000 });
    await plant.pass(1_100);
    expect(call.error).toMatchObject({ code: "MESH_NODES_APART" });
  });
});

describe("a cancellation", () => {
  test("is final although the journal of a node that was down has the operation", async () => {
    const { plant, byRole: nodes, dose, cancel, passTo } = await plantOf(2);
    dose(nodes[0], { id: "dose" });
    await plant.pass(200);
    plant.kill(nodes[0]);
    const cancelled = cancel(nodes[1]);
    await plant.pass(2_500);
    expect(cancelled.value).toEqual({ id: "dose", acted: 0 });
    plant.kill(nodes[1]);
    for (const { name } of nodes) plant.start(name);
    await passTo(2_000);
    expect(await plant.states()).toEqual(NEVER);
  });

  test("frees the id, and the next operation survives a restart of all nodes", async () => {
    const { plant, byRole: nodes, dose, cancel, passTo } = await plantOf(2);
    dose(nodes[0], { id: "dose", payload: { key: 2 } });
    await plant.pass(200);
    cancel(nodes[1]);
    await plant.pass(200);
    dose(nodes[1], { id: "dose" });
    await plant.pass(200);
    for (const node of nodes) plant.kill(node);
    for (const { name } of nodes) plant.start(name);
    await passTo(2_000);
    expect(await plant.states()).toEqual(ONCE);
  });

  test("counts the acts of all nodes, without waiting for a timeout", async () => {
    const { plant, byRole: nodes, dose, cancel, passTo } = await plantOf(3);
    dose(nodes[0], { id: "dose", aheadMs: 2_000 });
    await passTo(-1_000);
    const cancelled = cancel(nodes[2]);
    await plant.pass(200);
    expect(cancelled.value).toEqual({ id: "dose", acted: PUMPS.length });
  });

  test("by the signal of a joined call rejects the first call", async () => {
    const { plant, byRole: nodes, dose, passTo } = await plantOf(2);
    const controller = new AbortController();
    const first = dose(nodes[0], { id: "dose" });
    await plant.pass(200);
    const joined = dose(nodes[1], { id: "dose" }, { signal: controller.signal });
    await plant.pass(200);
    plant.on(nodes[1], () => controller.abort(new Error("no")));
    await plant.pass(200);
    expect([first.error.code, joined.error.message]).toEqual(["MESH_CANCELLED", "no"]);
    await passTo(2_000);
    expect(plant.acts).toEqual([]);
  });

  test("is not confirmed without the shared store", async () => {
    const { plant, byRole: nodes, dose, cancel } = await plantOf(2);
    dose(nodes[0], { id: "dose" });
    await plant.pass(200);
    nodes[0].line.cut();
    const cancelled = cancel(nodes[0]);
    await plant.pass(5_000);
    expect(cancelled.error).toMatchObject({ code: "MESH_NODES_APART" });
    expect(nodes[1].operations.list()).toMatchObject([{ id: "dose", node: nodes[1].name }]);
  });

  test("of an unknown id is an error", async () => {
    const { plant, byRole: nodes, cancel } = await plantOf(2);
    const cancelled = cancel(nodes[1]);
    await plant.pass(200);
    expect(cancelled.error).toMatchObject({ code: "MESH_UNKNOWN_OPERATION" });
  });
});
