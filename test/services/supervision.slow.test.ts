// Probes, restarts, alerts and reloads of services.
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { meshMetrics } from "../../dist/index.js";
import { until } from "../support/mesh.ts";
import { answer } from "../support/mock-service.ts";
import { kindsModule, temporaryDirectory } from "../support/named.ts";
import { ROOT } from "../support/project.ts";
import {
  mockService,
  recordingWebhook,
  standInDocker,
  startFleet,
} from "../support/supervised-fleet.ts";
import { Terminal } from "../support/terminal.ts";

const WAIT_MS = 60_000;
const untilState = (mesh, key, state) =>
  until(`${key} is ${state}`, () => mesh.devices.services.states().get(`service:${key}`) === state);

/** One server for many members, each under its key. Those in `dead` answer 502. */
async function sharedServer() {
  const server = await mockService();
  const dead = new Set<string>();
  server.onProbe = (response, request) =>
    answer(dead.has(request.url.slice(1)) ? 502 : 200)(response, request);
  const membersOf = (...keys: string[]) =>
    Object.fromEntries(keys.map((key) => [key, `${server.url}/${key}`]));
  return { server, dead, membersOf };
}

function recordWarnings(): string[] {
  const warnings = [];
  const spy = vi
    .spyOn(process, "emitWarning")
    .mockImplementation((text) => void warnings.push(text));
  onTestFinished(() => spy.mockRestore());
  return warnings;
}

test("twenty deaths at once are at most two messages, no restart, and no healthy sectors", async () => {
  const [{ dead, membersOf }, webhook] = [await sharedServer(), await recordingWebhook()];
  const docker = await standInDocker(() => {});
  const keys = Array.from({ length: 20 }, (_, i) => `s${i}`);
  const http = { restart: docker.restart, startupMs: 0, members: membersOf(...keys) };
  const mesh = await startFleet(http, { alerts: [{ url: webhook.url }], heartbeatMs: 1000 });
  await until("all are up", () => mesh.status().agents.active === 20);
  for (const key of keys) dead.add(key);
  await until("all are reported", () => webhook.alerts().length === 21, WAIT_MS);
  expect(webhook.server.posts.length).toBeLessThanOrEqual(2);
  expect(webhook.alerts("*")).toEqual(["firing service:*"]);
  expect(docker.restarted()).toEqual([]);
  const { sectors, mode } = mesh.status();
  expect([sectors.healthy < sectors.total, mode]).toEqual([true, "FULL"]);
  expect(await meshMetrics(mesh)).toContain('mesh_service_up{kind="service",key="s7"} 0');
  expect((await mesh.why("service:s7")).health.isRestartWithheld).toBe(true);
});

test("a port that begins to close at once is down, also for the next mesh, unless it always did", async () => {
  let isAlive = true;
  const members = {};
  for (const [key, onConnection] of Object.entries({
    waits: (socket) => (isAlive ? socket.resume() : socket.resetAndDestroy()),
    greets: (socket) => socket.end(isAlive ? "220 ready" : ""),
    closes: (socket) => socket.end(),
  })) {
    const server = createServer((socket) => onConnection(socket.on("error", () => {})));
    await once(server.listen(0, "127.0.0.1"), "listening");
    onTestFinished(() => void server.close());
    members[key] = `tcp://127.0.0.1:${(server.address() as AddressInfo).port}`;
  }
  const options = { dataDir: temporaryDirectory(), control: false };
  const first = await startFleet({ members }, options);
  await until("all are up", () => first.status().agents.active === 3);
  isAlive = false;
  for (const key of ["waits", "greets"]) await untilState(first, key, "down");
  expect((await first.why("service:closes")).health).toMatchObject({ closesAtOnce: true });
  await first.stop();
  const second = await startFleet({ members }, options);
  for (const key of ["waits", "greets"]) await untilState(second, key, "down");
  await untilState(second, "closes", "up");
});

test("a restart program that could not start gets one warning at the start", async () => {
  const [{ url }, warnings] = [await mockService(), recordWarnings()];
  const members = {
    a: url,
    b: url,
    line: { url, restart: ["sshpass -p hunter2 {key}"] },
    sleep: { url, restart: ["{key}", "0"] },
    path: { url, restart: [process.execPath] },
  };
  await startFleet({ restart: ["no-such-docker", "restart", "{key}"], members });
  expect(warnings).toEqual([
    expect.stringContaining('"no-such-docker" is not found'),
    expect.stringContaining('"sshpass …" is no program'),
  ]);
});

