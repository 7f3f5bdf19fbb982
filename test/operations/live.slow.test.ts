// The live view: mesh.live agrees with what the mesh reports.
import { afterAll, assert, beforeAll, describe, test } from "vitest";
import { COMMANDS } from "../../console/cli/commands.ts";
import type { BlastRadius } from "../../console/command/blast-radius.ts";
import { runOnMesh } from "../../console/command/line.ts";
import type { GroupLoad, LiveOperation, Mesh } from "../../index.ts";
import { SMALL, startMesh, until } from "../support/mesh.ts";

let mesh: Mesh;
beforeAll(async () => {
  // All agents are in the fastest class, so none is skipped as predicted to be too slow.
  const topology = { ...SMALL.topology, classes: { CLASS_A_EDGE: 1 } };
  mesh = await startMesh("timed-work", { topology });
});
afterAll(() => mesh.stop());

/** Names of the marks by code. */
const OPERATION_MARKS = [
  "none",
  "sent",
  "ready",
  "acted",
  "conflict",
  "failed",
  "skipped",
  "planned",
];

function marks(): string[] {
  const cells = new Uint8Array(mesh.topology.agents);
  mesh.live.cells("operation", cells);
  return [...cells].map((byte) => OPERATION_MARKS[byte]);
}

describe("cells", () => {
  test("show state and class of each agent", () => {
    const cells = new Uint8Array(mesh.topology.agents);
    mesh.live.cells("class", cells);
    const rows = mesh.agents({ limit: 40 });
    assert.deepEqual(
      [...cells].map((byte) => "ABCDEF"[byte]),
      rows.map(({ agentClass }) => agentClass[6]),
    );
    mesh.live.cells("state", cells);
    assert.isTrue(cells.every((byte) => byte === 3 || byte === 4));
  });

  test("show impedance in steps of four points, and which agents are down", async () => {
    const cells = new Uint8Array(mesh.topology.agents);
    mesh.live.cells("impedance", cells);
    for (const [i, { impedanceScore }] of mesh.agents({ limit: 40 }).entries())
      assert.closeTo(cells[i] * 4, Math.min(1_000, impedanceScore), 4);
    const killed = await startMesh("commanded");
    await killed.stop();
    killed.live.cells("impedance", cells);
    assert.isTrue(cells.every((byte) => byte === 255));
  });

  test("a buffer that is too short is refused", () => {
    assert.throws(() => mesh.live.cells("state", new Uint8Array(39)), /at least 40 bytes, got 39/);
  });
});

