// A freeze before T withdraws the acts of outside agents, or says how many it could not stop.
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { joinMesh } from "../../dist/features/client/node.js";
import { serveMesh } from "../../dist/index.js";
import { createMesh, until } from "../support/mesh.ts";
import { say, startOtherSide } from "../support/other-side.ts";

const joinToken = "a-join-token-for-the-tests";
const LEAD_MS = 4000;
/** Time after T in which an act that was not withdrawn would be seen, ms. */
const AFTER_MS = 500;

/** Three valves. `opened` has a key for each act, and `prepared` for each preparation. */
async function valves(options = {}) {
  const remoteKinds = { valve: { joinToken } };
  const mesh = await createMesh({
    remoteKinds,
    maxActive: 64,
    workers: 1,
    log: "silent",
    ...options,
  });
  const server = await serveMesh(mesh, { port: 0 });
  onTestFinished(() => server.close().then(() => mesh.stop({ deadlineMs: 0 })));
  const [prepared, opened] = [[], []];
  const links = await Promise.all(
    ["a", "b", "c"].map((key) =>
      joinMesh({
        url: server.origin,
        kind: "valve",
        key,
        joinToken,
        keyStore: new Map(),
        onStatus() {},
        receive: () => void prepared.push(key),
        act: () => void opened.push(key),
      }),
    ),
  );
  onTestFinished(() => Promise.all(links.map((link) => link.close())));
  /** Resolves when the valves have been told T. */
  async function plan(gather = {}) {
    const atMs = Date.now() + LEAD_MS;
    const result = mesh.cascade(
      { payload: "open", at: new Date(atMs) },
      { strategy: "parallel", windowMs: 30_000, ...gather },
    );
    await until("it is planned", () => mesh.live.operations().length > 0);
    // A device handles its frames in order.
    await mesh.ask({ select: "valve:*" }, "ping", { priority: 3 });
    prepared.length = 0;
    return { result, pastT: () => sleep(atMs + AFTER_MS - Date.now()) };
  }
  return { mesh, links, prepared, opened, plan };
}

test("no device acts while the mesh is frozen, and each acts once after the thaw", async () => {
  const { mesh, opened, plan } = await valves();
  const { result, pastT } = await plan();
  expect((await mesh.freeze()).unstopped).toBeUndefined();
  await pastT();
  expect(opened).toEqual([]);
  await mesh.thaw();
  expect(await result).toMatchObject({ ready: 3, coverage: 1 });
  expect(opened.sort()).toEqual(["a", "b", "c"]);
});

test("a device that has prepared is stopped too, and does not prepare again", async () => {
  const { mesh, links } = await valves();
  await Promise.all(links.map((link) => link.close()));
  const steps = [];
  const server = await serveMesh(mesh, { port: 0 });
  const open = { prepare: () => void steps.push("prepare"), act: () => void steps.push("act") };
  const link = await joinMesh({
    url: server.origin,
    kind: "valve",
    key: "d",
    joinToken,
    keyStore: new Map(),
    onStatus() {},
    actions: { open },
  });
  onTestFinished(() => link.close().then(() => server.close()));
  const atMs = Date.now() + LEAD_MS;
  const result = mesh.all("valve", { at: new Date(atMs), windowMs: 30_000 }).open();
  await until("it has prepared", () => steps.length > 0);
  await mesh.freeze();
  await sleep(atMs + AFTER_MS - Date.now());
  expect(steps).toEqual(["prepare"]);
  await mesh.thaw();
  expect((await result).ready).toBe(1);
  expect(steps).toEqual(["prepare", "act"]);
});

test("after a thaw before T, the devices act at T", async () => {
  const { mesh, opened, plan } = await valves();
  const { result } = await plan();
  await mesh.freeze();
  await mesh.thaw();
  expect(opened).toEqual([]);
  expect((await result).acting.count).toBe(3);
  expect(opened).toHaveLength(3);
});

test("after the window they do not act, until the operation is resumed", async () => {
  const { mesh, opened, plan } = await valves();
  const { result, pastT } = await plan({ windowMs: 100 });
  await mesh.freeze();
  await pastT();
  await mesh.thaw();
  const missed = await result;
  expect([missed.ready, opened]).toEqual([0, []]);
  expect((await missed.resume({ timeoutMs: 30_000 })).ready).toBe(3);
  expect(opened.sort()).toEqual(["a", "b", "c"]);
});

