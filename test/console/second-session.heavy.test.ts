// One credential in two places at once has been stolen; normal use of one's own browsers and phones is not theft.
import { rmSync } from "node:fs";
import { afterEach, assert, beforeEach, test } from "vitest";
import { OperatorWatch } from "../../base/trust/crypto/operator-watch.ts";
import type { Visit } from "../../console/operator/logins.ts";
import { SoftwareAuthenticator } from "../support/authenticator.ts";
import { OperatorWorld } from "../support/operator-world.ts";

const DESK = "10.0.0.7";
const ELSEWHERE = "203.0.113.9";

let world: OperatorWorld;
let key: SoftwareAuthenticator;

beforeEach(async () => {
  world = await OperatorWorld.open();
  key = await enrol(DESK);
});

afterEach(async () => {
  await world.close();
  rmSync(world.dataDir, { recursive: true });
});

const visit = (from: string): Visit => ({
  party: { id: new URL(world.origin).hostname, origins: [world.origin] },
  from,
});

async function enrol(from: string): Promise<SoftwareAuthenticator> {
  const { logins } = world.authorizer;
  const invitation = logins.invite("alice", "admin");
  const made = new SoftwareAuthenticator(world.origin);
  const asked = (await logins.beginEnrolment(invitation, visit(from))) as Record<string, unknown>;
  await logins.enrol(made.create(asked), invitation, visit(from));
  return made;
}

async function login(from: string): Promise<void> {
  const { logins } = world.authorizer;
  const asked = (await logins.beginLogin(visit(from))) as Record<string, unknown>;
  await logins.login(key.get(asked), visit(from));
}

/** The alarms that the operator monitor raises from all events reported to it. */
function alarms(): readonly (string | undefined)[] {
  const watch = new OperatorWatch();
  return world.signs.map((sign) => watch.sign(sign, world.nowMs)?.rule).filter(Boolean);
}

test("a credential used elsewhere while its session is open raises an alarm", async () => {
  await login(ELSEWHERE);
  assert.deepEqual(alarms(), ["sessions"]);
});

test("logging in again from the same place, after a logout elsewhere, or with a new phone is no threat", async () => {
  await login(DESK);
  await login(DESK);
  world.authorizer.logins.logout(world.authorizer.logins.sessions.list(world.nowMs)[0]);
  await login("10.0.0.8");
  await enrol("10.0.0.9");
  assert.deepEqual(alarms(), []);
});

test("break-glass is shared: use from two places is no threat", async () => {
  const { passphrase, code } = await world.breakGlass();
  for (const from of [DESK, ELSEWHERE]) {
    await world.authorizer.logins.breakIn(passphrase, code(), visit(from));
    world.nowMs += 60_000;
  }
  assert.deepEqual(alarms(), []);
});
