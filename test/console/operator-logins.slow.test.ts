// An authorized operator's session: login, commands, logout, and the audit trail.
import { once } from "node:events";
import { rmSync } from "node:fs";
import { afterEach, assert, beforeEach, test } from "vitest";
import { WebSocket } from "ws";
import { FEED_PROTOCOL } from "../../console/dashboard/wire.ts";
import { OperatorWorld } from "../support/operator-world.ts";

const AGENT = "sector-1/cluster-1/agent-1";

let world: OperatorWorld;

beforeEach(async () => {
  world = await OperatorWorld.open();
});

afterEach(async () => {
  await world.close();
  rmSync(world.dataDir, { recursive: true });
});

test("repeated failed logins back off longer each time, and a correct one then succeeds", async () => {
  const { key } = await world.enrol("alice", "admin");
  const waits: number[] = [];
  for (let tries = 0; tries < 9; tries++) {
    const { json } = await world.ask("/v1/login/options");
    const assertion = key.get(json, { isVerified: false });
    const { status, message } = await world.ask("/v1/login", { body: { assertion } });
    if (status !== 429) continue;
    const [, seconds] = /try again in (\d+)s/.exec(message) ?? [];
    waits.push(Number(seconds));
    world.nowMs += Number(seconds) * 1_000;
  }
  assert.deepEqual(waits, [1, 2]);
  await world.login(key);
});

test("an authorized operator's command runs, and is logged before and after", async () => {
  const { key, cookie } = await world.enrol("alice", "admin");
  const assertion = await world.stepUp(key, cookie, "kill", { target: "worker-1" });
  const reply = await world.run("kill", { target: "worker-1" }, { cookie, assertion });
  assert.deepEqual(reply.json, { killed: "worker-1" });
  await world.run(
    "tell",
    { address: AGENT, message: { password: "hunter2", text: "go" } },
    { cookie },
  );
  const done = (await world.audit()).filter(({ kind }) => kind === "command");
  assert.deepEqual(
    done.map(({ what, who, role, face, outcome }) => [what, who, role, face, outcome]),
    [
      ["kill", "alice", "admin", "dashboard", "begun"],
      ["kill", "alice", "admin", "dashboard", "done"],
      ["tell", "alice", "admin", "dashboard", "begun"],
      ["tell", "alice", "admin", "dashboard", "done"],
    ],
  );
  assert.equal(done[0].run, done[1].run);
  assert.deepEqual(done[3].args?.message, { password: "•••", text: "go" });
  assert.notInclude(JSON.stringify(await world.audit()), "hunter2");
});

test("the cookie is for the browser only, and no publicly readable data contains a secret", async () => {
  const { cookie, key } = await world.enrol("alice", "admin");
  const { json } = await world.ask("/v1/login/options");
  const response = await fetch(new URL("/v1/login", world.server.origin), {
    method: "POST",
    headers: { "content-type": "application/json", origin: world.server.origin },
    body: JSON.stringify({ assertion: key.get(json) }),
  });
  assert.match(
    response.headers.get("set-cookie") ?? "",
    /^mesh-30k-\d+=[\w-]{43}; Path=\/; HttpOnly; SameSite=Strict; Max-Age=28800$/,
  );
  const token = cookie.split("=")[1];
  assert.notInclude(JSON.stringify(await world.audit()), token);
  const listed = await world.say({ id: 1, command: "sessions", arguments: {} });
  assert.notInclude(JSON.stringify(listed), token);
});

test("a command run by another command needs its own signature, and the refusal names it", async () => {
  const { key, cookie } = await world.enrol("alice", "admin");
  await world.run("poke", {}, { cookie });
  const { status, json } = await world.run("undo", {}, { cookie });
  assert.equal(status, 403);
  const { step } = json.error as { step: { command: string; arguments: object } };
  assert.deepEqual(step, { command: "kill", arguments: { target: "worker-1" } });
  const assertion = await world.stepUp(key, cookie, step.command, step.arguments);
  assert.equal((await world.run("undo", {}, { cookie, assertion })).status, 200);
  assert.notInclude(JSON.stringify(world.signs), "bad-signature");
  // The first undo also counts as an action, although it had no effect.
  assert.deepEqual(
    world.acts.map(({ command }) => command),
    ["poke", "undo", "undo", "kill worker-1"],
  );
});

test("a multi-command request is undone one signature at a time, and none counts as a bad signature", async () => {
  const { key, cookie } = await world.enrol("alice", "admin");
  for (const id of [1, 2, 3, 4]) await world.say({ id, command: "poke", order: "one yes" });
  let assertion: unknown;
  const codes: string[] = [];
  while (codes.at(-1) !== "") {
    const { code, json } = await world.run("undo", {}, { cookie, assertion });
    codes.push(code);
    const { step } = (json.error ?? {}) as { step?: { command: string; arguments: object } };
    if (step === undefined) break;
    assertion = await world.stepUp(key, cookie, step.command, step.arguments);
  }
  assert.deepEqual(codes, [...Array(4).fill("CONSOLE_STEP_UP"), ""]);
  assert.notInclude(JSON.stringify(world.signs), "bad-signature");
});

test("operator monitoring is notified once of every login and session end", async () => {
  const { key, cookie } = await world.enrol("alice", "admin");
  await world.ask("/v1/login", { method: "DELETE", cookie });
  await world.login(key);
  await world.login(key);
  await world.say({ id: 1, command: "sessions", arguments: { action: "kill", which: "alice" } });
  await world.login(key);
  world.nowMs += 15 * 60_000;
  await world.say({ id: 1, command: "sessions", arguments: {} });
  const ofAlice = { name: "alice", origin: "http 127.0.0.1", local: false };
  const told = ["login", "logout", "login", "replaced", "login", "logout", "login", "logout"];
  assert.deepEqual(
    world.signs,
    told.map((sign) => ({ who: ofAlice, sign })),
  );
});

test("sessions end even when that cannot be logged", async () => {
  const { cookie } = await world.enrol("alice", "admin");
  world.authorizer.auditLog?.close();
  world.nowMs += 15 * 60_000;
  // As the server's timer does, where no caller could catch an exception.
  world.authorizer.logins.sessions.sweep(world.nowMs);
  assert.equal((await world.run("status", {}, { cookie })).status, 401);
  assert.equal(world.signs.at(-1)?.sign, "logout");
});

test("a login is valid only for the page: MCP clients need the token", async () => {
  const { cookie } = await world.enrol("alice", "admin");
  const { status, message } = await world.ask("/mcp", { cookie });
  assert.equal(status, 401);
  assert.match(message, /expected a bearer token, got a login/);
});

test("a page that is open when its session ends gets no more data", async () => {
  const { cookie } = await world.enrol("alice", "admin");
  const { origin } = world.server;
  const headers = { cookie, origin };
  const socket = new WebSocket(`${origin.replace("http", "ws")}/v1/feed`, [FEED_PROTOCOL], {
    headers,
  });
  await once(socket, "open");
  const closed = once(socket, "close");
  world.authorizer.logins.sessions.kill("alice", world.nowMs);
  await closed;
});
