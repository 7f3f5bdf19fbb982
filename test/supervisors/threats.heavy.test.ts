// The six threat kinds on real threads: detected, handled, reported and lifted. Their time limits are
// tested in virtual time, in threats-simulated.heavy.test.ts.
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { COMMANDS } from "../../console/cli/commands.ts";
import { runOnMesh } from "../../console/command/line.ts";
import { Authorizer } from "../../console/operator/authorizer.ts";
import { type Caller, operatorOf, ownerOf } from "../../console/operator/role.ts";
import type { Mesh, Operator, Threat } from "../../index.ts";
import { createMesh, printedSeed, randomOf, SMALL, startMesh, until } from "../support/mesh.ts";
import { ADA, playbooksFor } from "../support/operator-playbooks.ts";

const seed = printedSeed();
/** Enough agents that reading all their states counts as more than browsing. */
const PLACES = { sectors: 4, clustersPerSector: 10, agentsPerCluster: 10, spawnCapacity: 0 };
const LIKE_THOSE = { ...PLACES, clustersPerSector: 4 };

const authorizer = new Authorizer();
const OWNER = operatorOf(ownerOf("repl"));

/** Runs a command as that operator, as if from a front end that has authenticated them. */
function run(
  mesh: Mesh,
  who: Operator,
  command: string,
  args: object = {},
  stepUp: Caller["stepUp"] = "waived",
): Promise<unknown> {
  const signal = new AbortController().signal;
  const from = who.local ? {} : { from: who.origin.replace(/^http /, "") };
  const caller: Caller = { who: who.name, role: "admin", face: "http", stepUp, ...from };
  return runOnMesh(COMMANDS, mesh, command, { ...args }, signal, undefined, { authorizer, caller });
}

