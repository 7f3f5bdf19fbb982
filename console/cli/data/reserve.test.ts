import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { assert, test } from "vitest";
import { KeyStore } from "../../../base/trust/keys/key-store.ts";
import { reserveFor } from "./reserve.ts";

const MESH = { sectors: 100, clustersPerSector: 10, agentsPerCluster: 30 };
const SMALL = { sectors: 2, clustersPerSector: 2, agentsPerCluster: 3 };
const ALONE = { isFresh: false, isNode: false };
const NODE = { isFresh: false, isNode: true };

test("a new mesh can grow by a thirtieth, if the maximum size allows", () => {
  assert.equal(reserveFor(MESH, "nowhere", ALONE), 1_000);
  assert.equal(reserveFor({ ...MESH, agentsPerCluster: 1_000 }, "nowhere", ALONE), 33_334);
  const largest = { sectors: 1_000, clustersPerSector: 10, agentsPerCluster: 1_000 };
  assert.equal(reserveFor(largest, "nowhere", ALONE), 0);
});

test("a node has a reserve only if the shared keys were created for a mesh with one", async () => {
  assert.equal(reserveFor(MESH, "nowhere", NODE), 0);
  for (const [clustersPerSector, reserve] of [
    [2, 0],
    [3, 1],
    [4, 0],
  ]) {
    const dataDir = mkdtempSync(join(tmpdir(), "mesh-reserve-"));
    await KeyStore.init(dataDir, { ...SMALL, clustersPerSector }, {});
    assert.equal(reserveFor(SMALL, dataDir, NODE), reserve);
  }
});
