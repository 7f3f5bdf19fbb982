// Responses to failures and threats that were active at the freeze stay in force in the restored mesh.
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import type { Cut, Mesh, Threat } from "../../index.ts";
import { Guarded } from "../support/guarded.ts";
import { startMesh, until } from "../support/mesh.ts";

const ADA = { name: "ada", origin: "http 10.0.0.7", local: false };
const STOLEN = { ...ADA, origin: "http 203.0.113.9" };
const LIARS: Threat = {
  id: "threat-7",
  kind: "cluster_compromise",
  subject: "sector-2/cluster-1",
  detectedMs: 1000,
  evidence: ["BYZANTINE_BEHAVIOR: three of its agents"],
  responses: [],
  state: "open",
};

describe("a mesh restored from a snapshot", () => {
  let mesh: Mesh;

  beforeAll(async () => {
    const first = await startMesh("commanded");
    first.circuits.trip("sector-1/cluster-2", "drill");
    first.mode.set("DEGRADED_LIGHT");
    first.threats.enrol("ada", { origins: [ADA.origin] });
    first.threats.sign({ who: STOLEN, sign: "login" });
    await until("the mesh is frozen", () => first.threats.list()[0]?.answeredMs !== undefined);
    const cut = first.cut();
    await first.stop({ deadlineMs: 0 });
    const guards = cut.guards as NonNullable<Cut["guards"]>;
    const from = { ...cut, guards: { ...guards, threats: [...guards.threats, LIARS] } };
    mesh = await startMesh("commanded", { workers: 1, from });
  });

  afterAll(() => mesh.stop({ deadlineMs: 0 }));

  test("keeps breakers open for their remaining time", async () => {
    const { state, reason, dueMs = 0 } = mesh.circuits.state("sector-1/cluster-2");
    expect({ state, reason }).toEqual({ state: "OPEN", reason: "drill" });
    expect(dueMs - Date.now()).toBeLessThan(30_000);
    const task = mesh.delegate({ do: "nothing" }, { to: "sector-1/cluster-2" });
    await expect(task).rejects.toThrow(/routed around/);
  });

  test("keeps the mode that a person has chosen", () => {
    expect(mesh.mode.status()).toMatchObject({ mode: "DEGRADED_LIGHT", forced: true });
  });

  test("keeps a compromised cluster's circuit open until a person lifts it", async () => {
    await expect(mesh.circuits.reset(LIARS.subject)).rejects.toThrow(/held open/);
    expect(mesh.tell(`${LIARS.subject}/agent-1`, { do: "nothing" }).status).toBe("dropped");
    await mesh.threats.lift(LIARS.id, { by: "grace" });
    expect(mesh.circuits.state(LIARS.subject).state).toBe("CLOSED");
  });

  test("is running, and keeps a suspended operator read-only until a person lifts the threat", () => {
    const act = { kind: "kill", command: "kill worker-1", target: "worker-1", share: 1 } as const;
    expect(mesh.status().state).toBe("running");
    expect(() => mesh.threats.act({ who: ADA, ...act })).toThrow(/suspended/);
    const [threat] = mesh.threats.list().filter(({ kind }) => kind === "orchestrator_compromise");
    mesh.threats.lift(threat.id, { by: "grace" });
    mesh.threats.act({ who: ADA, ...act });
  });
});

test("a snapshot with an unknown mode is rejected immediately", async () => {
  const { guards } = await Guarded.of({});
  const cut = { circuits: [], mode: "SPLENDID" as never, threats: [], suspended: [] };
  expect(() => guards.adopt(cut)).toThrow(/^mode: expected one of FULL, .* got "SPLENDID"/);
});