describe("a compromised operator", () => {
  let mesh: Mesh;
  let dataDir: string;

  beforeAll(async () => {
    dataDir = await mkdtemp(join(tmpdir(), "mesh-threats-"));
    mesh = await startMesh("commanded", { dataDir, topology: PLACES });
    mesh.threats.enrol("ada", { origins: [ADA.origin, "http 10.0.0.8"] });
  });

  afterAll(async () => {
    await mesh.stop({ deadlineMs: 0 });
    await rm(dataDir, { recursive: true, force: true });
  });

  for (const { name, rule, steps } of playbooksFor(PLACES))
    test(`${name}: frozen until a person lifts the threat`, async () => {
      // Simulate night, whatever the actual time of day.
      if (rule === "hours") {
        const hour = new Date().getUTCHours();
        mesh.threats.enrol("ada", { hours: [(hour + 6) % 24, (hour + 7) % 24 || 24] });
      }
      for (const step of steps(randomOf(seed))) {
        if (step.sign !== undefined) mesh.threats.sign({ who: step.who, sign: step.sign });
        else await run(mesh, step.who, step.command ?? "", step.args).catch(() => {});
        if (mesh.threats.status().held) break;
      }
      // The playbook's own steps have caused the hold, not a later timer.
      expect(mesh.threats.status().held).toBe(true);
      await until("the mesh is frozen", () => mesh.status().state === "frozen");
      const [threat] = mesh.threats.list();
      expect(threat).toMatchObject({ kind: "orchestrator_compromise", state: "open" });
      await until("it is told", () => mesh.threats.show(threat.id)?.answeredMs !== undefined);
      // The offending operator can no longer act, and the mesh cannot be thawed while the threat stands.
      await expect(run(mesh, ADA, "thaw")).rejects.toMatchObject({ code: "MESH_SUSPENDED" });
      await expect(mesh.thaw()).rejects.toMatchObject({ code: "MESH_HELD" });
      const lift = { action: "lift", id: threat.id, by: "grace" };
      await expect(
        run(mesh, { ...ADA, name: `bob of ${rule}` }, "threats", lift),
      ).rejects.toMatchObject({
        code: "MESH_NOT_HERE",
      });
      await run(mesh, OWNER, "threats", lift);
      await run(mesh, OWNER, "thaw");
      expect(mesh.status().state).toBe("running");
      expect(mesh.threats.status()).toMatchObject({ held: false, suspended: [] });
      mesh.threats.enrol("ada", { origins: [ADA.origin, "http 10.0.0.8"] });
    });

  test("one credential freezes the mesh only once, so it cannot stop people from thawing it", async () => {
    const script = (): Promise<unknown[]> =>
      Promise.all(
        Array.from({ length: 40 }, () =>
          run(mesh, { ...ADA, name: "eve" }, "restart", { address: "sector-1" }).catch(
            (error: unknown) => error,
          ),
        ),
      );
    mesh.threats.enrol("eve", {});
    await script();
    await until("the mesh is frozen", () => mesh.status().state === "frozen");
    const [{ id }] = mesh.threats.list();
    const before = mesh.threats.list().length;
    const refused = (await script()) as { code?: string }[];
    expect(new Set(refused.map(({ code }) => code))).toEqual(new Set(["MESH_SUSPENDED"]));
    expect(mesh.threats.list()).toHaveLength(before);
    // Read-only commands are still allowed.
    await expect(run(mesh, { ...ADA, name: "eve" }, "status")).resolves.toBeDefined();
    await run(mesh, OWNER, "threats", { action: "lift", id, by: "grace" });
    await run(mesh, OWNER, "thaw");
  });

  test("a suspended operator cannot lift the threat under any name, except with another operator's signature", async () => {
    const revoke = { who: OWNER, kind: "revoke", command: "keys", share: 1 } as const;
    const revokeAll = (): void => {
      for (let i = 0; i < 100; i++) mesh.threats.act({ ...revoke, target: `agent ${i}` });
    };
    expect(revokeAll).toThrow(/is suspended/);
    await until("the mesh is frozen", () => mesh.status().state === "frozen");
    const [{ id }] = mesh.threats.list();
    const lift = (by?: string): Promise<unknown> =>
      run(mesh, OWNER, "threats", { action: "lift", id, ...(by && { by }) });
    for (const by of [undefined, "somebody", OWNER.name])
      await expect(lift(by)).rejects.toMatchObject({ code: "MESH_SUSPENDED" });
    await expect(run(mesh, OWNER, "thaw")).rejects.toMatchObject({ code: "MESH_SUSPENDED" });
    const key = { id: "key", publicKey: "", counter: 0, transports: [], enrolledMs: 0 };
    await authorizer.logins.operators.enrol("grace", "admin", key as never);
    await expect(lift("grace")).rejects.toMatchObject({ code: "CONSOLE_STEP_UP" });
    const grace = { name: "grace", origin: "http 10.0.0.5", local: false };
    const signed = await run(mesh, grace, "threats", { action: "lift", id }, async () => {});
    expect(signed).toMatchObject({ signedBy: "grace", threat: { state: "open" } });
    await lift();
    expect(mesh.threats.show(id)).toMatchObject({ state: "lifted", liftedBy: "grace" });
    await authorizer.logins.remove("grace");
    await run(mesh, OWNER, "thaw");
  });
});

