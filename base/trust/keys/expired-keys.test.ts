import { mkdtempSync, renameSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { assert, expect, test } from "vitest";
import { systemClock } from "../../platform/clock.ts";
import { renewEndedKeys } from "./expired-keys.ts";
import { keyPaths } from "./key-files.ts";
import { KeyStore } from "./key-store.ts";

test("expired keys are renewed before a mesh starts; without the root it does not start", async () => {
  const dataDir = mkdtempSync(join(tmpdir(), "mesh-ended-"));
  try {
    const made = await KeyStore.init(
      dataDir,
      { sectors: 2, clustersPerSector: 1, agentsPerCluster: 2 },
      {},
    );
    const nowMs = Math.ceil(systemClock.nowMs());
    await made.renew({ from: 0, to: 4 }, () => {}, nowMs - 31 * 86_400_000);
    const { root } = keyPaths(dataDir);
    renameSync(root, `${root}.away`);
    await expect(renewEndedKeys(dataDir, {}, nowMs)).rejects.toThrow(
      /keys: expired on .*, and cannot be renewed: .*root.sealed: no such file/,
    );
    renameSync(`${root}.away`, root);
    await renewEndedKeys(dataDir, {}, nowMs);
    const store = KeyStore.open(dataDir, {});
    assert.isAbove(store.endMs, nowMs);
    assert.isTrue(store.holds(3, nowMs));
    // Valid keys are left alone.
    await renewEndedKeys(dataDir, {}, nowMs);
    assert.equal(KeyStore.open(dataDir, {}).identities.nextSerial, store.identities.nextSerial);
  } finally {
    rmSync(dataDir, { recursive: true });
  }
});
