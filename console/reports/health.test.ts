import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, assert, beforeEach, describe, test } from "vitest";
import { BY_OPERATOR } from "../../base/api/services/incident-api.ts";
import { KpiStats } from "../../base/coordination/kpis/kpis.ts";
import { FakeMesh } from "../../test/support/fake-mesh.ts";
import { Host } from "../../test/support/host.ts";
import { type HealthReport, healthOf } from "./health.ts";
import type { HealthGrade } from "./health-line.ts";

const HOUR_MS = 3_600_000;
const NOW_MS = 500_000 * HOUR_MS + 1_000;
const A = "sector-1/cluster-1/agent-1";

let dataDir: string;
beforeEach(() => {
  dataDir = mkdtempSync(join(tmpdir(), "mesh-health-"));
});
afterEach(() => rmSync(dataDir, { recursive: true }));

/** A healthy mesh of four sectors of ten agents, all of one class and equally fast. */
function wellMesh(): FakeMesh & Record<string, unknown> {
  const made = new FakeMesh({
    agent: "",
    topology: { sectors: 4, clustersPerSector: 2, agentsPerCluster: 5 },
  });
  made.status_ = {
    workers: [{ name: "worker-1", state: "running", agents: 40, turns: 1, restarts: 0 }],
  };
  const sectors = made.sectors();
  const rows = Array.from({ length: 40 }, (_, index) => ({
    ...made.agents({ limit: 1 })[0],
    agentId: made.address(index),
    clusterId: made.address(index).replace(/\/agent-\d+$/, ""),
    agentClass: "CLASS_B_CLOUD",
    impedanceScore: 100,
    lastingScore: 100,
    lastHeartbeat: "2026-11-24T00:00:00.000Z",
  }));
  return Object.assign(made, {
    dataDir,
    rows,
    open: [] as unknown[],
    review: [] as unknown[],
    threats: { ...made.threats, list: () => [] as unknown[] },
    book: new KpiStats(),
    incidents: () => [] as unknown[],
    sectors: () => sectors.map((sector) => ({ ...sector, activeAgents: sector.totalAgents })),
    agents: ({ within }: { within?: string }) =>
      rows.filter(({ agentId }) => agentId.startsWith(`${within}/`)),
    conflicts: {
      list: async ({ state }: { state: string }) =>
        (made as unknown as Record<string, unknown[]>)[state],
    },
    kpis: () => (made as unknown as { book: KpiStats }).book.kpis(NOW_MS),
  }) as unknown as FakeMesh & Record<string, unknown>;
}

function checkUp(made: FakeMesh): Promise<HealthReport> {
  return healthOf(made.mesh, NOW_MS);
}

/** An hour of answers, of which this share were conflicts. */
function answers(
  book: unknown,
  hoursAgo: number,
  total: number,
  conflict: number,
  achieved = true,
): void {
  const counts = { addressed: total, ready: total - conflict, conflict, transit: 0 };
  const none = { timed: 0, hits: 0, within50: 0, elapsedMs: 1, quorumMs: 1, achieved };
  (book as KpiStats).addOperation({
    endedMs: NOW_MS - hoursAgo * HOUR_MS,
    kind: "cascade",
    ...counts,
    ...none,
  });
}

function conflictOf(priority: number): unknown {
  return { record: { conflictId: "c-1", priority, type: "HASH_MISMATCH", agent: A } };
}

test("keys that are due and cannot be renewed need attention, more urgently as they near expiry", async () => {
  const made = wellMesh();
  const DAY_MS = 24 * HOUR_MS;
  const gradeOf = async (daysLeft: number, rotationError?: string): Promise<HealthGrade> => {
    const endMs = NOW_MS + daysLeft * DAY_MS;
    const trust = { endMs, nextRotationMs: endMs - 10 * DAY_MS, rotationError };
    made.status_ = { ...made.status_, trust } as never;
    const { lines } = await checkUp(made);
    return lines.find(({ name }) => name === "keys")?.grade as HealthGrade;
  };
  const away = "root.sealed: no such file";
  assert.equal(await gradeOf(25), "ok");
  assert.equal(await gradeOf(9, away), "attention");
  assert.equal(await gradeOf(2, away), "critical");
  assert.equal(await gradeOf(-1), "critical");
});

test("a healthy mesh is ok on every line, with nothing to do", async () => {
  const { verdict, lines, todo } = await checkUp(wellMesh());
  assert.deepEqual(
    lines.filter(({ grade }) => grade !== "ok"),
    [],
  );
  assert.equal(verdict, "ok");
  assert.isEmpty(todo);
});

