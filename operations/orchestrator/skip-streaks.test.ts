import { expect, test } from "vitest";
import { PlaceDepartures } from "../../base/coordination/registry/place-departures.ts";
import { createRegistry, registryBytes } from "../../base/coordination/registry/registry.ts";
import { createTopology } from "../../base/coordination/topology/topology.ts";
import { SectorShare } from "./gather.ts";
import { skipStreakLog } from "./skip-streaks.ts";

function streaksOf(agents: number) {
  const topology = createTopology({ sectors: 1, clustersPerSector: agents / 30 });
  const registry = createRegistry(new ArrayBuffer(registryBytes(topology.rows)), topology.rows);
  const lines = [];
  const log = { warn: (fields, text) => lines.push({ ...fields, text }) };
  const view = { topology, registry };
  const thread = { view, departures: new PlaceDepartures(view), ports: { log }, nowMs: 1 };
  const record = skipStreakLog(thread);
  const share = new SectorShare(0, agents);
  share.addAll(agents);
  const gather = { shares: new Map([[0, share]]), plan: { flags: 0, facts: { messageId: "op" } } };
  const run = (...skipped: number[]): number => {
    record(
      gather,
      skipped.map((agent) => ({ agent, reason: "offline" })),
    );
    return lines.length;
  };
  return { run, lines, thread };
}

test("an agent is logged once at its third skip in a row, with the reason", () => {
  const { run, lines, thread } = streaksOf(30);
  expect([run(1), run(1), run(), run(1), run(1), run(1)]).toEqual([0, 0, 0, 0, 0, 1]);
  expect(lines[0].text).toBe(
    "sector-1/cluster-1/agent-2 was skipped in 3 operations in a row: 1 offline",
  );
  expect([run(1, 2), run(1, 2), run(1, 2)], "the log pauses").toEqual([1, 1, 1]);
  thread.nowMs += 10_000;
  expect(run(1, 2)).toBe(2);
  expect(lines[1].agents).toEqual([{ actor: "sector-1/cluster-1/agent-3", reason: "offline" }]);
});

test("30,000 agents make one short line", () => {
  const { run, lines } = streaksOf(30_000);
  for (let i = 0; i < 5; i++) run(...Array(30_000).keys());
  expect(lines).toMatchObject([{ count: 30_000, skippedBy: { offline: 30_000 } }]);
  expect(lines[0].agents).toHaveLength(10);
});
