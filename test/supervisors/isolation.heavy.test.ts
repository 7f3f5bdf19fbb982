// How running meshes handle open circuits, lying agents and silent clusters.
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import type { CircuitEvent, Incident, Mesh } from "../../index.ts";
import { call, startMesh, until } from "../support/mesh.ts";

const SECTOR = "sector-1";
const CLUSTER = "sector-1/cluster-1";
const NOTHING = { payload: { do: "readyNothing" }, at: "now" } as const;

describe("an open circuit", () => {
  let mesh: Mesh;

  beforeAll(async () => {
    mesh = await startMesh("commanded");
    mesh.circuits.trip(CLUSTER, "a drill");
  });
  afterAll(() => mesh.stop());

  test("blocks scatter, cascade and broadcast to its agents, which are listed as skipped", async () => {
    for (const result of [await mesh.scatterGather(NOTHING), await mesh.cascade(NOTHING)]) {
      expect(result).toMatchObject({ selected: 40, addressed: 35, ready: 35, skipped: 5 });
      const skipped = [...result.outcomes()].filter((outcome) => outcome.skipped);
      expect(skipped.map(({ address }) => address)).toEqual(
        [1, 2, 3, 4, 5].map((agent) => `${CLUSTER}/agent-${agent}`),
      );
      const plans = [...result.plan()].filter(({ status }) => status === "SKIP");
      expect(plans).toHaveLength(5);
      expect(plans[0]).toMatchObject({ reason: "circuit_open" });
      await expect(result.resume()).rejects.toMatchObject({ code: "MESH_NOTHING_LEFT" });
    }
    const told = await mesh.broadcast({ do: "nothing" });
    expect(told).toMatchObject({ addressed: 35, ready: 35, skipped: 5 });
    const classes = await mesh.cascade({ ...NOTHING }, { strategy: "priority-first" });
    expect(classes.selected).toBe(classes.addressed + classes.skipped);
  });

  test("is reported by a forecast, and when no other agent is addressed", async () => {
    const forecast = await mesh.forecast({ payload: 1 });
    expect(forecast.selected).toBe(40);
    expect(forecast.scheduled + forecast.skipped).toBe(40);
    const shut = forecast.skips.filter(({ reason }) => reason === "circuit_open");
    expect(shut.map(({ address }) => address)).toEqual(
      [1, 2, 3, 4, 5].map((agent) => `${CLUSTER}/agent-${agent}`),
    );
    await expect(mesh.scatterGather(NOTHING, { select: CLUSTER })).rejects.toThrow(
      /has none: 5 are behind open circuits/,
    );
  });

  test("blocks samples, delegations and pipelines to its agents", async () => {
    const sampled = await mesh.ask({ select: SECTOR, sample: 100 }, { do: "about" });
    expect(sampled.asked).toBe(5);
    for (let i = 0; i < 10; i++) {
      const { agent } = await mesh.delegate({ do: "about" }, { to: SECTOR });
      expect(agent).toMatch(/^sector-1\/cluster-2\//);
    }
    await expect(mesh.delegate({ do: "about" }, { to: CLUSTER })).rejects.toThrow(/routed around/);
    await expect(mesh.pipeline({ do: "about" }, [CLUSTER])).rejects.toThrow(/routed around/);
  });

  test("lets tells and asks reach its agents", async () => {
    const agent = `${CLUSTER}/agent-2`;
    mesh.tell(agent, { do: "note", id: 7 });
    expect(await call(mesh, agent, { do: "seen" })).toEqual([7]);
    expect(mesh.deadLetters.list({ reason: "circuit-open" })).toEqual([]);
    await expect(mesh.delegate({ do: "about" }, { to: agent })).rejects.toThrow(/routed around/);
    await expect(mesh.pipeline({ do: "about" }, [agent])).rejects.toThrow(/routed around/);
    mesh.circuits.reset(CLUSTER);
    expect((await mesh.scatterGather(NOTHING)).skipped).toBe(0);
    expect(mesh.status().lost).toBe(0);
    mesh.circuits.trip(CLUSTER);
  });

  test("is resumed by a later attempt once it is closed", async () => {
    const result = await mesh.scatterGather(NOTHING);
    mesh.circuits.reset(CLUSTER);
    expect(await result.resume()).toMatchObject({ addressed: 5, ready: 5, skipped: 0 });
  });
});

test("failing handlers open their cluster's circuit; the mesh reports why", async () => {
  await using mesh = await startMesh("commanded");
  const events: CircuitEvent[] = [];
  mesh.on("circuit", (event) => events.push(event));
  for (let agent = 1; agent <= 5; agent++)
    for (let i = 0; i < 2; i++)
      await mesh.ask(`${CLUSTER}/agent-${agent}`, { do: "fail" }).catch(() => {});
  await until("the circuit", () => events.length > 0);
  expect(events[0]).toMatchObject({ action: "OPEN", scope: "cluster", targetId: CLUSTER });
  expect(mesh.circuits.state(`${CLUSTER}/agent-3`)).toMatchObject({ state: "OPEN", openings: 1 });
  // Only a trip that also isolates the sector is marked as manual.
  expect(mesh.circuits.state(CLUSTER).byHand).toBeUndefined();
  expect((await mesh.circuits.trip(CLUSTER)).byHand).toBeUndefined();
  expect((await mesh.circuits.trip(SECTOR)).byHand).toBe(true);
  expect((await mesh.circuits.reset(SECTOR)).byHand).toBeUndefined();
  expect(mesh.incidents()[0]).toMatchObject({ class: "AGENT_CRASH" });
  const crashes = mesh.failures.classes().find((each) => each.class === "AGENT_CRASH");
  expect(crashes?.count).toBeGreaterThanOrEqual(6);
});

test("operations that almost no agent in a cluster answers open its circuit", async () => {
  await using mesh = await startMesh("commanded", { breakers: { clusterFailures: 1 } });
  // Measure them as fast first: until then an agent may take as long as is usual for its class.
  await mesh.scatterGather(NOTHING, { select: SECTOR });
  for (let agent = 1; agent <= 5; agent++)
    mesh.tell(`${CLUSTER}/agent-${agent}`, { do: "dawdle", ms: 3_000, id: agent });
  for (let i = 0; i < 2; i++) await mesh.scatterGather(NOTHING, { select: SECTOR, timeoutMs: 600 });
  expect(mesh.circuits.list()).toMatchObject([
    { target: CLUSTER, reason: expect.stringMatching(/of \d agents did not answer an operation/) },
  ]);
});

describe("a question with one right answer", () => {
  const LIAR = `${CLUSTER}/agent-4`;

  async function meshWithLiar(): Promise<Mesh> {
    const mesh = await startMesh("commanded");
    await call(mesh, LIAR, { do: "note", id: 1 }).catch(() => {});
    return mesh;
  }

  async function quarantined(mesh: Mesh): Promise<Incident> {
    const found = await until("the quarantine", () =>
      mesh.incidents().find((each) => each.class === "BYZANTINE_BEHAVIOR"),
    );
    expect(mesh.status().agents.quarantined).toBe(1);
    return found as Incident;
  }

  test("quarantines an agent that contradicts a sample; an operator releases it", async () => {
    await using mesh = await meshWithLiar();
    await mesh.ask({ select: SECTOR, oneTruth: true }, { do: "count" });
    expect(await quarantined(mesh)).toMatchObject({
      subject: LIAR,
      decision: "quarantine",
      escalated: true,
      error: expect.stringContaining("peers: 1"),
    });
    await mesh.restart(LIAR);
    expect(mesh.status().agents.quarantined).toBe(0);
  });

  test("also quarantines based on the replies to a scatter", async () => {
    await using mesh = await meshWithLiar();
    await mesh.scatterGather({ payload: { do: "count" }, at: "now" }, { oneTruth: true });
    expect((await quarantined(mesh)).subject).toBe(LIAR);
  });

  test("must be declared as such: otherwise replies may differ", async () => {
    await using mesh = await meshWithLiar();
    await mesh.ask({ select: SECTOR }, { do: "count" });
    await mesh.scatterGather({ payload: { do: "count" }, at: "now" }, { answers: true });
    await call(mesh, LIAR, { do: "echo", value: 1 });
    expect(mesh.status().agents.quarantined).toBe(0);
  });
});
