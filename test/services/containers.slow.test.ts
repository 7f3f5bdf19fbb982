// Containers as agents, against a mock engine on a temporary socket.
import { createHook } from "node:async_hooks";
import { execFile } from "node:child_process";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, onTestFinished, test, vi } from "vitest";
import { readConfig } from "../../console/cli/start/config.ts";
import { outagesCommand } from "../../dist/console/catalog/observe/outages-command.js";
import { healthOf } from "../../dist/console/reports/health.js";
import { readRemoteKinds } from "../../runtime/config/remote-kinds.ts";
import { createMesh, until } from "../support/mesh.ts";
import { CONTAINER_SECRET, MockDocker } from "../support/mock-docker.ts";
import { temporaryDirectory } from "../support/named.ts";
import { ROOT } from "../support/project.ts";
import { consoleOf, fileOf } from "../support/snippets.ts";
import { Terminal } from "../support/terminal.ts";

const PLAIN = { red: String, bold: String, dim: String };

async function mockEngine() {
  const engine = await new MockDocker(join(temporaryDirectory(), "docker.sock")).start();
  onTestFinished(() => engine.stop());
  return engine;
}

async function watch(engine: MockDocker, docker = {}, options = {}) {
  const mesh = await createMesh({
    remoteKinds: {
      container: { docker: { socket: engine.socket, restart: true, startupMs: 0, ...docker } },
    },
    heartbeatMs: 200,
    maxActive: 1000,
    workers: 1,
    watchdogMs: 60_000,
    log: "silent",
    ...options,
  });
  onTestFinished(() => mesh.stop({ deadlineMs: 0 }));
  const alerts = [];
  mesh.on("alert", ({ state, text }) => alerts.push(`${state} ${text}`));
  const lists = () => engine.requests.filter((each) => each === "GET /containers/json").length;
  const states = async () => {
    const rows = await mesh.listAgents({ within: "container:*" });
    return Object.fromEntries(
      rows.map(({ agentId, downReason = "up" }) => [agentId.slice(10), downReason]),
    );
  };
  return {
    mesh,
    alerts,
    shows: (expected) => expect.poll(states, { timeout: 20_000 }).toEqual(expected),
    hasAlerts: (count) => until(`${count} alerts`, () => alerts.length >= count),
    restarted: () =>
      engine.requests.flatMap((each) => /^POST \/containers\/(.*)\//.exec(each)?.[1] ?? []),
    outages: (key) => mesh.devices.services.outages({ service: `container:${key}` }),
    polls(count = 4) {
      const before = lists();
      return until("the polls", () => lists() >= before + count);
    },
  };
}

const healthLine = async (mesh, wanted) =>
  (await healthOf(mesh, Date.now())).lines.find(({ name }) => name === wanted).found;
const withCheck = (engine, name) => engine.create(name, { hasCheck: true }).start();

test("running containers are up, a starting one is in no count, and a heartbeat costs one request", async () => {
  const engine = await mockEngine();
  withCheck(engine, "healthy").check();
  const booting = withCheck(engine, "booting");
  for (const name of ["plain", "ci-7", "a.b", "a-b"]) engine.create(name).start();
  const fleet = await watch(engine, { except: ["ci-*", "a.b"] });
  await fleet.shows({ healthy: "up", booting: "starting", plain: "up", "a-b": "up" });
  expect(fleet.mesh.status().agents).toMatchObject({ total: 3, active: 3, offline: 0 });
  expect(fleet.mesh.devices.services.engines()).toMatchObject([{ running: 4, unchecked: 2 }]);
  engine.requests.length = 0;
  await fleet.polls();
  expect(new Set(engine.requests)).toEqual(new Set(["GET /containers/json"]));
  await expect(fleet.mesh.get("container", "plain").work()).rejects.toThrow("takes no calls");
  booting.check();
  await until("it is up", () => fleet.mesh.status().agents.active === 4);
  expect(fleet.alerts).toEqual([]);
});

test("an unhealthy container is restarted, and its alert lasts until its check passes", async () => {
  const engine = await mockEngine();
  const db = withCheck(engine, "db").check();
  const fleet = await watch(engine);
  db.check("no response\n");
  await until("the restart", () => db.health === "starting");
  await fleet.shows({ db: "starting" });
  expect(fleet.alerts).toEqual([
    "firing container:db is down: its health check fails: no response",
  ]);
  db.check();
  await fleet.hasAlerts(2);
  expect(fleet.alerts[1]).toMatch(/^resolved .* and 1 restart$/);
  expect(fleet.restarted()).toEqual(["db"]);
  expect(await healthLine(fleet.mesh, "churn")).toMatch(
    /1 restarts in the last day, 1 since the start/,
  );
});

test("three restarts are the last, and one that fails is no stop", async () => {
  const engine = await mockEngine();
  const [db, web] = ["db", "web"].map((name) => withCheck(engine, name).check());
  const fleet = await watch(engine);
  web.startError = "port is already allocated";
  web.check("no");
  await until("db is given up", () => {
    if (db.health !== "unhealthy") db.check("no");
    return fleet.alerts.some((text) => text.includes("db is given up"));
  });
  await fleet.shows({ db: "unreachable", web: "unreachable" });
  expect(fleet.alerts).toContain(
    "firing container:db is given up after 3 restarts: its health check fails: no",
  );
  expect(fleet.restarted().sort()).toEqual(["db", "db", "db", "web"]);
  expect((await fleet.mesh.why("container:web")).health.lastError.message).toMatch(
    /could not start: port/,
  );
  expect(fleet.alerts.filter((text) => text.startsWith("resolved"))).toEqual([]);
});

test("without restart, not even heal touches a container", async () => {
  const engine = await mockEngine();
  const [db, job] = [withCheck(engine, "db").check(), engine.create("job").start()];
  const fleet = await watch(engine, { restart: undefined });
  db.check("no");
  job.exit(1);
  await fleet.hasAlerts(2);
  await fleet.mesh.heal("container:*");
  await fleet.polls();
  expect(fleet.restarted()).toEqual([]);
});

test("an unasked end alerts with its exit code, and only heal starts the container", async () => {
  const engine = await mockEngine();
  const [job, greedy, reloaded] = ["job", "greedy", "reloaded"].map((name) =>
    engine.create(name).start(),
  );
  const fleet = await watch(engine);
  job.exit(137);
  greedy.exit(137, { isOutOfMemory: true });
  reloaded.kill(1).exit(2);
  await fleet.hasAlerts(3);
  await fleet.polls();
  expect(fleet.alerts.sort()).toEqual([
    "firing container:greedy is down: ran out of memory and exited with code 137",
    "firing container:job is down: exited with code 137",
    "firing container:reloaded is down: exited with code 2",
  ]);
  expect(fleet.restarted()).toEqual([]);
  await fleet.mesh.heal("container:job");
  await fleet.shows({ job: "up", greedy: "unreachable", reloaded: "unreachable" });
  expect(fleet.restarted()).toEqual(["job"]);
});

test("a container that Docker restarts again and again is down while it runs, also for a new mesh", async () => {
  const engine = await mockEngine();
  const [once, loop] = ["once", "loop"].map((name) => engine.create(name).start());
  const fleet = await watch(engine, { startupMs: 600_000 });
  once.exit(1, { isRestarted: true }).startByPolicy();
  for (let i = 0; i < 3; i++) loop.exit(1, { isRestarted: true }).startByPolicy();
  await fleet.hasAlerts(3);
  await fleet.shows({ once: "up", loop: "unreachable" });
  await fleet.mesh.heal("container:loop");
  expect(fleet.alerts).toContain(
    "firing container:loop is down: Docker restarts it again and again; it last exited with code 1",
  );
  expect(await fleet.outages("once")).toMatchObject([
    { reason: "exited with code 1", restarts: [] },
  ]);
  await (await watch(engine, { startupMs: 600_000 })).shows({ once: "up", loop: "unreachable" });
  await (await watch(engine)).shows({ once: "up", loop: "up" });
  expect(fleet.restarted()).toEqual([]);
});

test("a stopped container is in no count, does not alert, and is never started", async () => {
  const engine = await mockEngine();
  const asked = ["stopped", "killed", "paused", "slow", "finished"];
  const [stopped, killed, paused, slow, finished] = asked.map((name) =>
    withCheck(engine, name).check(),
  );
  engine.create("created");
  engine.create("old").start().exit(1);
  const fleet = await watch(engine);
  Object.assign(stopped, { stopCode: 1 }).stop();
  killed.kill();
  paused.pause();
  slow.kill(15).check("shutting down");
  finished.exit(0);
  const all = Object.fromEntries([...asked, "created", "old"].map((name) => [name, "stopped"]));
  await fleet.shows(all);
  await until("none counts", () => fleet.mesh.status().agents.total === 0);
  await fleet.mesh.heal("container:*");
  paused.unpause();
  await fleet.shows({ ...all, paused: "starting" });
  await fleet.polls();
  expect([fleet.alerts, fleet.restarted(), await fleet.outages("*")]).toEqual([[], [], []]);
});

test("a container that fails to start after a stop or an update is down", async () => {
  const engine = await mockEngine();
  const [db, web, idle] = ["db", "web", "idle"].map((name) => engine.create(name).start());
  const fleet = await watch(engine);
  for (const each of [db, web, idle]) each.stop();
  await fleet.shows({ db: "stopped", web: "stopped", idle: "stopped" });
  await fleet.polls();
  engine.remove(web);
  for (const each of [db, engine.create("web")]) {
    each.startError = "port is already allocated";
    each.start();
  }
  await fleet.hasAlerts(2);
  expect(fleet.alerts.toSorted()).toEqual([
    "firing container:db is down: could not start: port is already allocated",
    "firing container:web is down: could not start: port is already allocated",
  ]);
  await fleet.shows({ db: "unreachable", web: "unreachable", idle: "stopped" });
  expect(fleet.restarted()).toEqual([]);
});

test("a container that is meant to run, and whose start has failed unseen, is down", async () => {
  const engine = await mockEngine();
  const failing = (name, restartPolicy) =>
    Object.assign(engine.create(name), { restartPolicy, startError: "no such device" });
  failing("zigbee", "unless-stopped").start();
  failing("trial", "no").start();
  const updated = failing("updated", "always");
  const fleet = await watch(engine);
  await fleet.shows({ zigbee: "unreachable", trial: "stopped", updated: "stopped" });
  updated.start();
  await fleet.hasAlerts(2);
  expect(fleet.alerts).toEqual(
    ["zigbee", "updated"].map(
      (name) => `firing container:${name} is down: could not start: no such device`,
    ),
  );
  expect(fleet.restarted()).toEqual([]);
});

test("a job of `compose run` has no agent, and is never restarted", async () => {
  const engine = await mockEngine();
  engine.create("web").start();
  const fleet = await watch(engine);
  const job = Object.assign(engine.create("web-run-1", { hasCheck: true }), { isOneOff: true });
  job.start().check("connection refused");
  await fleet.polls(8);
  await fleet.shows({ web: "up" });
  expect([fleet.alerts, fleet.restarted()]).toEqual([[], []]);
});

test("a check whose program is missing or forbidden only alerts, and any other failure restarts", async () => {
  const engine = await mockEngine();
  const unstarted = "OCI runtime exec failed: exec failed: unable to start container process: ";
  const checks = {
    exec: [
      -1,
      'OCI runtime exec failed: exec: "curl": executable file not found in $PATH: unknown',
    ],
    shell: [127, "/bin/sh: 1: curl: not found\n"],
    masked: [1, "/bin/sh: curl: not found\n"],
    crun: [1, "crun: executable file `curl` not found in $PATH: No such file or directory"],
    runc: [1, 'runc: exec failed: exec: "curl": executable file not found in $PATH'],
    path: [-1, `${unstarted}exec: "/check": stat /check: no such file or directory: unknown`],
    forbidden: [-1, `${unstarted}exec: "/check": permission denied: unknown`],
    hung: [-1, "Health check exceeded timeout (30s)"],
    pids: [-1, `${unstarted}error executing setns process: exit status 1: unknown`],
    cgroup: [-1, `${unstarted}open /sys/fs/cgroup/cgroup.procs: no such file or directory`],
    fork: [126, "/bin/sh: /check: Resource temporarily unavailable"],
  };
  // With more than half of them down, none would be restarted.
  for (const name of Object.keys(checks)) engine.create(`beside-${name}`).start();
  const containers = Object.keys(checks).map((name) => withCheck(engine, name).check());
  const fleet = await watch(engine);
  for (const each of containers) {
    const [checkCode, output] = checks[each.name];
    Object.assign(each, { checkCode }).check(output);
  }
  await until("the restarts", () => new Set(fleet.restarted()).size >= 4);
  await fleet.polls(8);
  expect(new Set(fleet.restarted())).toEqual(new Set(["hung", "pids", "cgroup", "fork"]));
  expect(fleet.alerts.filter((text) => text.includes("check cannot be run"))).toHaveLength(7);
});

test("a restart waits for the container's time to stop, and the alert lasts even beyond it", async () => {
  const engine = await mockEngine();
  const db = Object.assign(withCheck(engine, "db").check(), { stopTimeout: 120 });
  let endStop: () => void;
  engine.stopping = () => new Promise((resolve) => (endStop = resolve));
  // The mesh ignores fake timers, so its real ones are collected.
  const timers = [];
  const hook = createHook({
    init: (_id, type, _by, timer) => type === "Timeout" && timers.push(timer),
  });
  hook.enable();
  onTestFinished(() => void hook.disable());
  const fleet = await watch(engine);
  db.check("no response");
  await until("the restart", () => endStop !== undefined);
  // Its time, and a minute.
  timers.find((timer) => timer._idleTimeout === 180_000)._onTimeout();
  await until("it has given up", async () => (await fleet.outages("db"))[0].restarts[0].error);
  await fleet.polls(8);
  expect([fleet.alerts.length, fleet.restarted()]).toEqual([1, ["db"]]);
  endStop();
  await fleet.shows({ db: "starting" });
  db.check();
  await fleet.hasAlerts(2);
  expect(fleet.alerts[1]).toMatch(/^resolved .* and 1 restart$/);
});

test("a container that runs out of memory and exits with 0 is down", async () => {
  const engine = await mockEngine();
  const [ended, revived] = ["ended", "revived"].map((name) => engine.create(name).start());
  const fleet = await watch(engine);
  ended.exit(0, { isOutOfMemory: true });
  revived.exit(0, { isOutOfMemory: true, isRestarted: true }).startByPolicy();
  await fleet.hasAlerts(3);
  await fleet.shows({ ended: "unreachable", revived: "up" });
  for (const name of ["ended", "revived"])
    expect(fleet.alerts).toContain(
      `firing container:${name} is down: ran out of memory and exited with code 0`,
    );
});

test("an alert has the end of a check's output, without curl's progress meter", async () => {
  const engine = await mockEngine();
  const [web, talker] = ["web", "talker"].map((name) => withCheck(engine, name).check());
  const fleet = await watch(engine, { restart: false });
  const meter =
    "  % Total    % Received % Xferd  Average Speed   Time    Time     Time  Current\n" +
    "                                 Dload  Upload   Total   Spent    Left  Speed\n" +
    "\r  0     0    0     0    0     0      0      0 --:--:-- --:--:-- --:--:--     0";
  web.check(`${meter}curl: (7) Failed to connect\n`);
  talker.check(`${"checking\n".repeat(100)}\x1b[31mdisk is full\x1b[0m\n`);
  await fleet.hasAlerts(2);
  expect(fleet.alerts.toSorted()).toEqual([
    expect.stringMatching(/fails: ….* checking disk is full$/),
    "firing container:web is down: its health check fails: curl: (7) Failed to connect",
  ]);
});

test("a proxy that admits only versioned paths works, and a refused request is named", async () => {
  const engine = await mockEngine();
  const db = withCheck(engine, "db").check();
  engine.allowed = /^GET \/v1\.45\//;
  await expect(watch(engine)).rejects.toThrow(/403 to GET \/events; allow that .*, or GET \/_ping/);
  engine.allowed = /^GET \/(_ping|v1\.45\/)/;
  const fleet = await watch(engine);
  db.check("no");
  await expect
    .poll(async () => (await fleet.outages("db"))[0]?.restarts[0]?.error)
    .toMatch(/403 to POST \/v1\.45\/containers\/ID\/restart/);
  await until("it is given up", () => fleet.alerts.at(-1).includes("given up"));
  expect(fleet.alerts).toHaveLength(3);
  expect(fleet.alerts[1]).toMatch(/^firing .* Docker did not restart it: it answered 403/);
  const outages = await fleet.outages("db");
  expect(outagesCommand.render({ outages, total: 1, nowMs: Date.now() }, PLAIN)).toMatch(
    /3, failed, given up +its health check fails: no; the last restart: it answered 403/,
  );
  db.stop();
  await fleet.shows({ db: "stopped" });
});

test("with Podman, whose list has no health, a check counts without an event", async () => {
  const engine = Object.assign(await mockEngine(), { isPodman: true });
  const [, later] = [withCheck(engine, "sick").check("no"), withCheck(engine, "later").check()];
  engine.create("plain").start();
  for (const each of engine.containers) each.age = "2 hours";
  const fleet = await watch(engine, { restart: false });
  await fleet.shows({ sick: "unreachable", later: "up", plain: "up" });
  expect(fleet.mesh.devices.services.engines()).toMatchObject([{ running: 3, unchecked: 1 }]);
  Object.assign(later, { health: "unhealthy", failingStreak: 3 });
  await fleet.shows({ sick: "unreachable", later: "unreachable", plain: "up" });
});

test("stopping a container that is down resolves its alert", async () => {
  const engine = await mockEngine();
  const db = withCheck(engine, "db").check("no");
  const fleet = await watch(engine, { restart: false });
  await fleet.hasAlerts(1);
  db.stop();
  await fleet.hasAlerts(2);
  expect(fleet.alerts[1]).toBe("resolved container:db was stopped");
});

test.each(["stops", "hangs"])(
  "while the engine %s, each container keeps its state, and only the engine alerts",
  async (how) => {
    const engine = await mockEngine();
    const [, job] = ["web", "job"].map((name) => engine.create(name).start());
    const fleet = await watch(engine);
    if (how === "stops") await engine.stop();
    else engine.isHung = true;
    job.stop();
    await fleet.hasAlerts(1);
    await fleet.shows({ web: "up", job: "up" });
    if (how === "stops") await engine.start();
    engine.isHung = false;
    await fleet.hasAlerts(2);
    await fleet.shows({ web: "up", job: "stopped" });
    expect(fleet.alerts).toEqual([
      expect.stringMatching(/^firing docker \(container\): the engine at .* does not answer/),
      "resolved docker (container): the engine answers again",
    ]);
    // Only an event shows that this end was not asked for.
    job.start().exit(143);
    await fleet.shows({ web: "up", job: "unreachable" });
  },
);

test("a request to stop counts across a restart of the engine, but not once the container runs again", async () => {
  const engine = await mockEngine();
  const [slow, web] = ["slow", "web"].map((name) => engine.create(name).start());
  const fleet = await watch(engine);
  slow.kill(15);
  web.stop();
  await fleet.shows({ slow: "up", web: "stopped" });
  await engine.stop();
  slow.exit(1);
  web.start();
  await engine.start();
  await fleet.shows({ slow: "stopped", web: "up" });
  web.exit(1);
  await fleet.shows({ slow: "stopped", web: "unreachable" });
});

test("a container that cannot be inspected is judged by the list, and hides no other", async () => {
  const engine = await mockEngine();
  const [broken, job] = ["broken", "job"].map((name) => withCheck(engine, name).check());
  const fleet = await watch(engine, { restart: false });
  broken.inspection = () => ({});
  broken.check("no");
  job.exit(3);
  await fleet.hasAlerts(2);
  expect(fleet.alerts.sort()).toEqual([
    "firing container:broken is down: its health check fails",
    "firing container:job is down: exited with code 3",
  ]);
});

test("a loop and a failed start stay down while their containers cannot be inspected", async () => {
  const engine = await mockEngine();
  const [loop, db] = ["loop", "db"].map((name) => engine.create(name).start());
  const fleet = await watch(engine, { startupMs: 600_000 });
  for (let i = 0; i < 3; i++) loop.exit(1, { isRestarted: true }).startByPolicy();
  db.startError = "port is already allocated";
  db.stop().start();
  await fleet.hasAlerts(2);
  for (const each of [loop, db]) each.inspection = () => ({});
  loop.exit(1, { isRestarted: true }).startByPolicy();
  await fleet.polls(15);
  await fleet.shows({ loop: "unreachable", db: "unreachable" });
  expect(fleet.alerts).toHaveLength(2);
});

test("an agent keeps its history through an update, and goes with its container", async () => {
  const engine = await mockEngine();
  const old = withCheck(engine, "web").check("no");
  const fleet = await watch(engine, { restart: false });
  await fleet.hasAlerts(1);
  const next = (await engine.replace(old, () => fleet.polls(1))).check();
  await fleet.shows({ web: "up" });
  expect(await fleet.outages("web")).toMatchObject([{ endMs: expect.any(Number) }]);
  (await engine.replace(next)).exit(1);
  await fleet.shows({ web: "unreachable" });
  engine.remove([...engine.containers][0]);
  await fleet.shows({});
  expect(fleet.alerts.at(-1)).toBe("resolved container:web was removed from the members");
  expect(await fleet.outages("web")).toHaveLength(2);
});

test("an outage outlasts the mesh, and no environment reaches its files", async () => {
  const [engine, dataDir] = [await mockEngine(), temporaryDirectory()];
  const job = engine.create("job").start();
  const first = await watch(engine, {}, { dataDir, control: false });
  job.exit(137);
  await first.hasAlerts(1);
  await first.mesh.stop();
  const second = await watch(engine, { startupMs: 600_000 }, { dataDir, control: false });
  await second.shows({ job: "unreachable" });
  await second.polls();
  expect(await second.mesh.alerts.list()).toMatchObject([{ subject: "container:job" }]);
  expect(second.alerts).toEqual([]);
  await second.mesh.stop();
  for (const entry of readdirSync(dataDir, { recursive: true, withFileTypes: true }))
    if (entry.isFile())
      expect(readFileSync(join(entry.parentPath, entry.name), "latin1")).not.toContain(
        CONTAINER_SECRET,
      );
});

test("route avoid takes a whole kind, with the containers that come later", async () => {
  const engine = await mockEngine();
  const db = withCheck(engine, "db").check();
  const fleet = await watch(engine);
  fleet.mesh.route.avoid("container:*");
  db.check("no");
  engine.create("job").start().exit(1);
  await fleet.shows({ db: "unreachable", job: "unreachable" });
  await engine.stop();
  await until("the engine is silent", () => fleet.mesh.devices.services.engines()[0].failure);
  await engine.start();
  await fleet.polls();
  expect([fleet.alerts, fleet.restarted()]).toEqual([[], []]);
  expect(await healthLine(fleet.mesh, "breakers")).toContain("route allow 'container:*'");
  expect(fleet.mesh.route.allow("container:*")).toBe(true);
  await fleet.hasAlerts(2);
  await until("the restart", () => fleet.restarted().includes("db"));
});

test("a missing socket and a wrong option are errors at the start", async () => {
  const socket = join(temporaryDirectory(), "none.sock");
  // So that no mistake below falls back to this machine's engine.
  vi.stubEnv("DOCKER_HOST", `unix://${socket}`);
  onTestFinished(() => void vi.unstubAllEnvs());
  const start = (kind) =>
    createMesh({ remoteKinds: { container: kind }, maxActive: 64, workers: 1, log: "silent" });
  await expect(start({ docker: {} })).rejects.toMatchObject({
    code: "MESH_DOCKER",
    message: expect.stringContaining(`${socket}: there is no such socket; start Docker`),
  });
  await expect(start({ docker: { socket: "tcp://127.0.0.1:1" } })).rejects.toThrow(
    "TCP and SSH are not supported",
  );
  await expect(start({ docker: { restart: ["docker"] } })).rejects.toThrow("docker.restart");
  await expect(start({ docker: {}, http: { members: {} } })).rejects.toThrow("no http with docker");
});

test("the guide's file keeps its kind with --docker, and a second mesh restarts nothing", () => {
  const [cwd, file] = [temporaryDirectory(), "containers.yaml"];
  writeFileSync(join(cwd, file), fileOf("docs/services.md", "containers.yaml").text);
  for (const beside of [false, true]) {
    const { settings } = readConfig({ flags: { docker: true }, env: {}, cwd, file, beside });
    const docker = { restart: !beside, except: ["watchtower", "ci-*"], startupMs: 60_000 };
    expect(readRemoteKinds(settings)).toMatchObject([{ name: "container", docker }]);
  }
});

/** Runs `start` with one command, and returns all that it prints. */
async function startAndRun(docker, line, nodeFlags = []) {
  const start = [
    join(ROOT, "runtime"),
    "start",
    "--data",
    "data",
    "--workers",
    "1",
    "--watchdog",
    "1m",
  ];
  const kinds = JSON.stringify({ container: { docker } });
  const { stdout, stderr } = await promisify(execFile)(
    process.execPath,
    [...nodeFlags, ...start, "--remote-kinds", kinds, "--run", line],
    { cwd: temporaryDirectory(), timeout: 50_000 },
  );
  return stdout + stderr;
}

test("watching containers compiles no WebAssembly, for whose optimizer an exit would wait", async () => {
  const engine = await mockEngine();
  engine.create("web").start();
  const said = await startAndRun({ socket: engine.socket }, "agents", [
    "--trace-wasm-compilation-times",
  ]);
  expect(said).toContain("container:web");
  expect(said).not.toContain("Compiled function");
});

test("start and health point out a name in except that no container has", async () => {
  const engine = await mockEngine();
  engine.create("postgres").start();
  engine.create("old");
  const except = ["postgress", "old", "ci-*"];
  const said = await startAndRun({ socket: engine.socket, except }, "health");
  expect(said).toContain('restarts none; except lists "postgress", but no container');
  expect(said).toContain('health check; except lists "postgress", but no container');
});

test.each([
  ["heal container:old", /container:old is stopped, and heal starts only/],
  ["heal container:* --dry-run", /container:old is stopped/],
  ["heal container:bare", /container:bare is unreachable, and was not restarted, .*cannot be run/],
  ["why container:old", /Its container exited with code 3/],
])("%s says what is true of a container that gets no restart", async (line, expected) => {
  const engine = await mockEngine();
  engine.create("old").start().exit(3);
  withCheck(engine, "bare").check("sh: curl: not found");
  const said = await startAndRun({ socket: engine.socket, restart: true }, line).catch(
    ({ stdout, stderr }) => stdout + stderr,
  );
  expect(said).toMatch(expected);
  expect(said).not.toContain("nothing to heal");
});

test("only its signal to stop, or one that it dies of, is a request to stop", async () => {
  const engine = await mockEngine();
  const [java, sick, nginx, init, interrupted] = [
    "java",
    "sick",
    "nginx",
    "init",
    "interrupted",
  ].map((name) => withCheck(engine, name).check());
  nginx.stopSignal = "SIGQUIT";
  init.stopSignal = "SIGRTMIN+3";
  // So it is first inspected after its end.
  nginx.age = "2 hours";
  const fleet = await watch(engine, { restart: false });
  java.kill(3).exit(139);
  sick.kill(28).check("no");
  nginx.kill(3).exit(1);
  init.kill(37).exit(1);
  interrupted.kill(2).exit(130);
  await fleet.shows({
    java: "unreachable",
    sick: "unreachable",
    nginx: "stopped",
    init: "stopped",
    interrupted: "stopped",
  });
  expect(fleet.alerts).toHaveLength(2);
});

test("a restart that leaves a container dead alerts at once, with the end of Docker's error", async () => {
  const engine = await mockEngine();
  const [web, mute] = ["web", "mute"].map((name) => withCheck(engine, name).check());
  const fleet = await watch(engine);
  web.startError = `driver failed programming external connectivity on endpoint web (${web.id}): Error starting userland proxy: listen tcp4 0.0.0.0:8080: bind: address already in use`;
  web.check("no");
  // Its failure shows only in the answer.
  mute.start = () => ({ error: "failed" });
  mute.check("no");
  await fleet.hasAlerts(4);
  await fleet.polls();
  await fleet.shows({ web: "unreachable", mute: "unreachable" });
  expect(fleet.alerts).toContainEqual(
    expect.stringMatching(/web is still down, .* 500 .*address already in use$/),
  );
  expect((await fleet.mesh.why("container:web")).health.lastError.message).toMatch(
    /^could not start: .*address already in use$/,
  );
});

test("say in --run interprets a sentence for the mesh that has been started", async () => {
  const engine = await mockEngine();
  engine.create("web").start();
  const said = await startAndRun({ socket: engine.socket }, 'say "what happened overnight?"');
  expect(said).toContain("outages --since 12h");
});

test("health has the whole advice for an engine that is gone", async () => {
  const engine = await mockEngine();
  const { mesh } = await watch(engine);
  await engine.stop();
  await expect
    .poll(() => healthLine(mesh, "containers"), { timeout: 20_000 })
    .toMatch(/start Docker, or set socket or DOCKER_HOST to its path; each keeps its last state$/);
});

test("the guide's start --docker, with health, attach, say and the nightly backup", async () => {
  const [engine, cwd] = [await mockEngine(), temporaryDirectory()];
  const [job] = ["backup", "web"].map((name) => engine.create(name).start());
  engine.create("old");
  const env = { DOCKER_HOST: `unix://${engine.socket}`, MESH_WORKERS: "1", MESH_WATCHDOG: "1m" };
  const typed = (line) => line.replaceAll("mesh-30k ", `node ${join(ROOT, "runtime")} `);
  await using first = new Terminal(cwd, {}, env);
  await using second = new Terminal(cwd, {}, env);
  await using third = new Terminal(cwd, {}, env);
  const answers = (line: string, pattern: RegExp) => {
    first.type(typed(line));
    return first.says(pattern);
  };
  const [start] = consoleOf("docs/services.md", "$ mesh-30k start --docker").typed;
  await answers(start, /container has 2 running containers at .*, and restarts none/);
  await answers("agents", /container:old .* stopped/);
  await answers("health", /2 of container:\* running, 2 of them without a health check/);
  second.type(typed("mesh-30k attach"));
  second.type("status");
  await second.says(/Mode: FULL/);
  job.exit(1);
  await second.says(/FIRING: container:backup is down: exited with code 1/);
  expect(await third.run(typed('mesh-30k say "what happened overnight?"'))).toMatch(
    /outages --since 12h/,
  );
  await answers('say "what happened overnight?"', /outages --since 12h/);

  // Stand-ins for the two programs. The backup fails, and so does the start after it.
  writeFileSync(join(cwd, "docker"), '#!/bin/sh\necho "docker $*"\n[ "$2" = stop ]\n', {
    mode: 0o755,
  });
  writeFileSync(join(cwd, "restic"), `#!/bin/sh\n${typed("mesh-30k route list")}\nexit 1\n`, {
    mode: 0o755,
  });
  writeFileSync(
    join(cwd, "backup.sh"),
    typed(consoleOf("docs/services.md", "set -e").typed.join("\n")),
  );
  await using fourth = new Terminal(cwd, {}, env);
  const said = await fourth.run(`PATH=${cwd}:$PATH sh backup.sh || true`);
  expect(said).toMatch(
    /now avoids container:\*.*compose stop.*container:\* +any.*compose start.*reaches container:\* again/s,
  );
});