test("an operation that is aborted during the freeze stays undone", async () => {
  const { mesh, opened, plan } = await valves();
  const abort = new AbortController();
  const { result, pastT } = await plan({ signal: abort.signal });
  await mesh.freeze();
  abort.abort();
  await expect(result).rejects.toThrow();
  await pastT();
  await mesh.thaw();
  await mesh.ask({ select: "valve:*" }, "ping");
  await sleep(AFTER_MS);
  expect(opened).toEqual([]);
});

test("the freeze of one device stops only that one, and a pause for a snapshot none", async () => {
  const { mesh, opened, plan } = await valves();
  const { result } = await plan();
  await mesh.liveCut();
  await mesh.freeze("valve:a");
  await until("the others act", () => opened.length === 2);
  await sleep(AFTER_MS);
  expect(opened.sort()).toEqual(["b", "c"]);
  await mesh.thaw("valve:a");
  const { ready, skipped } = await result;
  expect([ready + skipped, opened.length]).toEqual([3, ready]);
});

test("a device that is offline counts as not stopped", async () => {
  const { mesh, links, plan } = await valves();
  const { result } = await plan({ windowMs: 100 });
  await links[0].close();
  expect((await mesh.freeze()).unstopped).toBe(1);
  await mesh.thaw();
  await result;
});

test("a service's request is withheld until the thaw", async () => {
  await using other = await startOtherSide((_, response) => say(response, 200, {}));
  const posts = () => other.heard.filter(({ method }) => method === "POST");
  const remoteKinds = { service: { http: { members: { auth: other.url } } } };
  await using mesh = await createMesh({ remoteKinds, workers: 1, log: "silent" });
  const atMs = Date.now() + LEAD_MS;
  const result = mesh.all("service", { at: new Date(atMs), windowMs: 30_000 }).flush();
  await until("it is READY", () => mesh.live.operations()[0]?.agents.ready === 1);
  expect((await mesh.freeze()).unstopped).toBeUndefined();
  await sleep(atMs + AFTER_MS - Date.now());
  expect(posts()).toEqual([]);
  await mesh.thaw();
  expect([(await result).ready, posts().length]).toEqual([1, 1]);
});

test("HTTP agents that have been sent their T count as not stopped", async () => {
  await using other = await startOtherSide(() => {});
  const topology = { sectors: 1, clustersPerSector: 1, agentsPerCluster: 2 };
  await using mesh = await createMesh({
    agent: { http: { url: other.url } },
    topology,
    log: "silent",
  });
  const abort = new AbortController();
  const result = mesh.cascade({ payload: "go" }, { windowMs: 30_000, signal: abort.signal });
  await until("both are called", () => other.heard.length === 2);
  expect((await mesh.freeze()).unstopped).toBe(2);
  abort.abort();
  await expect(result).rejects.toThrow();
});

test("devices that were READY are in transit if the freeze outlasts the window, which the reason names", async () => {
  const { mesh, opened } = await valves();
  const result = mesh.cascade(
    { payload: "open", at: `in ${LEAD_MS}ms` },
    { strategy: "parallel", windowMs: 100 },
  );
  await until("all are READY", () => mesh.live.operations()[0]?.agents.ready === 3);
  await mesh.freeze();
  const missed = await result;
  await mesh.thaw();
  expect(opened).toEqual([]);
  expect(missed).toMatchObject({ ready: 0, transit: 3, quorum: { cause: "freeze" } });
  expect((await missed.resume({ timeoutMs: 30_000 })).ready).toBe(3);
  expect(opened.sort()).toEqual(["a", "b", "c"]);
});

test("the reason names the freeze of a part too", async () => {
  const { mesh, plan } = await valves();
  const { result } = await plan({ windowMs: 2000 });
  await until("all are READY", () => mesh.live.operations()[0]?.agents.ready === 3);
  await mesh.freeze("valve:a");
  expect((await result).quorum).toMatchObject({ cause: "freeze" });
});