type Spoil = (made: FakeMesh & Record<string, unknown>) => void;
const status =
  (changed: FakeMesh["status_"]): Spoil =>
  (made) =>
    Object.assign(made.status_, changed);
const agentsOf = (active: number, offline: number, quarantined: number): Spoil =>
  status({ agents: { total: 40, active, degraded: 0, offline, quarantined } });
const slow =
  (agent: number, score: number): Spoil =>
  ({ rows }) =>
    Object.assign((rows as object[])[agent], scored(score));
const incident =
  (decision: string, subject: string, hoursAgo: number, error = "x"): Spoil =>
  (made) =>
    Object.assign(made, {
      incidents: () => [{ atMs: NOW_MS - hoursAgo * HOUR_MS, decision, subject, error }],
    });

describe("each problem has a severity and a command to run", () => {
  const cases: [string, string, HealthGrade, string, Spoil][] = [
    ["frozen", "mesh", "attention", "thaw", status({ frozen: [frozen("all")] })],
    [
      "a frozen part",
      "mesh",
      "attention",
      "thaw sector-2",
      status({ frozen: [frozen("sector-2")] }),
    ],
    [
      "a tripped cluster",
      "breakers",
      "attention",
      "circuits show sector-1/cluster-2",
      circuits("sector-1/cluster-2"),
    ],
    [
      "an open threat",
      "threats",
      "critical",
      "threats show threat-2",
      threats({ id: "threat-2", state: "open", kind: "orchestrator_compromise", subject: "eve" }),
    ],
    ["a tripped sector", "breakers", "critical", "circuits show sector-3", circuits("sector-3")],
    ["a blocked worker", "workers", "critical", `why ${A}`, status({ workers: [blocked()] })],
    [
      "a blocked worker of another node",
      "workers",
      "critical",
      `why ${A}`,
      status({ nodes: nodeWith(blocked()) }),
    ],
    ["a worker lost today", "workers", "attention", `why ${A}`, incident("replace-worker", A, 2)],
    [
      "a worker that ended today",
      "workers",
      "attention",
      "heal auto --dry-run",
      incident("replace-worker", "worker-1", 2),
    ],
    ["one agent offline", "churn", "attention", "agents --state offline", agentsOf(39, 1, 0)],
    ["one quarantined", "churn", "attention", "agents --state quarantined", agentsOf(39, 0, 1)],
    [
      "a slow agent",
      "agents slow for their class",
      "attention",
      "why sector-2/cluster-1/agent-3",
      slow(12, 400),
    ],
    [
      "a critical conflict",
      "unresolved conflicts",
      "critical",
      "conflicts show c-1",
      ({ open }) => (open as unknown[]).push(conflictOf(4)),
    ],
    [
      "a review",
      "unresolved conflicts",
      "attention",
      "conflicts list --state review",
      ({ review }) => (review as unknown[]).push(conflictOf(1)),
    ],
    [
      "a missed quorum",
      "KPIs",
      "attention",
      "kpis",
      ({ book }) => answers(book, 0.9, 1_000, 0, false),
    ],
    [
      "rising conflicts",
      "conflict trend",
      "attention",
      "conflicts list --last 1h",
      ({ book }) => {
        answers(book, 5, 1_000, 1);
        answers(book, 0, 1_000, 8);
      },
    ],
  ];
  for (const [what, name, grade, fix, spoil] of cases) {
    test(`${what}: ${name} ${grade}`, async () => {
      const made = wellMesh();
      spoil(made);
      const { verdict, lines, todo } = await checkUp(made);
      const ill = lines.filter((line) => line.grade !== "ok");
      assert.deepEqual(
        ill.map((line) => [line.name, line.grade, line.cure]),
        [[name, grade, fix]],
      );
      assert.equal(verdict, grade);
      assert.deepEqual(todo, [fix]);
    });
  }

  test("critical items come first in the list of actions", async () => {
    const made = wellMesh();
    slow(12, 400)(made);
    (made.open as unknown[]).push(conflictOf(4));
    const { verdict, todo } = await checkUp(made);
    assert.equal(verdict, "critical");
    assert.deepEqual(todo, ["conflicts show c-1", "why sector-2/cluster-1/agent-3"]);
  });

  test("fewer than 95 % active is critical, with the worst sector named", async () => {
    const made = wellMesh();
    agentsOf(30, 10, 0)(made);
    const sectors = (made.sectors() as object[]).map((sector, at) =>
      at === 2 ? { ...sector, activeAgents: 0 } : sector,
    );
    Object.assign(made, { sectors: () => sectors });
    const { lines, todo } = await checkUp(made);
    assert.deepInclude(lines[0], { name: "mesh", grade: "critical", cure: "incident sector-3" });
    assert.include(todo, "incident sector-3");
  });
});

