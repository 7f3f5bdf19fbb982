// Breakers on the real runtime, under a test clock: what opens them, what they block, how they close.
import { describe, expect, test } from "vitest";
import { ready } from "../../base/api/actor/result.ts";
import { Guarded } from "../support/guarded.ts";
import { call, readyValue, startMesh } from "../support/mesh.ts";

const CLUSTER = "sector-1/cluster-1";

/** Throws on "fail", hangs on "hang", tells the agent that it is given, and otherwise answers. */
function agent(seen: unknown[] = []): Parameters<typeof Guarded.of>[0] {
  return {
    receive(_state, message, ctx) {
      seen.push(message);
      if (message === "fail") throw new Error("told to fail");
      if (message === "hang") return new Promise(() => {});
      if (typeof message === "number") return ready(ctx.tell(message, "from inside").status);
      if (Array.isArray(message)) {
        const [to, priority] = message;
        return ready(ctx.tell(to, "from an agent", { priority }).status);
      }
      return ready("done");
    },
  };
}

/** Whether operations and tasks may go to each of these agents. */
function routable(mesh: Guarded, ...agents: number[]): boolean[] {
  return agents.map((each) => mesh.threads.main.view.routes.isRoutable(each));
}

/** The two agents of the first cluster fail twice each. */
async function broken(seen?: unknown[]): Promise<Guarded> {
  const mesh = await Guarded.of(agent(seen), { clusterFailures: 3 });
  for (const target of [0, 1, 0, 1]) {
    mesh.tell(target, "fail");
    await mesh.pass(200);
  }
  return mesh;
}

describe("a cluster's circuit breaker", () => {
  test("opens when failures exceed the threshold, and reports it", async () => {
    const mesh = await Guarded.of(agent(), { clusterFailures: 3 });
    for (const target of [0, 1, 0]) mesh.tell(target, "fail");
    await mesh.pass(200);
    expect(mesh.circuits).toEqual([]);
    mesh.tell(1, "fail");
    await mesh.pass(200);
    expect(mesh.circuits).toMatchObject([
      { type: "CIRCUIT", action: "OPEN", scope: "cluster", targetId: CLUSTER },
    ]);
    expect(mesh.circuits[0].reason).toContain("AGENT_CRASH: Error: told to fail");
    expect(mesh.guards.circuits.list()).toMatchObject([{ target: CLUSTER, state: "OPEN" }]);
  });

  test("keeps operations and tasks away, while tells and asks from anywhere reach its agents", async () => {
    const seen: unknown[] = [];
    const mesh = await broken(seen);
    expect(routable(mesh, 0, 1, 2)).toEqual([false, false, true]);
    expect(mesh.tell(0, "told")).toBe("accepted");
    expect(await mesh.ask(1, "work")).toBe("done");
    expect(await mesh.ask(2, [0, 1])).toBe("accepted");
    expect(await mesh.ask(0, 1)).toBe("accepted");
    expect(seen).toEqual(expect.arrayContaining(["told", "from an agent", "from inside"]));
    expect(mesh.letters).toEqual([]);
    expect(mesh.guards.circuits.state(CLUSTER).state).toBe("OPEN");
  });

  test("is probed after 30 s through the mailbox, unseen by the handler, then admits operations to a fraction of its agents", async () => {
    const seen: unknown[] = [];
    const mesh = await broken(seen);
    seen.length = 0;
    await mesh.pass(29_000);
    expect(mesh.circuits).toHaveLength(1);
    await mesh.pass(1_500);
    expect(mesh.circuits.at(-1)).toMatchObject({ action: "HALF_OPEN", targetId: CLUSTER });
    expect(seen).toEqual([]);
    expect(routable(mesh, 0, 1)).toEqual([true, false]);
    await mesh.pass(60_500);
    expect(mesh.circuits.at(-1)).toMatchObject({ action: "CLOSE", reason: "recovered" });
    expect(routable(mesh, 0, 1)).toEqual([true, true]);
    expect(mesh.guards.circuits.list()).toEqual([]);
  });

  test("reopens on the first failure of its trial, and admits a different agent in the next trial", async () => {
    const mesh = await broken();
    await mesh.pass(30_000);
    mesh.tell(0, "fail");
    await mesh.pass(100);
    expect(mesh.circuits.map(({ action }) => action)).toEqual(["OPEN", "HALF_OPEN", "OPEN"]);
    await mesh.pass(59_000);
    expect(mesh.circuits).toHaveLength(3);
    await mesh.pass(2_000);
    expect(mesh.circuits.at(-1)?.action).toBe("HALF_OPEN");
    expect(routable(mesh, 0, 1)).toEqual([false, true]);
  });

  test("stays open while its agents do not answer the probe, and is probed again after 60 s", async () => {
    const mesh = await Guarded.of(agent());
    for (const target of [0, 1]) mesh.tell(target, "hang");
    mesh.guards.circuits.trip(CLUSTER, "a drill");
    await mesh.pass(30_000);
    await mesh.pass(5_500);
    const { state, dueMs = 0, sinceMs } = mesh.guards.circuits.state(CLUSTER);
    expect(state).toBe("OPEN");
    const afterMs = dueMs - sinceMs;
    expect(afterMs).toBeGreaterThanOrEqual(95_000);
    expect(afterMs).toBeLessThan(97_000);
  });
});

