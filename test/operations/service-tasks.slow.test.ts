// Tasks for HTTP servers that refuse them, as named services and behind the `http` adapter.
import { expect, onTestFinished, test } from "vitest";
import { createMesh, until } from "../support/mesh.ts";
import { answer, MockService } from "../support/mock-service.ts";
import { kindsModule, temporaryDirectory } from "../support/named.ts";

async function mock(): Promise<MockService> {
  const service = await new MockService().start();
  onTestFinished(() => service.stop());
  return service;
}

const PLANNER = `export const planner = defineKind({ state: () => ({}), actions: {
  async plan(ctx) {
    await ctx.step("think", () => 1);
    const { answer } = await ctx.delegate("work", { to: "service:*" });
    return (ctx.state.result = answer.value);
  },
  call: (ctx) => ctx.get("service", "a", { timeoutMs: 50 }).work().catch(({ message }) => message),
  result: (ctx) => ctx.state.result,
} });`;

async function startServices(services: Record<string, MockService>, options = {}) {
  const members = Object.fromEntries(Object.entries(services).map(([key, { url }]) => [key, url]));
  const mesh = await createMesh({
    kinds: kindsModule(PLANNER),
    remoteKinds: { service: { http: { members } } },
    workers: 1,
    maxActive: 64,
    log: "silent",
    ...options,
  });
  onTestFinished(() => mesh.stop({ deadlineMs: 0 }));
  const count = Object.keys(members).length;
  await until("all are up", () => mesh.tasks.forecast("service:*").all.available === count);
  return mesh;
}

test("a service that has not begun a task loses it to another, and one that may have keeps it", async () => {
  const [a, b] = [await mock(), await mock()];
  const mesh = await startServices({ a, b });
  const any = (options = {}) => mesh.any("service", { timeoutMs: 60_000, ...options });
  b.onPost = answer(200, "b");
  // Each action has no history yet, so that two tasks go to both services.
  for (const status of [503, 429]) {
    a.onPost = answer(status);
    expect(await Promise.all([1, 2].map(() => any()[`task${status}`]()))).toEqual(["b", "b"]);
    expect(a.posts.at(-1)?.url).toBe(`/task${status}`);
  }
  const plans = ["p", "q"].map((key) => mesh.get("planner", key).plan());
  expect(await Promise.all(plans)).toEqual(["b", "b"]);
  a.onPost = answer(500);
  const failed = await Promise.all(
    [1, 2].map(() =>
      any()
        .once()
        .catch(({ status }) => status),
    ),
  );
  expect(failed.toSorted()).toEqual([500, "b"]);
  expect(await Promise.all([1, 2].map(() => any({ idempotent: true }).twice()))).toEqual([
    "b",
    "b",
  ]);
  await a.stop();
  expect(await Promise.all([1, 2].map(() => any().unsent()))).toEqual(["b", "b"]);
  b.onPost = answer(409, "secret");
  await expect(any().disputed()).rejects.toMatchObject({ code: "MESH_CONFLICT" });
});

test("a run's task that a service may have begun is not sent again after a restart", async () => {
  const [a, b] = [await mock(), await mock()];
  a.onPost = b.onPost = () => {};
  const dataDir = temporaryDirectory();
  const first = await startServices({ a, b }, { dataDir });
  await first.get("planner", "p", { oneWay: true }).plan();
  await until("it has arrived", () => a.posts.length + b.posts.length > 0);
  await first.stop({ deadlineMs: 0 });
  a.onPost = b.onPost = answer(200, "again");
  const second = await startServices({ a, b }, { dataDir });
  const { error } = await second.get("planner", "p").result();
  expect(JSON.parse(error).code).toBe("MESH_CALL_UNCERTAIN");
  expect(a.posts.length + b.posts.length).toBe(1);
});

test("a timeout says that its services are down, and whether its request was sent", async () => {
  const a = await mock();
  const mesh = await startServices({ a }, { heartbeatMs: 500 });
  const messageOf = (call: Promise<unknown>) => call.catch(({ message }) => message);
  a.onPost = () => {};
  const service = (timeoutMs: number) => mesh.get("service", "a", { timeoutMs });
  expect(await messageOf(service(50).hang())).toMatch(/it may still have run$/);
  a.onProbe = answer(503);
  await until("it is down", () => mesh.tasks.forecast("service:*").all.available === 0);
  const unsent = /^service:a was down for all of \d+ ms \(timeoutMs\), so work was never sent$/;
  // A call that begins just as the service goes down cannot tell.
  await until("a call says so", async () => unsent.test(await messageOf(service(50).work())));
  await until("an action's call too", async () =>
    unsent.test(await mesh.get("planner", "p").call()),
  );
  expect(await messageOf(mesh.any("service", { timeoutMs: 50 }).work())).toMatch(
    "so it was never sent and did not run; all that can do it are down",
  );
  expect(await mesh.delegate("work", { to: "service:*", timeoutMs: 50 })).toMatchObject({
    tried: [],
    allDown: true,
  });
  expect(a.posts.filter(({ url }) => url === "/work")).toEqual([]);
});

test("an agent of the http adapter hands a task back after a 503, but not after a 502", async () => {
  const server = await mock();
  await using mesh = await createMesh({
    agent: { http: { url: `${server.url}/{address}` } },
    topology: { sectors: 1, clustersPerSector: 1, agentsPerCluster: 2 },
    workers: 1,
    log: "silent",
  });
  const delegate = async (...statuses: number[]) => {
    server.onPost = (...request) => answer(statuses.shift() ?? 200, "done")(...request);
    const { answer: result, tried } = await mesh.delegate("job", { timeoutMs: 60_000 });
    expect(result).toEqual({ state: 1, value: "done" });
    return tried.length;
  };
  expect(await delegate(502, 503)).toBe(1);
  expect(await delegate(503)).toBe(2);
  expect(await delegate(503, 429, 503, 503)).toBe(2);
  expect(mesh.status().restarts.agents).toBe(0);
});
