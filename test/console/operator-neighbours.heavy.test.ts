// Clients that share an operator's address, have their cookie, or were an operator until a moment ago.
import { rmSync } from "node:fs";
import { request } from "node:http";
import { afterEach, assert, beforeEach, test } from "vitest";
import { OperatorWorld } from "../support/operator-world.ts";

let world: OperatorWorld;

beforeEach(async () => {
  world = await OperatorWorld.open();
});

afterEach(async () => {
  await world.close();
  rmSync(world.dataDir, { recursive: true });
});

/** The status that a cookie gets from another address of this machine. */
function statusElsewhere(cookie: string): Promise<number | undefined> {
  const url = new URL("/v1/commands/status", world.server.origin);
  return new Promise((resolve, reject) => {
    const sent = request(url, { localAddress: "127.0.0.2", headers: { cookie } }, (response) => {
      response.resume();
      resolve(response.statusCode);
    });
    sent.on("error", reject);
    sent.end();
  });
}

test("a cookie from another address ends its session, and its operator logs in again", async () => {
  const { key, cookie } = await world.enrol("alice", "admin");
  assert.equal(await statusElsewhere(cookie), 401);
  const { status, message } = await world.run("status", {}, { cookie });
  assert.equal(status, 401);
  assert.match(message, /was used from another address: log in again/);
  await world.login(key);
  // This is not use from two places at once, so no operator is suspended.
  const told = world.signs.map(({ sign }) => sign);
  assert.deepEqual(told, ["login", "logout", "login"]);
});

test("a session's pending requests end with it, unanswered", async () => {
  const { cookie } = await world.enrol("alice", "admin");
  let begin = (): void => {};
  const begun = new Promise<void>((resolve) => {
    begin = resolve;
  });
  const freeze = (): Promise<never> => {
    begin();
    return new Promise(() => {});
  };
  Object.assign(world.fake.mesh, { freeze });
  const reply = world.run("freeze", {}, { cookie });
  await begun;
  world.authorizer.logins.sessions.kill("alice", world.nowMs);
  const { status, message } = await reply;
  assert.equal(status, 401);
  assert.match(message, /was killed/);
});

test("an operator removed while their signature is being verified is not admitted", async () => {
  const { key, cookie } = await world.enrol("alice", "admin");
  const { logins } = world.authorizer;
  const visit = { party: { id: "localhost", origins: [world.origin] }, from: "127.0.0.1" };
  const login = logins.login(key.get((await logins.beginLogin(visit)) as object), visit);
  await logins.remove("alice");
  assert.match(String(await login.catch(String)), /it is not enrolled here/);
  assert.isEmpty(logins.sessions.list(world.nowMs));
  assert.equal((await world.run("status", {}, { cookie })).status, 401);
});

test("a session killed while a signature is being verified does not act on the signature", async () => {
  const { key, cookie } = await world.enrol("alice", "admin");
  const { logins } = world.authorizer;
  const args = { target: "worker-1" };
  const assertion = await world.stepUp(key, cookie, "kill", args);
  const at = { from: "127.0.0.1", seesBrowser: true };
  const session = logins.sessionOf(cookie.split("=")[1], true, at);
  const party = { id: "localhost", origins: [world.origin] };
  const { stepUp } = logins.callerOf(session, { face: "http", from: at.from, party }, assertion);
  if (stepUp === "waived") assert.fail();
  const signed = stepUp({ command: "kill", args });
  logins.sessions.kill("alice", world.nowMs);
  assert.match(String(await signed.catch(String)), /was killed/);
});

test("failed requests without a credential do not lock out others at the same address", async () => {
  const { key } = await world.enrol("alice", "admin");
  const { passphrase, code } = await world.breakGlass();
  for (let tries = 0; tries < 30; tries++) {
    await world.ask("/v1/login", { body: { assertion: {} } });
    const guess = { passphrase: "x".repeat(300), code: "000000" };
    await world.ask("/v1/login/break-glass", { body: guess });
  }
  assert.equal((await world.ask("/v1/login", { body: { assertion: {} } })).status, 429);
  await world.login(key);
  const body = { passphrase, code: code() };
  assert.equal((await world.ask("/v1/login/break-glass", { body })).status, 200);
});
