// Ordinary HTTP services as the members of a remote kind.
import { gzipSync } from "node:zlib";
import { afterAll, assert, beforeAll, beforeEach, expect, test } from "vitest";
import { serveMesh } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";
import type { MeshWithKinds } from "../../index.ts";
import * as kinds from "../agents/twin-kinds.mjs";
import { createMesh, until } from "../support/mesh.ts";
import { answer, MockService } from "../support/mock-service.ts";

const auth = new MockService();
const vision = new MockService();
/** One origin with several members behind it. */
const proxy = new MockService();
const late = new MockService();
let mesh: MeshWithKinds;

const service = (key: string, options?: object) => mesh.get("service", key, options);
const stateOf = (key: string) =>
  mesh.agents().find(({ agentId }) => agentId === `service:${key}`)?.operationalState;
const untilUp = (key: string) => until(`${key} is up`, () => stateOf(key) === "active");
const untilDown = (key: string) => until(`${key} is down`, () => stateOf(key) === "offline");
const failure = (call: Promise<unknown>) => call.then(assert.fail, (error) => error);

beforeAll(async () => {
  await Promise.all([auth, vision, proxy, late].map((each) => each.start()));
  await late.stop();
  const members = {
    auth: auth.url,
    vision: {
      url: `${vision.url}/v1/?tenant=7`,
      health: "/ready?deep=1",
      headers: { "X-Api-Key": "s3cret" },
      capabilities: ["inference"],
      impedanceClass: "CLASS_D_GPU",
      tags: { room: "lab" },
    },
    left: `${proxy.url}/left`,
    right: `${proxy.url}/right`,
    late: late.url,
  };
  mesh = await createMesh({
    remoteKinds: { service: { http: { health: "/health", members } } },
    heartbeatMs: 300,
    workers: 1,
    watchdogMs: 60_000,
    log: "silent",
  });
});

afterAll(async () => {
  await mesh?.stop({ deadlineMs: 200 });
  await Promise.all([auth, vision, proxy, late].map((each) => each.stop()));
});

beforeEach(async () => {
  for (const each of [auth, vision, proxy, late]) {
    const { onProbe, onPost } = new MockService();
    Object.assign(each, { onProbe, onPost }).posts.length = 0;
  }
  await Promise.all(["auth", "vision", "left", "right"].map(untilUp));
});

test("an ask that times out does not take a service for a device without a key", async () => {
  await using server = await serveMesh(mesh, { tokenRole: "operate" });
  const response = await fetch(`${server.origin}/v1/commands/ask`, {
    method: "POST",
    headers: { authorization: `Bearer ${server.token}`, "content-type": "application/json" },
    body: JSON.stringify({ address: "service:late", message: "reload", timeout: "200ms" }),
  });
  expect(await response.json()).toMatchObject({ state: 0, device: "offline" });
});

test("a call is a POST of its argument, with a key of its own", async () => {
  assert.deepEqual(await service("auth").reload({ version: 7 }), { version: 7 });
  assert.isUndefined(await service("auth")["cache/flush"]());
  const [first, second] = auth.posts;
  assert.include(first, { url: "/reload", body: '{"version":7}' });
  assert.equal(first.headers["content-type"], "application/json");
  assert.include(second, { url: "/cache/flush", body: "" });
  assert.notProperty(second.headers, "content-type");
  assert.match(`${first.headers["idempotency-key"]}`, /^"[\w-]{22}"$/);
  assert.notEqual(first.headers["idempotency-key"], second.headers["idempotency-key"]);
  assert.equal(auth.probes[0].url, "/health");
});

test("a member has its own path, health, headers, tags, capabilities and class", async () => {
  await service("vision").classify("cat");
  assert.equal(vision.posts[0].url, "/v1/classify?tenant=7");
  assert.equal(vision.probes[0].url, "/v1/ready?tenant=7&deep=1");
  for (const { headers } of [vision.posts[0], vision.probes[0]])
    assert.equal(headers["x-api-key"], "s3cret");
  assert.notProperty(auth.probes[0].headers, "x-api-key");
  const tagged = await mesh.all("service", { where: { room: "lab" } }).flush(1);
  assert.deepEqual([...tagged.values], [["vision", 1]]);
  const rows = mesh.select("service:vision");
  assert.lengthOf(rows, 1);
  assert.deepEqual(mesh.select("CLASS_D_GPU"), rows);
  assert.isEmpty(mesh.select("CLASS_A_EDGE"));
  const listed = mesh.agents().find(({ agentId }) => agentId === "service:vision");
  assert.deepEqual(listed.capabilities, ["inference"]);
  assert.notProperty(listed, "isUnclassified");
  assert.isTrue(mesh.agents({ within: "service:auth" })[0].isUnclassified);
  assert.isEmpty(mesh.agents({ class: "CLASS_A_EDGE" }));
});

test.each([
  ["text/plain", "1.10", "1.10"],
  ["text/plain", '{"a":1}', { a: 1 }],
  ["text/plain", "[ok] done", "[ok] done"],
  ["application/problem+json; charset=utf-8", "1.10", 1.1],
  ["application/json", '{"state":-1,"error":"x"}', { state: -1, error: "x" }],
])("a 2xx of %s with %s resolves", async (type, body, value) => {
  auth.onPost = (response) => response.writeHead(202, { "content-type": type }).end(body);
  assert.deepEqual(await service("auth").version(), value);
});

