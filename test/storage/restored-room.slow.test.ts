// Restored states must leave room for messages.
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { createTopology } from "../../base/coordination/topology/topology.ts";
import { custodyBytesFor } from "../../runtime/config/custody-size.ts";
import { call, createMesh, SMALL } from "../support/mesh.ts";

const MIB = 1024 ** 2;
const directory = mkdtempSync(join(tmpdir(), "mesh-room-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));
const agent = join(directory, "agent.mjs");
writeFileSync(
  agent,
  `export default {
    init: () => ({ count: 0, notes: "x".repeat(40_000) }),
    receive: (state) => ({ state: 1, value: ++state.count }),
    snapshot: (state) => state,
    restore: (state) => state,
  };`,
);
// 64 slots of 64 KiB fill 4 MiB to the last byte on one worker.
const topology = { sectors: 4, clustersPerSector: 2, agentsPerCluster: 8 };
const options = { ...SMALL, agent, topology, custodyBytes: 4 * MIB };

test.each(["journal", "cut"])(
  "a mesh restarted from its %s on fewer workers takes messages",
  async (source) => {
    const dataDir = join(directory, source);
    const first = await createMesh({ ...options, workers: 4, dataDir });
    expect((await first.broadcast({}, { timeoutMs: 20_000 })).ready).toBe(64);
    if (source === "cut") await first.freeze();
    const stored = source === "cut" ? { from: first.cut() } : { dataDir };
    await first.stop();
    await expect(
      createMesh({ ...options, ...stored, workers: 1, custodyBytes: MIB }),
    ).rejects.toThrow(/custodyBytes.*4 MiB/);
    await using mesh = await createMesh({ ...options, ...stored, workers: 1 });
    const counts = await Promise.all(mesh.select("all").map((ref) => call(mesh, ref, {})));
    expect(counts).toEqual(Array(64).fill(2));
  },
);

test("the default custody grows with the states, up to its limit", () => {
  const sizeFor = (states, workers) => {
    const bytes = new Uint8Array(40_000);
    const snapshots = Array.from({ length: states }, (_, agent) => ({ agent, bytes }));
    const settings = { topology: createTopology(), workers, custodyBytes: 64 * MIB };
    return (
      custodyBytesFor(settings, false, { snapshots, messages: [], belongings: [] }, undefined) / MIB
    );
  };
  expect([sizeFor(100, 1), sizeFor(2_000, 1), sizeFor(30_000, 4)]).toEqual([64, 250, 937.5]);
  expect(() => sizeFor(30_000, 2)).toThrow(/workers.*938 MiB.*custodyBytes/);
});
