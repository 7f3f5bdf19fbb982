// An invitation admits only its addressee, and not after it was revoked.
import { rmSync } from "node:fs";
import { afterEach, assert, beforeEach, expect, test } from "vitest";
import { SoftwareAuthenticator } from "../support/authenticator.ts";
import { OperatorWorld } from "../support/operator-world.ts";

let world: OperatorWorld;

beforeEach(async () => {
  world = await OperatorWorld.open();
});

afterEach(async () => {
  await world.close();
  rmSync(world.dataDir, { recursive: true });
});

/**
 * Opens an invitation page; the returned function enrols an authenticator, and returns the role or the reason for
 * failure.
 */
async function open(invitation: string): Promise<() => Promise<string>> {
  const key = new SoftwareAuthenticator(world.origin);
  const options = await world.ask("/v1/login/enrol-options", { body: { invitation } });
  return async () => {
    if (options.code !== "") return options.code;
    const body = { invitation, credential: key.create(options.json) };
    const { code, json } = await world.ask("/v1/login/enrol", { body });
    return code || (json.session as { role: string }).role;
  };
}

const use = async (invitation: string): Promise<string> => (await open(invitation))();

test("inviting the first operator counts as setup, and inviting another as granting rights", async () => {
  const invite = (name: string): object => ({ action: "invite", name, role: "admin" });
  const { status } = await world.run("operators", invite("alice"), { token: world.token });
  assert.equal(status, 200);
  assert.equal(world.acts.at(-1)?.kind, "operate");
  const { key, cookie } = await world.enrol("alice", "admin");
  const assertion = await world.stepUp(key, cookie, "operators", invite("bob"));
  assert.equal((await world.run("operators", invite("bob"), { cookie, assertion })).status, 200);
  assert.equal(world.acts.at(-1)?.kind, "grant");
});

test("removing an operator invalidates their invitation, even if its page is already open", async () => {
  const { logins } = world.authorizer;
  await world.enrol("mallory", "admin");
  const spare = logins.invite("mallory", "admin");
  const page = await open(spare);
  assert.isTrue(await logins.remove("mallory"));
  assert.equal(await page(), "CONSOLE_INVITATION");
  assert.equal(await use(spare), "CONSOLE_INVITATION");
  assert.isUndefined(logins.operators.named("mallory"));
});

test("an invitee who has not enrolled yet can be removed, once", async () => {
  const { logins } = world.authorizer;
  const invitation = logins.invite("bob", "admin");
  assert.deepEqual([await logins.remove("bob"), await logins.remove("bob")], [true, false]);
  assert.equal(await use(invitation), "CONSOLE_INVITATION");
});

test("names that the audit log reserves cannot be invited, even in a dry run", async () => {
  for (const name of ["token", "owner", "break-glass"])
    for (const dryRun of [true, false]) {
      const args = { action: "invite", name, dryRun };
      const { status, code } = await world.run("operators", args, { token: world.token });
      assert.deepEqual([status, code], [400, "CONSOLE_USAGE"]);
    }
});

test("a new invitation corrects the role of the previous one", async () => {
  const { logins } = world.authorizer;
  const wrong = logins.invite("bob", "admin");
  const page = await open(wrong);
  const right = logins.invite("bob", "observe");
  assert.equal(await page(), "CONSOLE_INVITATION");
  assert.equal(await use(right), "observe");
  assert.equal(await use(wrong), "CONSOLE_INVITATION");
  const authenticator = { ...logins.operators.list[0].authenticators[0], id: "another" };
  await expect(logins.operators.enrol("bob", "admin", authenticator)).rejects.toThrow(
    /the role observe/,
  );
  assert.equal(logins.operators.named("bob")?.role, "observe");
});

test("an invitation from before a threat is refused during the threat's freeze and after it", async () => {
  const { logins } = world.authorizer;
  const accomplice = logins.invite("accomplice", "admin");
  const page = await open(accomplice);
  world.hold();
  assert.equal(await page(), "MESH_HELD");
  assert.equal(await use(accomplice), "MESH_HELD");
  const lift = { id: 1, command: "threats", arguments: { action: "lift", id: "threat-1" } };
  assert.notInclude(JSON.stringify(await world.say(lift)), "accomplice");
  world.hold(false);
  assert.equal(await page(), "CONSOLE_INVITATION");
  assert.equal(await use(accomplice), "CONSOLE_INVITATION");
  assert.equal(await use(logins.invite("grace", "admin")), "admin");
});
