// A threat caused by an operator is lifted at the machine's console, and only when someone else vouches for it.
import { copyFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, assert, beforeEach, test } from "vitest";
import { KeyStore } from "../../base/trust/keys/key-store.ts";
import { SIGNED_MS } from "../../console/operator/lift-proof.ts";
import { OperatorWorld } from "../support/operator-world.ts";

const PASSPHRASE = "correct horse battery";
const SHAPE = { sectors: 1, clustersPerSector: 1, agentsPerCluster: 2 };
const LIFT = { action: "lift", id: "threat-1" };

let world: OperatorWorld;

beforeEach(async () => {
  world = await OperatorWorld.open();
});

afterEach(async () => {
  await world.close();
  rmSync(world.dataDir, { recursive: true });
});

/** Lifts over the control socket; returns who lifted the threat, or why it stays. */
async function liftHere(args: object = {}): Promise<string> {
  const { data, error } = await world.say({
    id: 1,
    command: "threats",
    arguments: { ...LIFT, ...args },
  });
  if (error !== undefined) return `${error.code}: ${error.message}`;
  return (data as unknown as { threat: { liftedBy: string } }).threat.liftedBy;
}

/** Gives the mesh keys whose root is sealed with a passphrase. */
async function seal(): Promise<void> {
  await KeyStore.init(world.dataDir, SHAPE, { MESH_KEYS_PASSPHRASE: PASSPHRASE });
  const trust = { status: () => ({ kept: true }) };
  Object.assign(world.fake.mesh, { dataDir: world.dataDir, trust });
}

/** A file that only its owner can read. */
function fileOf(content: string | Uint8Array, mode = 0o600): string {
  const path = join(world.dataDir, `shown-${mode}-${content.length}`);
  writeFileSync(path, content, { mode });
  return path;
}

test("the root key lifts the threat; a secret that does not unlock it is rejected, counted and logged", async () => {
  await seal();
  assert.match(await liftHere(), /^CONSOLE_STEP_UP: .* expected --root-secret FILE/);
  const wrong = [fileOf("correct horse batter"), fileOf(PASSPHRASE, 0o644), PASSPHRASE];
  for (const rootSecret of wrong)
    assert.match(await liftHere({ rootSecret }), /^CONSOLE_ROOT_KEY: .* expected the pas?/);
  assert.equal(world.authorizer.refused.get("root-key"), wrong.length);
  assert.equal(await liftHere({ rootSecret: fileOf(`${PASSPHRASE}\n`) }), "holder of the root key");
  const entries = await world.audit();
  assert.isAtLeast(entries.filter(({ reason }) => reason === "root-key").length, 1);
  assert.notInclude(JSON.stringify(entries), PASSPHRASE);
});

test("a language model does not count as being at the console, whichever user started it", async () => {
  await KeyStore.init(world.dataDir, SHAPE, {});
  Object.assign(world.fake.mesh, { trust: { status: () => ({ kept: true }) } });
  // The default location, which a model can also learn from the documentation.
  const args = { ...LIFT, rootSecret: join(world.dataDir, "keys", "seal.key") };
  const call = { id: 1, command: "threats", arguments: args };
  const { error } = await world.say({ as: { face: "mcp" } }, call);
  assert.match(`${error?.code}: ${error?.message}`, /^MESH_NOT_HERE: .* not over MCP/);
  assert.equal(await liftHere(args), "holder of the root key");
});

test("a root key substituted for the mesh's own lifts nothing", async () => {
  await seal();
  const other = join(world.dataDir, "other");
  await KeyStore.init(other, SHAPE, { MESH_KEYS_PASSPHRASE: "one of my own" });
  copyFileSync(join(other, "keys", "root.sealed"), join(world.dataDir, "keys", "root.sealed"));
  assert.match(await liftHere({ rootSecret: fileOf("one of my own") }), /^CONSOLE_ROOT_KEY/);
});

test("another operator co-signs in the dashboard, and the threat is lifted at the console within 15 minutes", async () => {
  const { key, cookie } = await world.enrol("grace", "admin");
  // Naming her is not enough, nor is her session, nor her signature for something else.
  assert.match(await liftHere({ by: "grace" }), /^CONSOLE_STEP_UP: .* by grace in the dashboard/);
  const unsigned = await world.run("threats", LIFT, { cookie });
  assert.equal(unsigned.code, "CONSOLE_STEP_UP");
  // What the page then presents to her authenticator.
  assert.deepInclude(unsigned.json.error, { step: { command: "threats", arguments: LIFT } });
  const other = await world.stepUp(key, cookie, "threats", { ...LIFT, id: "threat-2" });
  const forOther = await world.run("threats", LIFT, { cookie, assertion: other });
  assert.equal(forOther.code, "CONSOLE_ASSERTION");
  assert.match(await liftHere(), /^CONSOLE_STEP_UP/);

  const sign = async (): Promise<void> => {
    const assertion = await world.stepUp(key, cookie, "threats", LIFT);
    const { json } = await world.run("threats", LIFT, { cookie, assertion });
    assert.deepInclude(json, { signedBy: "grace" });
    assert.equal((json.threat as { state: string }).state, "open");
  };
  await sign();
  world.nowMs += SIGNED_MS;
  assert.match(await liftHere(), /^CONSOLE_STEP_UP/);
  world.nowMs -= SIGNED_MS;
  assert.equal(await liftHere(), "grace");
});

test("a suspended operator does not count as another operator: the owner then lifts the threat alone", async () => {
  await world.enrol("mallory", "admin");
  assert.equal(await liftHere({ by: "ada" }), "ada");
});

test("no operator is invited or removed while a threat holds the mesh, except to remove a suspended one", async () => {
  await world.enrol("grace", "admin");
  await world.enrol("mallory", "admin");
  world.hold();
  const operators = async (action: string, name: string): Promise<string | undefined> => {
    const args = { action, name };
    const { error } = await world.say({ id: 1, command: "operators", arguments: args });
    return error?.code;
  };
  assert.equal(await operators("invite", "eve"), "MESH_HELD");
  assert.equal(await operators("remove", "grace"), "MESH_HELD");
  assert.equal(await operators("remove", "mallory"), undefined);
});
