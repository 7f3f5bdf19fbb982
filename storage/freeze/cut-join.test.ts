import { expect, test } from "vitest";
import type { CutGuards } from "../../base/api/mesh/cut.ts";
import { createTopology } from "../../base/coordination/topology/topology.ts";
import { PayloadCodec } from "../../mailbox/values/payload.ts";
import type { Shape } from "../../mailbox/values/shapes.ts";
import { cutOf, messageTo, snapshotOf } from "../../test/support/cut.ts";
import { SMALL } from "../../test/support/mesh.ts";
import { joinCuts } from "./cut-join.ts";

const { rows, agentsPerSector, leadBase, coordinatorBase, sectors, spawnBase } = createTopology(
  SMALL.topology,
);
const SECOND = agentsPerSector;
const OTHERS = Array.from({ length: sectors - 1 }, (_, i) => i + 1);

/** Encodes with a separate shape table, in which keys are ordered by first appearance. */
function numbered(...values: readonly object[]): { shapes: Shape[]; bytes: Uint8Array[] } {
  let shapes: Shape[] = [];
  const codec = new PayloadCodec({
    read: () => shapes,
    replace: (next, extendsTable) => {
      if (!extendsTable(shapes)) return false;
      shapes = [...next];
      return true;
    },
  });
  const bytes = values.map((value) => {
    const length = codec.encode(value);
    return codec.bytes.slice(0, length);
  });
  return { shapes, bytes };
}

test("states and messages are readable on any node, though each node numbers shapes differently", () => {
  const one = numbered({ total: 1 }, { add: 2 });
  const two = numbered({ add: 3 }, { total: 4 });
  const joined = joinCuts([
    {
      cut: cutOf([{ agent: 0, bytes: one.bytes[0] }], [], 5, { shapes: one.shapes }),
      sectors: [0],
    },
    {
      cut: cutOf(
        [{ agent: SECOND, bytes: two.bytes[1] }],
        [{ ...messageTo(SECOND, 1, 0), payload: { bytes: two.bytes[0] } }],
        7,
        { shapes: two.shapes, epoch: 9 },
      ),
      sectors: OTHERS,
    },
  ]);
  expect(joined.snapshots).toEqual([snapshotOf(0, { total: 1 }), snapshotOf(SECOND, { total: 4 })]);
  expect(joined.messages).toEqual([messageTo(SECOND, 1, { add: 3 })]);
  expect(joined).toMatchObject({
    epoch: 9,
    counts: { sent: 13, accepted: 13, handled: 12, inFlight: 1 },
  });
});

test("a node's states of sectors that it no longer runs are left out", () => {
  const stale = [snapshotOf(SECOND, "stale"), snapshotOf(SECOND + 1, "since stored")];
  const { snapshots } = joinCuts([
    { cut: cutOf([snapshotOf(0, "own"), ...stale], [], 0), sectors: [0] },
    { cut: cutOf([snapshotOf(SECOND, "current")], [], 0), sectors: OTHERS },
  ]);
  expect(snapshots).toEqual([snapshotOf(0, "own"), snapshotOf(SECOND, "current")]);
});

test("a sector's rows come from the node that ran it", () => {
  const column = (value: number): Uint8Array => new Uint8Array(rows * 2).fill(value);
  const cut = (value: number) =>
    cutOf([], [], 0, { registry: { rows, columns: { score: column(value) } } });
  const { registry } = joinCuts([
    { cut: cut(1), sectors: [0] },
    { cut: cut(2), sectors: OTHERS },
  ]);
  const { score } = registry.columns;
  const at = (row: number): number => score[row * 2 + 1];
  expect([0, SECOND - 1, leadBase, coordinatorBase].map(at)).toEqual([1, 1, 1, 1]);
  expect([SECOND, leadBase - 1, coordinatorBase - 1, coordinatorBase + 1].map(at)).toEqual([
    2, 2, 2, 2,
  ]);
});

test("data of spawned children is left out, because each node numbers their slots separately", () => {
  const child = { kind: "child", child: spawnBase, parent: 0, module: 0, name: "x" } as const;
  const timer = { agent: spawnBase, leftMs: 1, periodMs: 0, bytes: new Uint8Array() };
  const joined = joinCuts([
    {
      cut: cutOf([snapshotOf(spawnBase, 1)], [messageTo(spawnBase, 1, 0)], 0, {
        belongings: [child, { kind: "timer", ...timer }, { kind: "watch", watcher: 0, watched: 1 }],
      }),
      sectors: [0, ...OTHERS],
    },
  ]);
  expect([joined.snapshots, joined.messages]).toEqual([[], []]);
  expect(joined.belongings).toEqual([{ kind: "watch", watcher: 0, watched: 1 }]);
});

test("isolations and suspensions from any node apply to the joined cut, each threat with a unique id", () => {
  const guards = (target: string, name: string): CutGuards => ({
    circuits: [{ target, reason: "", probeInMs: 0 }],
    threats: [
      {
        id: "threat-1",
        kind: "orchestrator_compromise",
        subject: name,
        state: "open",
        detectedMs: 0,
        evidence: [],
        responses: [],
      },
    ],
    suspended: [[name, "threat-1"]],
  });
  const part = (target: string, name: string) => ({
    cut: cutOf([], [], 0, { guards: guards(target, name) }),
    sectors: [],
  });
  const joined = joinCuts([part("sector-1", "ada"), part("sector-2", "bob")]).guards;
  expect(joined?.circuits.map(({ target }) => target)).toEqual(["sector-1", "sector-2"]);
  expect(joined?.suspended).toEqual([
    ["ada", joined?.threats[0].id],
    ["bob", joined?.threats[1].id],
  ]);
  expect(new Set(joined?.threats.map(({ id }) => id)).size).toBe(2);
});