test("a hung webhook and hung commands delay no probe, and a stop ends them", async () => {
  const [{ dead, membersOf }, webhook] = [await sharedServer(), await recordingWebhook()];
  webhook.server.onPost = () => {};
  vi.stubEnv("MESH_SECRET", "hunter2")
    .stubEnv("DATABASE_URL", "hunter2")
    .stubEnv("DOCKER_HOST", "kept");
  onTestFinished(() => void vi.unstubAllEnvs());
  const docker = await standInDocker(() => new Promise(() => {}));
  const http = { restart: docker.restart, startupMs: 0, members: membersOf("a", "b", "c") };
  const mesh = await startFleet(http, { alerts: [{ url: webhook.url }] });
  dead.add("a").add("b");
  await until(
    "all hang",
    () => docker.restarted().length === 2 && webhook.server.posts.length > 0,
    WAIT_MS,
  );
  dead.add("c");
  await untilState(mesh, "c", "down");
  dead.clear();
  await untilState(mesh, "a", "up");
  expect(docker.restarted()).toHaveLength(2);
  expect(docker.environment().DOCKER_HOST).toBe("kept");
  expect(JSON.stringify(docker.environment())).not.toContain("hunter2");
  await mesh.stop({ deadlineMs: 0 });
  const [outage] = await mesh.devices.services.outages({ service: "service:a" });
  expect(outage.restarts).toMatchObject([{ error: "killed because the mesh stopped" }]);
});

test("heal restarts what is down at once, but nothing under maintenance", async () => {
  const { dead, membersOf } = await sharedServer();
  const docker = await standInDocker((key) => dead.delete(key));
  const members = {
    ...membersOf("a", "avoided", "frozen"),
    lost: { url: membersOf("lost").lost, restart: ["/no/such/program"] },
  };
  const mesh = await startFleet({ restart: docker.restart, startupMs: 600_000, members });
  const alerts = [];
  mesh.on("alert", ({ state, subject }) => alerts.push(`${state} ${subject}`));
  await until("all are up", () => mesh.status().agents.active === 4);
  await mesh.route.avoid("service:avoided");
  await mesh.freeze("service:frozen");
  for (const key of Object.keys(members)) dead.add(key);
  await until("all are down", () => mesh.status().agents.offline === 4);
  const { restarted, failed } = await mesh.heal("service:*");
  expect([restarted, docker.restarted()]).toEqual([1, ["a"]]);
  expect(failed.map(({ subject }) => subject).sort()).toEqual([
    "service:avoided",
    "service:frozen",
    "service:lost",
  ]);
  expect((await mesh.why("service:a")).health.lastRestart).toMatchObject({
    exitCode: 0,
    isManual: true,
  });
  expect((await mesh.why("service:lost")).health.lastRestart.error).toContain("ENOENT");
  expect(alerts.sort()).toEqual(["firing service:a", "firing service:lost", "resolved service:a"]);
});

test("a tcp member is listed, but takes no call, task or operation", async () => {
  const { server, membersOf } = await sharedServer();
  const mesh = await startFleet({
    health: "/up",
    members: { ...membersOf("app"), db: server.url.replace("http", "tcp") },
  });
  await until("both are up", () => mesh.status().agents.active === 2);
  await expect(mesh.get("service", "db").flush()).rejects.toThrow("only watched");
  expect(await mesh.all("service", { windowMs: WAIT_MS }).flush()).toMatchObject({
    selected: 1,
    ready: 1,
  });
  expect(await mesh.broadcast("flush", { select: "service:*", timeoutMs: WAIT_MS })).toMatchObject({
    selected: 1,
  });
  expect(await Promise.all([1, 2, 3].map((n) => mesh.any("service").echo(n)))).toEqual([1, 2, 3]);
  expect(await mesh.listAgents({ within: "service:*" })).toHaveLength(2);
  expect(await mesh.named.absentDevices()).toEqual([]);
});