describe("harmless conditions are not reported as problems", () => {
  const cases: [string, Spoil][] = [
    ["a threat that was lifted", threats({ id: "threat-1", state: "lifted" })],
    ["a worker lost the day before", incident("replace-worker", A, 30)],
    ["one that an operator killed", incident("replace-worker", "worker-1", 2, BY_OPERATOR)],
    [
      "a slow class",
      ({ rows }) =>
        each(rows, (at) => at < 8 && { agentClass: "CLASS_F_HUMAN", ...scored(900 + at) }),
    ],
    [
      "agents of a class that is as wide",
      ({ rows }) => each(rows, (at) => scored(20 * 1.1 ** ((at * 7) % 40))),
    ],
    ["three times next to nothing", ({ rows }) => each(rows, (at) => scored(at === 3 ? 9 : 2))],
    [
      "an agent that is slow for a moment",
      ({ rows }) => each(rows, (at) => at === 12 && { impedanceScore: 400 }),
    ],
    [
      "an agent that has not reported yet",
      (made) => {
        slow(12, 400)(made);
        Object.assign((made.rows as object[])[12], { lastHeartbeat: null });
      },
    ],
    ["a quorum missed over an hour ago", ({ book }) => answers(book, 1.1, 20, 0, false)],
    ["conflicts of the week before", ({ book }) => answers(book, 170, 1_000, 500)],
    [
      "an open conflict that is being resolved",
      ({ open }) => (open as unknown[]).push(conflictOf(2)),
    ],
  ];
  for (const [what, spoil] of cases) {
    test(what, async () => {
      const made = wellMesh();
      spoil(made);
      const { lines } = await checkUp(made);
      assert.deepEqual(
        lines.filter(({ grade }) => grade !== "ok"),
        [],
      );
    });
  }
});

test("a rise in conflicts over the previous day is a trend, even below the target", async () => {
  const made = wellMesh();
  answers(made.book, 5, 10_000, 10);
  answers(made.book, 0, 1_000, 7);
  const { lines } = await checkUp(made);
  const trend = lines.find(({ name }) => name === "conflict trend");
  assert.equal(trend?.grade, "attention");
  assert.match(String(trend?.found), /0\.70% of 1,000 answers in the last hour, 0\.10% in the day/);
});

test("a cluster that is high overall is reported, though none of its agents stands out", async () => {
  const made = wellMesh();
  for (let agent = 0; agent < 5; agent++) slow(agent, 250)(made);
  const { lines, todo } = await checkUp(made);
  const line = lines.find(({ name }) => name === "clusters drifting high");
  assert.match(
    String(line?.found),
    /1: sector-1\/cluster-1 250 instead of 100 \(impedance, 0 to 1,000\)/,
  );
  assert.deepEqual(todo, ["status sector-1/cluster-1"]);
});

test("unresponsive nodes are critical, and lost nodes need attention until they are taken over", async () => {
  const nodeLine = async (change: object): Promise<[string | undefined, string | undefined]> => {
    const made = wellMesh();
    const nodes = { name: "one", connected: true, unhosted: 0, held: 0, nodes: [], lost: [] };
    made.status_ = { ...made.status_, nodes: { ...nodes, ...change } };
    const line = (await checkUp(made)).lines.find(({ name }) => name === "nodes");
    return [line?.grade, line?.found];
  };
  const two = { name: "two", here: false, state: "alive", sectors: 1, orchestrator: false };
  assert.deepEqual(await nodeLine({ nodes: [two] }), ["ok", "1 run the mesh"]);
  assert.deepEqual(await nodeLine({ nodes: [{ ...two, silentMs: 3_000 }] }), [
    "critical",
    "1 run the mesh; two silent for 3.0s",
  ]);
  assert.equal((await nodeLine({ lost: [{ name: "three", sinceMs: 0 }] }))[0], "attention");
  const takenOver = { nodes: [two], lost: [{ name: "three", sinceMs: 0, isTakenOver: true }] };
  assert.deepEqual(await nodeLine(takenOver), [
    "ok",
    "1 run the mesh; three was lost and taken over",
  ]);
  assert.equal((await nodeLine({ ...takenOver, expected: 2 }))[0], "attention");
  assert.equal((await nodeLine({ unhosted: 2 }))[0], "critical");
  assert.deepEqual(await nodeLine({ nodes: [two], incompatible: ["old"] }), [
    "critical",
    "1 run the mesh; old runs an incompatible release of mesh-30k: stop it, and start it with this one",
  ]);
  assert.equal((await nodeLine({ connected: false }))[0], "critical");
});

