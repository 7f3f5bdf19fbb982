// What becomes of services and their requests when a worker or the mesh restarts.
import { cpSync } from "node:fs";
import { basename } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { tellCommand } from "../../dist/console/catalog/message-commands.js";
import { joinMesh } from "../../dist/features/client/node.js";
import { serveMesh } from "../../dist/index.js";
import { createMesh, until } from "../support/mesh.ts";
import { answer, MockService } from "../support/mock-service.ts";
import { kindsModule, temporaryDirectory } from "../support/named.ts";

async function mock(): Promise<MockService> {
  const server = await new MockService().start();
  onTestFinished(() => server.stop());
  return server;
}

async function start(members: object, options = {}, kind = {}) {
  const mesh = await createMesh({
    remoteKinds: { service: { ...kind, http: { members } } },
    heartbeatMs: 500,
    maxActive: 64,
    workers: 1,
    watchdogMs: 60_000,
    log: "silent",
    ...options,
  });
  onTestFinished(() => mesh.stop({ deadlineMs: 0 }));
  return mesh;
}

test("after a worker's death, a request that may have arrived fails, and the others are sent once", async () => {
  const auth = await mock();
  const mesh = await start({ auth: auth.url });
  const { worker } = await mesh.inspect("service:auth");
  auth.onPost = (response, request) =>
    request.url === "/charge" || answer(200, 1)(response, request);
  const charge = mesh
    .get("service", "auth")
    .charge()
    .catch((error) => error);
  const queued = mesh.get("service", "auth").queued();
  await until("it has arrived", () => auth.posts.length === 1);
  await mesh.kill(worker);
  expect((await charge).code).toBe("MESH_CALL_UNCERTAIN");
  expect(await queued).toBe(1);

  const timed = mesh.all("service", { at: "in 3s", windowMs: 30_000 }).flush();
  await mesh.kill(worker);
  const { ready, failed } = await timed;
  // On a slow machine, the worker may die just as the request is under way.
  expect(ready + failed).toBe(1);
  expect(auth.posts.map(({ url }) => url)).toEqual(["/charge", "/queued", "/flush"]);
});

/** The files of a running mesh are what a crash leaves. */
function copyAsCrash(dataDir: string, to: string): void {
  cpSync(dataDir, to, { recursive: true, filter: (path) => !/lock/.test(basename(path)) });
}

test.each(["stop", "crash"])(
  "after a %s, the one-way calls that were not sent are sent",
  async (how) => {
    const auth = await mock();
    const [dataDir, crashed] = [temporaryDirectory(), temporaryDirectory()];
    auth.onPost = (response, request) => request.body === "1" || answer(200)(response, request);
    const first = await start({ auth: auth.url }, { dataDir, control: false });
    for (const n of [1, 2, 3]) await first.get("service", "auth", { oneWay: true }).note(n);
    await until("the first hangs", () => auth.posts.length === 1);
    copyAsCrash(dataDir, crashed);
    await first.stop({ deadlineMs: 0 });
    const second = await start(
      { auth: auth.url },
      { dataDir: how === "crash" ? crashed : dataDir },
    );
    await second.get("service", "auth").note(4);
    expect(auth.posts.map(({ body }) => body)).toEqual(["1", "2", "3", "4"]);
    await until("dead letters", () => second.deadLetters.list().length === 1);
    expect(second.deadLetters.list()[0].reason).toBe("uncertain");
  },
);

test("a direct call that is under way at a stop rejects with MESH_STOPPED", async () => {
  const auth = await mock();
  auth.onPost = () => {};
  const mesh = await start({ auth: auth.url });
  const charge = mesh
    .get("service", "auth")
    .charge()
    .catch((error) => error.code);
  await until("it has arrived", () => auth.posts.length === 1);
  await mesh.stop({ deadlineMs: 0 });
  expect(await charge).toBe("MESH_STOPPED");
});

const CALLER = `export const caller = defineKind({ state: () => ({}), actions: {
  async call(ctx, way) {
    await ctx.step("think", () => 1);
    const request = {
      first: () => ctx.get("service", "a").first(),
      get: () => ctx.get("service", "a").get(),
      task: () => ctx.delegate(["service", "task"], { to: "service:a" }).then(({ answer }) => answer.value),
      all: () => ctx.all("service").all().then(({ outcomes }) =>
        ["a", "b"].map((key) => outcomes.get(key).value ?? outcomes.get(key).error.code)),
    }[way]();
    ctx.state.result = await request.catch(({ code }) => code);
  },
  async late(ctx, url) {
    await ctx.step("wait", async () => void (await fetch(url, { method: "POST" })));
    ctx.state.result = await ctx.all("service").late().then(({ ready }) => ready, ({ code }) => code);
  },
  result: (ctx) => ctx.state.result,
} });`;

async function resultOf(mesh, key: string): Promise<unknown> {
  const result = () => mesh.get("caller", key).result();
  await until(`${key} has ended`, async () => (await result()) !== undefined);
  return result();
}