test("a probe follows only a redirect that appends a slash, and an unprobed member is neither up nor down", async () => {
  const server = await mockService();
  const locations = { "/ready": "/ready/", "/moved": "/login" };
  server.onProbe = (response, { url }) => {
    if (url in locations) response.writeHead(308, { location: locations[url] }).end();
    else if (url !== "/silent") response.writeHead(503).end();
  };
  const members = Object.fromEntries(
    ["ready", "moved", "silent"].map((key) => [key, `${server.url}/${key}`]),
  );
  const mesh = await startFleet({ probeTimeoutMs: 600_000, members });
  await until(
    "two are known",
    () => mesh.status().agents.active === 1 && mesh.status().agents.offline === 1,
  );
  const rows = await mesh.listAgents({ worst: true });
  expect(Object.fromEntries(rows.map((row) => [row.agentId, row]))).toMatchObject({
    "service:ready": {
      operationalState: "offline",
      lastError: { message: "GET /ready answered 503" },
    },
    "service:moved": { operationalState: "active", probeStatus: 308 },
    "service:silent": { isUnprobed: true },
  });
  expect(mesh.status().agents.total).toBe(2);
  expect(await meshMetrics(mesh)).not.toContain('key="silent"');
  expect((await mesh.heal("service:silent")).found).toBe(0);
});

test("bytes are sent as they are, and a variable in a header is refused", async () => {
  const server = await mockService();
  vi.stubEnv("PHOTOS_URL", server.url);
  onTestFinished(() => void vi.unstubAllEnvs());
  const members = {
    untyped: { env: "PHOTOS_URL" },
    raw: { url: server.url, headers: { "content-type": "text/csv" } },
  };
  const mesh = await startFleet({ members });
  server.onPost = answer(200);
  for (const key of ["raw", "untyped"])
    await mesh.get("service", key)["upload/"](Buffer.from("-a,b").subarray(1));
  expect(server.posts).toMatchObject([
    { url: "/upload/", body: "a,b", headers: { "content-type": "text/csv" } },
    { url: "/upload/", body: "a,b", headers: { "content-type": "application/octet-stream" } },
  ]);
  const raw = { url: server.url, headers: { "x-key": `s3cret-$\{KEY}` } };
  const { message } = await startFleet({ members: { raw } }).catch((error) => error);
  expect(message).toMatch(/x-key: .*\{ env: KEY \}/);
  expect(message).not.toContain("s3cret");
});

test("a reload adds, changes and removes members, and a later worker knows of it", async () => {
  const { server, dead, membersOf } = await sharedServer();
  const gpu = { url: membersOf("gpu").gpu, capabilities: ["inference"] };
  const mesh = await startFleet({ members: { ...membersOf("kept", "gone", "moved"), gpu } });
  const { services } = mesh.devices;
  const reload = (members) =>
    services.reload({ service: { http: { probeTimeoutMs: 20_000, members } } });
  dead.add("gone");
  await until("it is down", () => mesh.status().agents.offline === 1);
  const waiting = mesh
    .get("service", "gone", { timeoutMs: 600_000 })
    .work()
    .catch(({ code }) => code);
  let finish: () => void;
  const { onPost } = server;
  server.onPost = (response, request) => {
    finish = () => onPost(response, request);
  };
  const underway = mesh.get("service", "kept").work(7);
  await until("it has arrived", () => finish);
  server.onPost = onPost;

  await expect(reload({ gpu: { ...gpu, capabilities: ["new"] } })).rejects.toThrow(
    "no new capability",
  );
  const moved = {
    url: membersOf("elsewhere").elsewhere,
    capabilities: ["inference"],
    tags: { room: "lab" },
  };
  expect(await reload({ ...membersOf("kept", "added"), moved })).toEqual({
    added: ["service:added"],
    changed: ["service:moved"],
    removed: ["service:gone", "service:gpu"],
  });
  finish();
  expect([await underway, await waiting]).toEqual([7, "MESH_UNKNOWN_ACTOR"]);
  await until(
    "three are listed",
    () => mesh.agents().length === 3 && mesh.status().agents.active === 3,
  );
  await mesh.any("service", { requiresCapabilities: ["inference"] }).classify();
  expect(server.posts.at(-1).url).toBe("/elsewhere/classify");
  expect(
    await mesh.all("service", { where: { room: "lab" }, windowMs: WAIT_MS }).flush(),
  ).toMatchObject({ ready: 1 });
  expect(await services.outages()).toMatchObject([
    { service: "service:gone", endMs: expect.any(Number) },
  ]);
  expect(await mesh.alerts.list()).toEqual([]);
  await mesh.kill("worker-1");
  await until(
    "it is replaced",
    () => mesh.status().restarts.workers === 1 && mesh.status().agents.active === 3,
    WAIT_MS,
  );
  expect(await mesh.get("service", "added").echo(1)).toBe(1);
});

