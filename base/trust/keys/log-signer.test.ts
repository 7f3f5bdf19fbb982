import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, assert, beforeEach, test } from "vitest";
import { logSigner, openLogSigner, sealForConflicts } from "./log-signer.ts";

const LATER = { MESH_KEYS_PASSPHRASE: "correct horse battery" };
let dataDir: string;
beforeEach(() => {
  dataDir = mkdtempSync(join(tmpdir(), "mesh-signer-"));
});
afterEach(() => rmSync(dataDir, { recursive: true }));

test("setting a passphrase later keeps the signer, and no key file opens it any more", () => {
  const { publicKey } = logSigner(dataDir, {});
  const keyFile = join(dataDir, "audit", "seal.key");
  assert.isTrue(existsSync(keyFile));
  assert.deepEqual(logSigner(dataDir, LATER).publicKey, publicKey);
  assert.isFalse(existsSync(keyFile));
  assert.throws(() => logSigner(dataDir, {}), /set MESH_KEYS_PASSPHRASE/);
  assert.isFalse(existsSync(keyFile));
  assert.deepEqual(logSigner(dataDir, LATER).publicKey, publicKey);
});

test("the seal records that the conflict log is signed, whichever secret opens it", () => {
  assert.isFalse(openLogSigner(dataDir, {}).hasConflicts);
  sealForConflicts(dataDir, {});
  assert.isTrue(openLogSigner(dataDir, {}).hasConflicts);
  assert.isTrue(openLogSigner(dataDir, LATER).hasConflicts);
  assert.isTrue(openLogSigner(dataDir, LATER).hasConflicts);
});
