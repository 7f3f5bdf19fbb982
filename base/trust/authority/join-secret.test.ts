import { chmodSync, mkdtempSync, readFileSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, assert, beforeAll, test } from "vitest";
import { joinedRoot, joinSecretFile } from "./join-secret.ts";

const NODES = { join: "nats://127.0.0.1:4222" };
const home = mkdtempSync(join(tmpdir(), "mesh-home-"));
const before = process.env.HOME;
beforeAll(() => {
  process.env.HOME = home;
});
afterAll(() => {
  process.env.HOME = before;
  rmSync(home, { recursive: true });
});

function rootOf(...given: Parameters<typeof joinedRoot>): string {
  const { meshId, signer } = joinedRoot(...given);
  return Buffer.concat([meshId, signer.publicKey]).toString("hex");
}

test("one user's nodes derive the same root from the file that the first creates, as do nodes with a copy", () => {
  const first = rootOf(NODES, {});
  assert.equal(rootOf({ ...NODES, mesh: "mesh" }, {}), first);
  const path = joinSecretFile();
  assert.isTrue(path.startsWith(home));
  assert.equal(statSync(path).mode & 0o777, 0o600);
  const secret = readFileSync(path, "utf8").trim();
  assert.lengthOf(secret, 43);
  assert.equal(rootOf(NODES, { MESH_JOIN_SECRET: secret }), first);
  assert.equal(
    rootOf({ ...NODES, secret }, { MESH_JOIN_SECRET: "what nodes of another mesh have, or so" }),
    first,
  );
  // A different mesh on the same server, or a different secret, gives a different root.
  assert.notEqual(rootOf({ ...NODES, mesh: "other" }, {}), first);
  assert.notEqual(rootOf({ ...NODES, secret: `${secret}.` }, {}), first);
});

test("a secret that is short or readable by others is refused without being shown", () => {
  assert.throws(
    () => joinedRoot({ ...NODES, secret: "hunter2" }, {}),
    /^nodes\.secret: expected at least 32 characters: openssl rand -hex 32, got 7$/,
  );
  chmodSync(joinSecretFile(), 0o644);
  assert.throws(() => joinedRoot(NODES, {}), /join\.secret: expected mode 0600 or less, got 0644/);
});