test("a failed run and a mode other than FULL alert, until they end", async () => {
  const kinds = kindsModule(`export const order = defineKind({
    state: () => ({}),
    actions: { pay: (ctx) => ctx.step("charge", () => { throw new Error("card declined"); }) },
  });`);
  const mesh = await startFleet({ members: {} }, { kinds });
  const subjects = async () => (await mesh.alerts.list()).map(({ subject }) => subject).join();
  expect(await subjects()).toBe("");
  await mesh.get("order", "o-1", { oneWay: true }).pay();
  await until("the run alerts", async () => (await subjects()) === "failed runs", WAIT_MS);
  const [{ id }] = await mesh.named.runs.list();
  await mesh.named.runs.cancel("order:o-1", id);
  await until("it is resolved", async () => (await subjects()) === "", WAIT_MS);
  await mesh.mode.set("DEGRADED_LIGHT");
  await until("the mode alerts", async () => (await subjects()) === "mesh", WAIT_MS);
});

test("the prompt prints alerts, lists outages, and reloads the config file", async () => {
  const [{ server, dead, membersOf }, webhook] = [await sharedServer(), await recordingWebhook()];
  const cwd = temporaryDirectory();
  const write = (keys: string[], more = "") =>
    writeFileSync(
      join(cwd, "mesh.yaml"),
      `${more}heartbeat: 500ms
alerts: [{ url: "${webhook.url}", format: text }]
remote-kinds:
  service:
    http: { restart: [sleep, 0], startup: 1h, probe-timeout: 20s, members: ${JSON.stringify(membersOf(...keys))} }`,
    );
  const many = Array.from({ length: 60 }, (_, i) => `s${i}`);
  write(["auth"]);
  await using terminal = new Terminal(cwd, {}, { MESH_WORKERS: "1", MESH_WATCHDOG: "1m" });
  const answers = (line: string, pattern: RegExp) => {
    terminal.type(line);
    return terminal.says(pattern);
  };
  await answers(`node ${join(ROOT, "runtime")} start --config mesh.yaml`, /has 1 HTTP service/);
  await answers("agents", /service:auth .* – +0 +– /);
  await answers("alerts test", /alerts\[0\] has accepted the test/);
  expect(webhook.server.posts[0].body).toMatch(/^FIRING: test/);
  webhook.server.onPost = answer(500);
  write(many, "workers: [");
  await answers("reload --members", /nothing was changed.*YAML/s);
  write(many, "watchdog: 9s\ndrain: 1s\n");
  await answers("reload --members", /require a restart of the mesh, got "drain"/);
  write(["auth", ...many]);
  await answers("reload --members", /added: service:s0, /);
  // One that has never been up would get its hour to boot.
  const probes = () => server.probes.filter(({ url }) => url !== "/auth").map(({ url }) => url);
  await until("each has been probed", () => new Set(probes()).size === many.length);
  for (const key of many) dead.add(key);
  await terminal.says(/FIRING: service:s59 is down: GET \/s59 answered 502/);
  await answers("alerts test", /alerts\[0\] fails: status 500/);
  await answers("status", /and 59 more/);
  await answers("health", /attention +alerts +alerts\[0\] fails/);
  await answers(
    "what happened overnight?",
    /outages --since 12h.*service:s7 .* so far +0 +GET \/s7 answered 502/s,
  );
  await answers("status", /only heal restarts it while most are down/);

  // A second shell knows the services too, also those that the reload has added.
  await using second = new Terminal(cwd);
  const questions = `printf '%s\\n' "what happened overnight?" "why is s7 down?"`;
  const said = await second.run(`${questions} | node ${join(ROOT, "runtime")} attach`);
  expect(said).toMatch(/outages --since 12h.*why service:s7.*Not restarted: most members/s);
});

test("probes go through the environment's proxy", async () => {
  const [proxy, service] = [await mockService(), await mockService()];
  vi.stubEnv("http_proxy", proxy.url).stubEnv("no_proxy", "").stubEnv("NO_PROXY", "");
  onTestFinished(() => void vi.unstubAllEnvs());
  const mesh = await startFleet({ members: { auth: `${service.url}/ready` } });
  await untilState(mesh, "auth", "up");
  expect([proxy.probes[0].url, service.probes]).toEqual([`${service.url}/ready`, []]);
});