test("a threat hold blocks messages to and from outside agents, at any priority", async () => {
  const seen: unknown[] = [];
  const mesh = await Guarded.of(agent(seen));
  const { circuits } = mesh.guards;
  // Main asks with priority 3, which passes.
  const told = (from: number, to: number): Promise<unknown[]> =>
    Promise.all([0, 1, 2, 3].map((priority) => mesh.ask(from, [to, priority], { priority: 3 })));
  const [all, none] = ["accepted", "dropped"].map((status) => Array(4).fill(status));
  circuits.hold(CLUSTER, "a threat");
  for (const outside of [2, 7]) {
    expect(await told(0, outside)).toEqual(none);
    expect(await told(outside, 0)).toEqual(none);
  }
  expect(seen).not.toContain("from an agent");
  expect(mesh.tell(0, "work")).toBe("dropped");
  expect(await mesh.ask(1, "work")).toContain("it is isolated because of a threat");
  expect(new Set(mesh.letters)).toEqual(new Set(["circuit-open"]));
  expect(await told(0, 1)).toEqual(all);
  expect(await told(2, 7)).toEqual(all);
  circuits.release(CLUSTER);
  expect(await told(0, 7)).toEqual(all);
  expect(await told(7, 0)).toEqual(all);
});

test.each([CLUSTER, "sector-1"])(
  "tells and asks reach the children behind the open breaker of %s",
  async (isolated) => {
    await using mesh = await startMesh("commanded");
    const [parent, outsider] = [`${CLUSTER}/agent-1`, "sector-2/cluster-1/agent-1"];
    const child = mesh.address((await call(mesh, parent, { do: "spawn" })) as number);
    const told = async (from: string, to: string): Promise<unknown> =>
      readyValue(await mesh.ask(from, { do: "tryTell", to }, { priority: 3 }));
    await mesh.circuits.trip(isolated);
    expect(await told(child, parent)).toBe("accepted");
    expect(await told(parent, child)).toBe("accepted");
    expect(await mesh.ask(child, { do: "count" })).toMatchObject({ state: 1 });
    expect(await told(outsider, child)).toBe("accepted");
  },
);

test("operators can trip and reset any breaker by address; single agents have no breaker", async () => {
  const mesh = await Guarded.of(agent());
  const { circuits } = mesh.guards;
  expect(await circuits.trip("sector-2", "a drill")).toMatchObject({
    level: "sector",
    state: "OPEN",
  });
  expect(routable(mesh, 0, 4)).toEqual([true, false]);
  expect(await circuits.trip("orchestrator")).toMatchObject({
    level: "global",
    reason: /operator/,
  });
  expect(routable(mesh, 0)).toEqual([false]);
  expect((await circuits.reset("orchestrator")).state).toBe("CLOSED");
  expect((await circuits.reset("sector-2")).state).toBe("CLOSED");
  expect(routable(mesh, 0, 4)).toEqual([true, true]);
  expect(circuits.state("sector-1/cluster-2/agent-1").target).toBe("sector-1/cluster-2");
  await expect(circuits.trip("sector-1/cluster-1/agent-1")).rejects.toThrow(
    /nothing else has a circuit/,
  );
  expect(() => circuits.state("sector-9")).toThrow(/no actor "sector-9"/);
});

test("a worker that dies repeatedly opens no breaker for its agents", async () => {
  const mesh = await Guarded.of(agent(), { clusterFailures: 3 });
  for (let i = 0; i < 10; i++)
    mesh.listeners.emit("workerLost", { worker: "worker-1", reason: "out of memory" });
  expect(mesh.circuits).toEqual([]);
});

test("the mesh status counts the breakers that are not closed", async () => {
  await using mesh = await startMesh("commanded");
  const tripped = [CLUSTER, "sector-2/cluster-1", "sector-3"];
  for (const address of tripped) await mesh.circuits.trip(address);
  expect(mesh.status().openCircuits).toEqual({ cluster: 2, sector: 1, global: 0 });
  for (const address of tripped) await mesh.circuits.reset(address);
  expect(mesh.status()).not.toHaveProperty("openCircuits");
});