describe("an operation", () => {
  test("shows which agents were sent to, are READY and have acted while it runs", async () => {
    const select = "sector-2";
    // Ten agents, one of which is busy until long after T.
    const who = "sector-2/cluster-1/agent-1";
    const running = mesh.cascade(
      { payload: { do: "workUnless", who, ms: 2_000 }, at: "in 400ms" },
      { select, strategy: "parallel", windowMs: 600 },
    );
    let out: LiveOperation | undefined;
    await until("the operation is out", () => {
      [out] = mesh.live.operations();
      return out?.agents.ready === 9;
    });
    if (out === undefined) assert.fail();
    assert.deepInclude(out, { verb: "sync", strategy: "broadcast", hold: true });
    assert.equal(out.agents.selected, 10);
    assert.deepEqual(out.clusters, { expected: 2, reached: 2 });
    assert.closeTo((out.arrivalMs ?? 0) - out.createdMs, 400, 50);
    const seen = marks();
    assert.equal(seen[10], "sent");
    for (const other of seen.slice(11, 20)) assert.include(["ready", "acted"], other);
    assert.isTrue([...seen.slice(0, 10), ...seen.slice(20)].every((mark) => mark === "none"));
    await until("T has come", () => marks().filter((mark) => mark === "acted").length === 9);
    const result = await running;
    assert.deepEqual([result.ready, result.transit], [9, 1]);
    assert.isEmpty(mesh.live.operations());
    // Its marks remain visible.
    assert.equal(marks().filter((mark) => mark === "acted").length, 9);
  });

  test("is listed only by dry runs of commands that would affect it", async () => {
    const radius = async (command: string, args: object): Promise<BlastRadius> => {
      const { signal } = new AbortController();
      const given = { ...args, dryRun: true };
      return (await runOnMesh(COMMANDS, mesh, command, given, signal)) as BlastRadius;
    };
    const running = mesh.cascade(
      { payload: { do: "work", ms: 0 }, at: "in 1s" },
      { select: "sector-2", strategy: "parallel" },
    );
    const id = await until("the operation is out", () => mesh.live.operations()[0]?.id);
    const asked: [string, object, boolean][] = [
      ["freeze", { scope: "sector-2" }, true],
      ["freeze", { scope: "sector-1" }, false],
      ["route", { action: "avoid", target: "sector-2/cluster-2/agent-5" }, true],
      ["kill", { target: "worker-1" }, true],
      ["kill", { target: "worker-2" }, false],
      ["scale", { action: "remove", count: 5, within: "sector-2" }, true],
      ["scale", { action: "remove", count: 5, within: "sector-3" }, false],
    ];
    const told = await Promise.all(asked.map(([command, args]) => radius(command, args)));
    const expected = asked.map(([, , isMet]) => (isMet ? [id] : []));
    assert.deepEqual(
      told.map(({ operations }) => operations?.newest.map((met) => met.id)),
      expected,
    );
    assert.match(told[0].notes[0], new RegExp(`^1 operation in flight there: sync ${id} \\(`));
    await running;
  });

  test("is remembered with timings that match its result", async () => {
    const before = mesh.live.endedCount;
    const result = await mesh.scatterGather({
      payload: {
        do: "conflictAt",
        who: ["sector-1/cluster-1/agent-1"],
        detail: { type: "SEMANTIC_MISMATCH" },
      },
      at: "in 300ms",
    });
    assert.equal(mesh.live.endedCount, before + 1);
    const ended = mesh.live.endedOperations().at(-1) ?? assert.fail();
    assert.equal(ended.id, result.operationId);
    assert.equal(ended.end, "reported");
    const { ready, conflict, skipped, acted } = ended.agents;
    assert.deepEqual([ready, conflict, skipped], [result.ready, result.conflict, result.skipped]);
    assert.equal(acted, result.ready);
    const moments = ended.moments ?? assert.fail();
    const sum = (bins: readonly number[]): number => bins.reduce((all, bin) => all + bin, 0);
    assert.equal(sum(moments.acted), result.acting.count);
    assert.equal(sum(moments.ready), result.arrival.count);
    assert.equal(sum(moments.released), result.release.count);
    // An agent that waits for T acts at T or after it.
    const atT = -moments.fromMs / moments.binMs;
    assert.equal(sum(moments.acted.slice(0, atT)), 0);
    assert.closeTo(moments.readyError.p50, result.arrival.p50, 0.02 * result.arrival.p50 + 0.02);
    assert.equal(marks()[0], "conflict");
  });

  test("without a T has no timings, and shows only its own marks", async () => {
    await mesh.broadcast({ do: "work", ms: 0 }, { select: "sector-1" });
    const { moments, arrivalMs, strategy } = mesh.live.endedOperations().at(-1) ?? assert.fail();
    assert.deepEqual([moments, arrivalMs, strategy], [undefined, undefined, "broadcast"]);
    const seen = marks();
    assert.isTrue(
      seen.slice(0, 10).every((mark) => mark === "ready"),
      seen.join(),
    );
    assert.isTrue(seen.slice(10).every((mark) => mark === "none"));
  });

  test("does not inherit the marks of an earlier operation", async () => {
    await mesh.broadcast({ do: "work", ms: 0 }, { select: "sector-1" });
    assert.isTrue(
      marks()
        .slice(0, 10)
        .every((mark) => mark === "ready"),
    );
    const running = mesh.cascade(
      { payload: { do: "work", ms: 0 }, at: "in 300ms" },
      { select: "sector-1", strategy: "parallel" },
    );
    // No agent has had time to become READY again.
    for (const mark of marks().slice(0, 10)) assert.include(["none", "planned"], mark);
    assert.equal(mesh.live.operations()[0].agents.ready, 0);
    await running;
  });

  test("is remembered among the last 60 that ended", async () => {
    for (let i = 0; i < 61; i++) {
      await mesh.broadcast({ do: "work", ms: 0 }, { select: "sector-3/cluster-1/agent-1" });
    }
    assert.lengthOf(mesh.live.endedOperations(), 60);
  });
});

test("arrival errors are counted since the start, in exact buckets", async () => {
  const before = mesh.live.arrivalErrorsBelow([50, 400, 6_400]);
  const result = await mesh.scatterGather({ payload: { do: "work", ms: 0 }, at: "in 200ms" });
  const after = mesh.live.arrivalErrorsBelow([50, 400, 6_400]);
  assert.equal(after.count - before.count, result.arrival.count);
  assert.equal(after.below[2], after.count);
  const within = [...result.outcomes()].filter((o) => Math.abs(o.readyErrorMs ?? Infinity) < 50);
  assert.equal(after.below[0] - before.below[0], within.length);
});

describe("loads", () => {
  test("of a sector match those of its agents", async () => {
    const sector = (): GroupLoad => mesh.live.loads("sector")[3];
    assert.deepInclude(sector(), { address: "sector-4", busy: 0, messages: 0, bytes: 0 });
    const who = "sector-4/cluster-1/agent-1";
    const answers = [1, 2, 3].map(() => mesh.ask(who, { do: "work", ms: 300 }));
    await until("two wait", () => sector().messages === 2);
    assert.isAbove(sector().bytes, 0);
    assert.equal(sector().busy, 1);
    await Promise.all(answers);
    await until("what was done is counted", () => (sector().handledPerS ?? 0) > 0);
    assert.equal(sector().messages, 0);
  });

  test("of all clusters, and of all sectors, add up to the mesh", () => {
    const { agents } = mesh.status();
    for (const level of ["cluster", "sector"] as const) {
      const loads = mesh.live.loads(level);
      for (const state of Object.keys(agents) as (keyof typeof agents)[]) {
        const sum = loads.reduce((all, load) => all + load.agents[state], 0);
        assert.equal(sum, agents[state], `${state} by ${level}`);
      }
    }
    const clusters = mesh.live.loads("cluster").map(({ address }) => address);
    assert.deepEqual(
      clusters,
      mesh
        .sectors()
        .flatMap(({ sectorId }) => mesh.clusters(sectorId).map((cluster) => cluster.clusterId)),
    );
  });
});
