import { existsSync, mkdtempSync, renameSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, assert, beforeEach, test } from "vitest";
import { keyFileOf, keyPaths } from "./key-files.ts";
import { KeyStore } from "./key-store.ts";
import { logSigner } from "./log-signer.ts";

const SHAPE = { sectors: 1, clustersPerSector: 1, agentsPerCluster: 2 };
const LATER = { MESH_KEYS_PASSPHRASE: "correct horse battery" };
let dataDir: string;
beforeEach(async () => {
  dataDir = mkdtempSync(join(tmpdir(), "mesh-seal-"));
  await KeyStore.init(dataDir, SHAPE, {});
});
afterEach(() => rmSync(dataDir, { recursive: true }));

test("a passphrase set later opens keys and logs, and their key files no longer do", () => {
  const { publicKey } = logSigner(dataDir, {});
  // The state that a command finds before any mesh has started with the passphrase.
  const store = KeyStore.open(dataDir, LATER);
  assert.deepEqual(logSigner(dataDir, LATER).publicKey, publicKey);
  assert.isFalse(existsSync(keyFileOf(keyPaths(dataDir).folder, {})));
  assert.equal(store.revoke({ from: 0, to: 1 }).number, 1);
  assert.equal(KeyStore.open(dataDir, LATER).conductor().chain.length, 2);
  assert.throws(
    () => KeyStore.open(dataDir, {}),
    /expected the passphrase that seals .*keys, got none/,
  );
});

test("nothing is resealed while any part cannot be opened", () => {
  logSigner(dataDir, {});
  const { folder } = keyPaths(dataDir);
  const keyFile = keyFileOf(folder, {});
  renameSync(keyFile, join(dataDir, "away"));
  logSigner(dataDir, LATER);
  renameSync(join(dataDir, "away"), keyFile);
  logSigner(dataDir, {});
  assert.equal(KeyStore.open(dataDir, {}).conductor().chain.length, 2);
});

test("the key file is kept when the root is stored elsewhere, because it still opens that root", () => {
  const { root, folder } = keyPaths(dataDir);
  renameSync(root, join(dataDir, "root"));
  logSigner(dataDir, LATER);
  assert.isTrue(existsSync(keyFileOf(folder, {})));
});