test.each(["stop", "crash"])(
  "after a %s, a run's request is uncertain only where it was sent",
  async (how) => {
    const [a, b] = [await mock(), await mock()];
    a.onPost = b.onPost = () => {};
    const [dataDir, crashed] = [temporaryDirectory(), temporaryDirectory()];
    const members = { a: a.url, b: b.url };
    const options = { kinds: kindsModule(CALLER), control: false, heartbeatMs: 5000 };
    const first = await start(members, { ...options, dataDir });
    await first.get("caller", "first", { oneWay: true }).call("first");
    await until("a hangs", () => a.posts.length === 1);
    const ways = ["get", "task", "all"];
    for (const way of ways) await first.get("caller", way, { oneWay: true }).call(way);
    await until("b hangs", () => b.posts.length === 1);
    await until("the task is assigned", () => first.tasks.list().length === 1);
    copyAsCrash(dataDir, crashed);
    await first.stop({ deadlineMs: 0 });

    a.onPost = b.onPost = answer(200, "done");
    const second = await start(members, {
      ...options,
      dataDir: how === "crash" ? crashed : dataDir,
    });
    expect(await resultOf(second, "first")).toBe("MESH_CALL_UNCERTAIN");
    expect(await resultOf(second, "get")).toBe("done");
    expect(await resultOf(second, "task")).toBe("done");
    expect(await resultOf(second, "all")).toEqual(["done", "MESH_CALL_UNCERTAIN"]);
    expect(a.posts.map(({ url }) => url).sort()).toEqual(["/all", "/first", "/get", "/task"]);
    expect(b.posts).toHaveLength(1);
  },
);

test("a run's all that begins during a graceful stop is sent after the restart", async () => {
  const [auth, gate] = [await mock(), await mock()];
  const options = { kinds: kindsModule(CALLER), dataDir: temporaryDirectory(), heartbeatMs: 5000 };
  const first = await start({ auth: auth.url }, options);
  const stopped = new Promise((resolve) => {
    gate.onPost = async (response) => {
      resolve(first.stop({ deadlineMs: 3_600_000 }));
      await until("it stops", () => first.status().state === "stopping");
      response.end();
    };
  });
  await first.get("caller", "late", { oneWay: true }).late(gate.url);
  await stopped;
  expect(auth.posts).toEqual([]);
  expect(await resultOf(await start({ auth: auth.url }, options), "late")).toBe(1);
  expect(auth.posts).toHaveLength(1);
});

const PLANNER = `export const planner = defineKind({ state: () => ({}), actions: {
  async plan(ctx, kind, idempotent) {
    await ctx.step("think", () => 1);
    const task = ctx.delegate([kind, "work", 1], { to: kind + ":*", idempotent });
    ctx.state.result = await task.then(({ answer }) => answer.value, ({ code }) => code);
  },
  async online(ctx) {
    ctx.state.result = (await ctx.all("service").flush()).ready;
  },
  result: (ctx) => ctx.state.result,
} });
export const clerk = defineKind({ state: () => ({}), actions: {
  work: (ctx, n) => (ctx.state.n = n),
} });`;

test("a run's task outlasts a restart, and waits for a service or device that comes later", async () => {
  const auth = await mock();
  auth.onProbe = answer(503);
  const remoteKinds = { service: { http: { members: { auth: auth.url } } }, lamp: {} };
  const options = { dataDir: temporaryDirectory(), kinds: kindsModule(PLANNER), remoteKinds };
  const plans = ["service", "lamp", "clerk"].flatMap((kind) =>
    [true, false].map((idempotent) => ({ kind, idempotent, key: `${kind}-${idempotent}` })),
  );
  const plan = async (mesh, some) => {
    for (const { key, kind, idempotent } of some)
      await mesh.get("planner", key, { oneWay: true }).plan(kind, idempotent);
  };
  const first = await start({}, options);
  await first.get("clerk", "stored").work(0);
  await plan(first, plans.slice(0, 4));
  await until("the tasks wait", () => first.status().tasks?.waiting === 4);
  // The test times out if the stop waits for them.
  await first.stop({ deadlineMs: 3_600_000 });

  const second = await start({}, options);
  await until("they wait again", () => second.status().tasks?.waiting === 4);
  await plan(second, plans.slice(4));
  auth.onProbe = answer(200);
  const server = await serveMesh(second, { port: 0 });
  onTestFinished(() => server.close());
  const { joinToken } = second.devices.kinds.get("lamp");
  const lamp = await joinMesh({
    url: server.origin,
    kind: "lamp",
    key: "porch",
    joinToken,
    keyStore: new Map(),
    actions: { work: (_, n) => n },
    onStatus() {},
  });
  onTestFinished(() => lamp.close());
  const results = () => Promise.all(plans.map(({ key }) => second.get("planner", key).result()));
  await until("all have ended", async () => !(await results()).includes(undefined));
  expect(await results()).toEqual(plans.map(() => 1));
});