test("the pause for a backup needs no action", async () => {
  const made = wellMesh();
  status({ frozen: [{ ...frozen("all"), isForSnapshot: true }] })(made);
  const { lines } = await checkUp(made);
  assert.deepInclude(lines[0], { name: "mesh", grade: "ok" });
});

describe("backups", () => {
  const named = (hoursAgo: number): string =>
    new Date(NOW_MS - hoursAgo * HOUR_MS).toISOString().replaceAll(":", "-");
  async function line(): Promise<string> {
    const made = wellMesh();
    made.status_ = { ...made.status_, uptimeMs: 100 * HOUR_MS };
    const { lines } = await checkUp(made);
    const { grade, found } = lines.at(-1) ?? {};
    return `${grade}: ${found}`;
  }

  test("a missing backup is reported after a day", async () =>
    assert.match(await line(), /^attention: newest of 0/));
  test("a backup from the last day is enough", async () => {
    mkdirSync(join(dataDir, "backups", named(3)), { recursive: true });
    mkdirSync(join(dataDir, "backups", named(90)), { recursive: true });
    assert.match(
      await line(),
      /^ok: newest of 2 backups: 3h 0m old; newest of 0 frozen files: none/,
    );
  });
  test("a second backup of a frozen mesh is counted", async () => {
    for (const name of [named(3), `${named(3)}-2`, `${named(3)}-3.part`])
      mkdirSync(join(dataDir, "backups", name), { recursive: true });
    assert.match(await line(), /^ok: newest of 2 backups: 3h 0m old/);
  });
  test("a frozen file counts as a backup", async () => {
    mkdirSync(join(dataDir, "frozen", `${named(2)}.mesh`), { recursive: true });
    assert.match(await line(), /^ok: .* newest of 1 frozen files: 2h 0m old/);
  });
  test("an old backup is reported, and a partial one does not count", async () => {
    mkdirSync(join(dataDir, "backups", named(30)), { recursive: true });
    mkdirSync(join(dataDir, "backups", `${named(1)}.77.part`), { recursive: true });
    assert.match(await line(), /^attention: newest of 1 backups: 1d 6h old/);
  });
});

describe("the command", () => {
  const host = new Host();
  beforeEach(() => host.open());
  afterEach(() => host.close());

  test("exits with 1 and an ordered list of actions, or with 0 when there are none", async () => {
    const made = wellMesh();
    const { conflicts, incidents, agents, sectors, open, review, threats: none } = made;
    const its = { conflicts, incidents, agents, sectors, open, review, threats: none, dataDir };
    Object.assign(host.mesh, its, { kpis: made.kpis });
    host.mesh.status_ = made.status_;
    const well = await host.say("health");
    assert.equal(well.code, 0, well.out);
    assert.match(well.out, /HEALTHY: no action needed/);
    (open as unknown[]).push(conflictOf(4));
    const ill = await host.say("health");
    assert.equal(ill.code, 1);
    assert.match(ill.out, /critical +unresolved conflicts +1 critical.*\n +→ conflicts show c-1/);
    assert.match(
      ill.out,
      /CRITICAL: 1 of \d+ checks need action now. In this order:\n {2}1. conflicts show c-1/,
    );
    assert.deepInclude(await host.json("health"), { verdict: "critical" });
  });
});

/** An agent that has had this score for a long time. */
function scored(score: number): object {
  return { impedanceScore: score, lastingScore: score };
}
/** Changes every row according to its index. */
function each(rows: unknown, changed: (at: number) => object | false): void {
  for (const [at, row] of (rows as object[]).entries()) Object.assign(row, changed(at) || {});
}
function threats(threat: object): Spoil {
  return (made) => Object.assign(made, { threats: { list: () => [threat] } });
}
function frozen(scope: string) {
  return { scope, sinceMs: 1, agents: 5, late: [] };
}
function blocked() {
  const current = { address: A, sinceMs: 3_000 };
  return {
    name: "worker-1",
    state: "blocked" as const,
    agents: 40,
    turns: 1,
    restarts: 0,
    current,
  };
}
function nodeWith(worker: ReturnType<typeof blocked>) {
  const two = {
    name: "two",
    here: false,
    state: "alive" as const,
    sectors: 1,
    orchestrator: false,
  };
  const nodes = [{ ...two, workers: [worker] }];
  return { name: "one", connected: true, nodes, lost: [], unhosted: 0, held: 0 };
}
function circuits(target: string): Spoil {
  const level = target.includes("/") ? "cluster" : "sector";
  return (made) =>
    Object.assign(made, { circuits: { list: () => [{ level, target, state: "OPEN" }] } });
}