test.each([
  [302, "MESH_SERVICE_ERROR"],
  [400, "MESH_SERVICE_ERROR"],
  [409, "MESH_CONFLICT"],
  [422, "MESH_SERVICE_ERROR"],
  [429, "MESH_SERVICE_UNAVAILABLE"],
  [500, "MESH_SERVICE_ERROR"],
  [503, "MESH_SERVICE_UNAVAILABLE"],
])("%i rejects the call with %s, and is sent once", async (status, code) => {
  auth.onPost = answer(status, { why: "private" });
  const error = await failure(service("auth").reload());
  assert.include(error, { code, status });
  assert.equal(
    JSON.stringify([error, error.message]).includes("private"),
    ![302, 409].includes(status),
  );
  assert.lengthOf(auth.posts, 1);
});

test.each([
  [{ "content-type": "text/plain; charset=ISO-8859-1" }, Buffer.from("café", "latin1"), "café"],
  [{ "content-encoding": "gzip" }, gzipSync('{"a":1}'), { a: 1 }],
])("a body with %j is decoded", async (headers, body, value) => {
  auth.onPost = (response) => response.writeHead(200, headers).end(body);
  assert.deepEqual(await service("auth").read(), value);
});

test.each([
  [{ "content-type": "image/png" }, "is not text", Buffer.from("89504e47", "hex")],
  [{ "content-type": "text/plain" }, "is not text", Buffer.from("café!", "latin1")],
  [{ "content-type": "application/json" }, "is not the JSON", '{"a":'],
  [{ "content-encoding": "gzip" }, "is not the gzip", "plain"],
  [{ "content-encoding": "gzip" }, "is longer than", gzipSync(Buffer.alloc(2 ** 25))],
])("a call whose answer has %j and %s says that it has run", async (headers, problem, body) => {
  auth.onPost = (response) => response.writeHead(200, headers).end(body);
  assert.include(
    (await failure(service("auth").read())).message,
    `has run, but its answer ${problem}`,
  );
});

test("an error shows no secret that its service quotes, even where the quote ends", async () => {
  vision.onPost = (response, { headers }) =>
    response.writeHead(401).end(`${"x".repeat(196)} ${headers["x-api-key"]}`);
  assert.match((await failure(service("vision").classify())).message, /x \*\*\*$/);
  assert.notInclude(JSON.stringify(await mesh.why("service:vision")), "s3c");
});

test("no POST uses a connection that its server could be closing", async () => {
  const sockets = new Set();
  const requests: boolean[] = [];
  auth.onProbe = (response) => sockets.add(response.socket) && response.end();
  auth.onPost = (response) => {
    requests.push(sockets.has(response.socket));
    sockets.add(response.socket);
    response.writeHead(200, { connection: "keep-alive" }).end();
  };
  await until("a probe has left a connection", () => sockets.size > 0);
  for (let i = 0; i < 20; i++) await service("auth").work();
  assert.deepEqual(requests, Array(20).fill(false));
});

test("a server that answers its probes with 501 is up", async () => {
  auth.onProbe = answer(501);
  const { length } = auth.probes;
  await until("four probes", () => auth.probes.length >= length + 4);
  await untilUp("auth");
});

test("messages about a service do not call it a device", async () => {
  await expect(mesh.why("service:auht")).rejects.toThrow("remoteKinds.service.http.members");
  expect(() => service("auth", { idempotencyKey: "k" })).toThrow("service stores no results");
});

test("a task waits while all its services are down", async () => {
  vision.onProbe = answer(500);
  await untilDown("vision");
  const options = { requiresCapabilities: ["inference"] };
  const brief = await failure(mesh.any("service", { ...options, timeoutMs: 50 }).classify(0));
  assert.match(brief.message, /did not run/);
  const task = mesh.any("service", options).classify(1);
  vision.onProbe = answer(200);
  assert.equal(await task, 1);
  const nobody = await failure(mesh.delegate("work", { to: "service:auth", ...options }));
  assert.equal(nobody.code, "MESH_NO_CAPABLE_AGENT");
});

test("all reports each failure with its status", async () => {
  auth.onPost = answer(502);
  vision.onPost = answer(409);
  const { outcomes, conflict } = await mesh.all("service", { windowMs: 10_000 }).flush();
  expect(outcomes.get("auth")).toMatchObject({
    error: { code: "MESH_SERVICE_ERROR", status: 502 },
  });
  expect(outcomes.get("vision")).toMatchObject({ error: { code: "MESH_CONFLICT" } });
  assert.equal(conflict, 1);
});

test("a task that one service turns away goes to another, and one that fails is sent once", async () => {
  auth.onPost = vision.onPost = answer(503);
  proxy.onPost = (response, request) =>
    answer(request.url === "/right/work" ? 200 : 429, "done")(response, request);
  assert.equal(await mesh.any("service").work(), "done");
  vision.onPost = answer(500);
  const failed = mesh.any("service", { requiresCapabilities: ["inference"] }).classify();
  assert.include(await failure(failed), { code: "MESH_SERVICE_ERROR", status: 500 });
  assert.lengthOf(
    vision.posts.filter(({ url }) => url.includes("classify")),
    1,
  );
});