test("an action's all during the start waits for the first probes", async () => {
  const [fast, slow] = [await mock(), await mock()];
  slow.onProbe = (response) => setTimeout(() => response.end(), 300);
  const options = { kinds: kindsModule(PLANNER), heartbeatMs: 5000 };
  const mesh = await start({ fast: fast.url, slow: slow.url }, options, { twin: "planner" });
  const result = () => mesh.get("planner", "fast").result();
  await until("it has ended", async () => (await result()) !== undefined);
  expect(await result()).toBe(2);
});

test("the command tell outlasts a stop, and a twin hears only of its service's own state", async () => {
  const [up, down, gone] = [await mock(), await mock(), await mock()];
  const kinds = new URL("../agents/twin-kinds.mjs", import.meta.url);
  const options = { kinds, dataDir: temporaryDirectory(), heartbeatMs: 1500 };
  const members = {
    up: up.url,
    down: down.url,
    gone: gone.url,
    tls: up.url.replace("http", "https"),
  };
  const first = await start(members, options, { twin: "twin" });
  const heardLast = (mesh, key, word) =>
    until(`${key} is ${word}`, async () => (await mesh.get("twin", key).log()).at(-1) === word);
  for (const key of ["up", "down", "gone"]) await heardLast(first, key, "online");
  down.onProbe = answer(503);
  await heardLast(first, "down", "offline");
  await until("the wrong scheme is explained", async () =>
    JSON.stringify(await first.why("service:tls")).includes("does not speak TLS"),
  );
  const context = { mesh: first, signal: new AbortController().signal };
  for (const message of ["job 1", { plain: 2 }]) {
    const told = await tellCommand.run(context, { address: "service:down", message });
    expect(told.status).toBe("accepted");
  }
  await first.stop();
  expect(down.posts).toEqual([]);

  down.onProbe = answer(200);
  await gone.stop();
  const second = await start(members, options, { twin: "twin" });
  await until("both have arrived", () => down.posts.length === 2);
  expect(down.posts.map(({ body }) => body)).toEqual(["1", '{"plain":2}']);
  await heardLast(second, "gone", "offline");
  const heard = () => second.get("twin", "up").log();
  await until("the first probe", async () => (await heard()).length > 1);
  expect(await heard()).toEqual(["online", "online"]);
});

test("adding and removing members changes nothing for the others", async () => {
  const { url } = await mock();
  const dataDir = temporaryDirectory();
  const kept = { url, tags: { room: "lab" }, capabilities: ["inference"] };
  const first = await start({ old: url, kept }, { dataDir });
  await first.devices.tags.set("service:kept", { rack: 7 });
  const { sectorId } = first.agents({ within: "service:kept" })[0];
  await first.stop();

  const second = await start({ added: { url, capabilities: ["cache"] }, kept }, { dataDir });
  expect(second.agents({ within: "service:kept" })).toMatchObject([
    { sectorId, capabilities: ["inference"] },
  ]);
  expect(await second.devices.tags.get("service:kept")).toEqual({ room: "lab", rack: 7 });
  const found: string[] = [];
  for await (const { key } of second.find("service")) found.push(key);
  expect(found.sort()).toEqual(["added", "kept"]);
  await expect(second.get("service", "old").ping()).rejects.toThrow("expected a member");
  const { outcomes } = await second.all("service").ping();
  expect([...outcomes.keys()].sort()).toEqual(["added", "kept"]);
});

test("a twin hears of its service, which stays listed past idleMs and accepts no join", async () => {
  const auth = await mock();
  const kinds = new URL("../agents/twin-kinds.mjs", import.meta.url);
  const mesh = await start({ auth: auth.url }, { kinds }, { twin: "twin", idleMs: 100 });
  const heard = () => mesh.get("twin", "auth").log();
  await until("online", async () => (await heard()).length === 1);
  auth.onProbe = answer(503);
  await until("offline", async () => (await heard()).length === 2);
  expect(await heard()).toEqual(["online", "offline"]);
  const { length } = auth.probes;
  const isListed = () => void expect(mesh.named.rowOf("service:auth")).toBeGreaterThanOrEqual(0);
  await until("four more heartbeats", () => isListed() || auth.probes.length >= length + 4);

  const server = await serveMesh(mesh, { port: 0 });
  onTestFinished(() => server.close());
  const { joinToken } = mesh.devices.kinds.get("service");
  const device = {
    url: server.origin,
    kind: "service",
    key: "auth",
    joinToken,
    keyStore: new Map(),
  };
  await expect(joinMesh({ ...device, onStatus() {} })).rejects.toThrow("nothing can join it");
});

test("a stored dead letter with the reason uncertain opens, and is not sent by itself", async () => {
  const [auth, dataDir] = [await mock(), temporaryDirectory()];
  cpSync(new URL("../fixtures/uncertain-letter", import.meta.url), dataDir, { recursive: true });
  const mesh = await start({ auth: auth.url }, { dataDir });
  expect(mesh.deadLetters.list()).toMatchObject([
    { reason: "uncertain", message: ["service:auth", "charge", { cents: 500 }] },
  ]);
  await mesh.get("service", "auth").ping();
  expect(auth.posts.map(({ url }) => url)).toEqual(["/ping"]);
});