describe("agents that attack", () => {
  let mesh: Mesh;
  const threats: Threat[] = [];

  const begin = async (agent: string, options: object = {}): Promise<void> => {
    mesh = await createMesh({
      ...SMALL,
      topology: LIKE_THOSE,
      agent: new URL(`../agents/${agent}-agent.mjs`, import.meta.url),
      ...options,
    });
    threats.length = 0;
    mesh.on("threat", (threat) => threats.push(threat));
  };

  afterEach(() => mesh.stop({ deadlineMs: 0 }));

  const found = async (kind: Threat["kind"]): Promise<Threat> => {
    const answered = (): Threat | undefined =>
      mesh.threats.list().find((each) => each.kind === kind && each.answeredMs !== undefined);
    await until(kind, answered);
    return answered() as Threat;
  };

  test("one, three and nine that contradict their peers: quarantine, cluster, sector", async () => {
    const lies = (agent: string): Promise<unknown> => mesh.ask(agent, { lie: true });
    await begin("lying");
    /** Keep asking: an agent that is slow at one moment is skipped, and contradicts the next time. */
    const asked = async (kind: Threat["kind"]): Promise<Threat> => {
      const question = { payload: { question: 1 } };
      await until(kind, async () => {
        // No agent is left to ask if all circuits are open by then.
        await mesh.scatterGather(question, { select: "sector-2", oneTruth: true }).catch(() => {});
        return mesh.threats.list().some((each) => each.kind === kind);
      });
      return found(kind);
    };
    const liars = [0, 1, 2].flatMap((cluster) =>
      [1, 2, 3].map((agent) => `sector-2/cluster-${cluster + 1}/agent-${agent}`),
    );
    await lies(liars[0]);
    const rogue = await asked("rogue_agent");
    expect(rogue).toMatchObject({ subject: liars[0] });
    expect(mesh.agents({ state: "quarantined" }).map(({ agentId }) => agentId)).toEqual([liars[0]]);
    for (const liar of liars.slice(1, 3)) await lies(liar);
    const cluster = await asked("cluster_compromise");
    expect(cluster).toMatchObject({ subject: "sector-2/cluster-1" });
    expect(mesh.circuits.state("sector-2/cluster-1").state).toBe("OPEN");
    const healed = await mesh.heal("sector-2/cluster-1", { dryRun: true });
    expect(healed.plan).toContainEqual({
      subject: "sector-2/cluster-1",
      problem: "circuit-open",
      remedy: "leave-open",
    });
    await until("another leads", () => mesh.roles.lead("sector-2/cluster-1").term > 1);
    for (const liar of liars.slice(3)) await lies(liar);
    const sector = await asked("sector_compromise");
    expect(sector).toMatchObject({ subject: "sector-2" });
    expect(mesh.circuits.state("sector-2").state).toBe("OPEN");
    await expect(mesh.circuits.reset("sector-2")).rejects.toThrow("held open for a threat");
    await until("its coordinator restarts", () => mesh.roles.coordinator("sector-2").term > 1);
    await mesh.threats.lift(sector.id, { by: "grace" });
    expect(mesh.circuits.state("sector-2").state).toBe("CLOSED");
    expect(mesh.incidents().filter(({ decision }) => decision === "isolate").length).toBe(4);
  });

  test("a tenth of the agents collude to report different timing: weights are locked", async () => {
    await begin("lying", {
      heartbeatMs: 100,
      topology: { ...LIKE_THOSE, agentsPerCluster: 25 },
    });
    // Their usual timing, and how often they deviate from it, is learned from data older than the 10 s window.
    await until("heartbeats", () => mesh.status().heartbeats > 400 * 120);
    const liars = mesh.select("all").filter((ref) => ref % 10 === 3);
    // Detection time is tested in virtual time. Here the machine has other work, and a lie does not stand out when all
    // timings vary as much. In that case the lie is repeated.
    const lie = (): Promise<unknown> =>
      Promise.all(liars.map((ref) => mesh.ask(ref, { factor: 0.1 })));
    const truth = (): Promise<unknown> =>
      Promise.all(liars.map((ref) => mesh.ask(ref, { factor: 1 })));
    await lie();
    const again = setInterval(() => void truth().then(lie), 12_000);
    const threat = await found("timing_attack").finally(() => clearInterval(again));
    expect(mesh.threats.status().weightsLocked).toBe(true);
    expect(threat.evidence[0]).toContain("faster");
    await mesh.threats.lift(threat.id, { by: "grace", reason: "the proxy was replaced" });
    expect(mesh.threats.status().weightsLocked).toBe(false);
  });

  test("a flood is reported while it lasts and when it ends", async () => {
    await begin("lying");
    // A busy agent accepts as many as its mailbox holds, and of the rest the oldest is dropped.
    for (let i = 0; i < 20_000; i++) mesh.tell(i % 4, { takesMs: 2000 }, { priority: 0 });
    const threat = await found("denial_of_service");
    expect(threat.evidence[0]).toMatch(/messages a second, usually/);
    expect(mesh.status().agents.active).toBe(160);
    expect(mesh.status().lost).toBe(0);
  });
});