test("bad requests cut nobody off", async () => {
  auth.onPost = answer(400);
  for (let i = 0; i < 12; i++) await failure(service("auth").bad());
  auth.onPost = answer(200, "fine");
  assert.equal(await service("auth").good(), "fine");
});

test("an action's name cannot leave the member's URL", async () => {
  const names = [
    "..",
    "../right/x",
    "a/../..",
    "%2e%2e/x",
    "..;/x",
    "..\\x",
    "/x",
    "x?y",
    "x#y",
    "",
  ];
  for (const name of names) {
    const error = await failure(service("left")[name]());
    assert.match(error.message, /action: expected/, name);
  }
  assert.match((await failure(service("left").two(1, 2))).message, /at most one/);
  assert.isEmpty(proxy.posts);
});

test("a name that is no member is refused, and is not listed", async () => {
  for (const key of ["atuh", "constructor"]) {
    const error = await failure(service(key).reload());
    assert.equal(error.code, "MESH_UNKNOWN_ACTOR");
    await until("it has left", () => stateOf(key) === undefined);
  }
});

test("a request that may have arrived is not sent again", async () => {
  auth.onPost = (response) => response.destroy();
  assert.equal((await failure(service("auth").charge())).code, "MESH_CALL_UNCERTAIN");
  assert.lengthOf(auth.posts, 1);
});

test("a request outlasts its service's being down", async () => {
  let finish: () => void;
  auth.onPost = (response, request) => {
    finish = () => answer(200, "done")(response, request);
    auth.onProbe = answer(500);
  };
  const call = service("auth").work();
  await until("it has the request", () => auth.posts.length > 0);
  await untilDown("auth");
  finish();
  auth.onProbe = answer(200);
  assert.equal(await call, "done");
  assert.lengthOf(auth.posts, 1);
});

test("a service that has never been up is listed, and its calls wait for it", async () => {
  assert.equal(stateOf("late"), "offline");
  const { skippedBy, ready } = await mesh.all("service").flush();
  assert.deepEqual({ skippedBy, ready }, { skippedBy: { offline: 1 }, ready: 4 });
  const call = service("late").reload(1);
  await late.start();
  assert.equal(await call, 1);
  await late.stop();
  await untilDown("late");
});

test("one-way calls to a service that has just died wait for it, in order", async () => {
  await auth.stop();
  for (const n of [1, 2, 3]) await service("auth", { oneWay: true }).note(n);
  await untilDown("auth");
  await auth.start();
  await until("all have arrived", () => auth.posts.length === 3);
  expect(auth.posts.map(({ body }) => body)).toEqual(["1", "2", "3"]);
});

test("a hung service takes no connection of a neighbour behind the same origin", async () => {
  proxy.onPost = (response, request) =>
    request.url.startsWith("/left") || answer(200, "here")(response, request);
  const hung = mesh.all("service", { at: "in 500ms", windowMs: 100 }).flush();
  await until("it hangs", () => proxy.posts.some(({ url }) => url === "/left/flush"));
  assert.equal(await service("right").ping(), "here");
  assert.equal((await hung).outcomes.get("left").status, "transit");
  assert.equal(stateOf("right"), "active");
});

test("the listed time covers the whole request, and follows a change within five answers", async () => {
  const listedMs = () => mesh.agents({ within: "service:vision" })[0].currentProcessingMs;
  await service("vision").work();
  vision.onPost = (response, request) => setTimeout(() => answer(200)(response, request), 600);
  for (let i = 0; i < 5; i++) await service("vision").work();
  // Less a probe's round trip, which is under 80 % of a heartbeat.
  assert.isAbove(listedMs(), 300);
});

test("a 5xx lowers the reliability, and a 4xx does not", async () => {
  const reliability = () => mesh.agents({ within: "service:right" })[0].reliabilityScore;
  const before = reliability();
  proxy.onPost = answer(404);
  await failure(service("right").work());
  assert.isAtLeast(reliability(), before);
  proxy.onPost = answer(500);
  await failure(service("right").work());
  await until("it is lower", () => reliability() < before);
});

test("all sends nothing before its requests are due", async () => {
  const result = await mesh.all("service", { at: "in 1500ms", windowMs: 10_000 }).flush("now");
  assert.include(result, { ready: 4, skipped: 1 });
  const posts = [...auth.posts, ...vision.posts, ...proxy.posts];
  assert.lengthOf(posts, 4);
  // Half of a probe's round trip, which is under 80 % of a heartbeat.
  for (const { atMs } of posts) assert.isAbove(atMs, result.arrivalMs - 300);
});

test("testMesh says what to do instead of using services", async () => {
  const remoteKinds = { service: { http: { members: { auth: auth.url } } } };
  await expect(testMesh({ kinds, remoteKinds })).rejects.toThrow("let mesh.join() stand in");
});
