// What the console and the errors say about services and devices that fail, refuse tasks, or lose them to others.
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { COMMANDS } from "../../console/cli/commands.ts";
import { localLine } from "../../console/command/line.ts";
import { readTyped } from "../../console/command/typed-line.ts";
import { Repl } from "../../console/repl.ts";
import { createStyle } from "../../console/terminal/style.ts";
import type { Mesh } from "../../index.ts";
import { createMesh, until } from "../support/mesh.ts";
import { answer, MockService } from "../support/mock-service.ts";
import { kindsModule, startNamed, temporaryDirectory } from "../support/named.ts";
import { Person } from "../support/person.ts";
import { startThreeFleets } from "../support/three-fleets.ts";

const WAIT_MS = 60_000;

const [auth, billing, legacy] = [new MockService(), new MockService(), new MockService()];
let mesh: Mesh;

beforeAll(async () => {
  await Promise.all([auth, billing, legacy].map((service) => service.start()));
  await legacy.stop();
  mesh = await createMesh({
    kinds: new URL("../agents/delegating-kinds.mjs", import.meta.url),
    remoteKinds: {
      service: { http: { members: { auth: auth.url, billing: billing.url } } },
      old: { http: { members: { legacy: legacy.url } } },
    },
    workers: 1,
    maxActive: 64,
    heartbeatMs: 1000,
    log: "silent",
  });
  await until("two are up", () => mesh.tasks.forecast("service:*").all.available === 2, WAIT_MS);
  await until("one is down", () => mesh.status().agents.offline === 1, WAIT_MS);
}, 120_000);
afterAll(async () => {
  await mesh?.stop({ deadlineMs: 0 });
  await Promise.all([auth.stop(), billing.stop()]);
});

async function type(line: string, on: Mesh = mesh): Promise<string> {
  const { command, invocation } = readTyped(COMMANDS, line);
  const data = await localLine(on, COMMANDS).call(command.name, invocation.args);
  return command.render(data, createStyle(false));
}

async function converse(...sentences: string[]): Promise<string> {
  const person = new Person({ cwd: "/" });
  person.type(...sentences);
  person.stdin.end();
  await new Repl(person.face, localLine(mesh, COMMANDS)).run();
  return person.out + person.talk;
}

test("a kind's name in ctx.delegate gets the fix, and no unawaited task ends the worker", async () => {
  const flow = mesh.get("flow", "a");
  await expect(flow.byName("service")).rejects.toThrow(
    'write ctx.delegate(["service", action, ...args], { to: "service:*" })',
  );
  await expect(flow.byName("flow")).rejects.toThrow("write ctx.delegate(flow).action(...args)");
  await flow.unawaited();
  expect(await flow.ping()).toBe("pong");
  expect(mesh.status().restarts.workers).toBe(0);
});

test("a device or service that keeps failing is named as such, until it has recovered", async () => {
  const world = await startThreeFleets();
  onTestFinished(() => world.stop());
  for (const { kind, behave, error } of [world.fleets.devices, world.fleets.services]) {
    const work = () => world.mesh.get(kind, "a").work();
    await behave("a", { fails: true });
    for (let i = 0; i < 12; i++) await expect(work()).rejects.toThrow();
    const failing = new RegExp(`${kind}:a keeps failing, last at .*${error}`);
    expect(await type(`status ${kind}:*`, world.mesh)).toMatch(failing);
    const health = await type("health", world.mesh);
    expect(health).toMatch(failing);
    expect(health).toContain(`${kind}.work (12 errors in 12 calls`);
    await behave("a", {});
    for (let i = 0; i < 12; i++) await work();
    expect(await type(`status ${kind}:*`, world.mesh)).not.toMatch(/failing|slower/);
  }
}, 120_000);

test("reassign warns of a second run, and the finished task leaves no dead letter", async () => {
  let arrived = 0;
  auth.onPost = billing.onPost = (...request) => arrived++ > 0 && answer(200, "paid")(...request);
  const task = mesh.any("service", { timeoutMs: WAIT_MS }).pay();
  await until("it has arrived", () => arrived === 1, WAIT_MS);
  const [{ agent }] = mesh.tasks.list();
  const { expired } = mesh.status().messages;
  expect(await type(`reassign ${agent} --dry-run`)).toContain("may run twice");
  await type(`reassign ${agent}`);
  expect(await task).toBe("paid");
  await until("the first attempt has ended", () => mesh.status().messages.expired > expired);
  // A letter would come before this answer, on the same lane.
  await mesh.get("flow", "a").ping();
  expect(mesh.deadLetters.list({ target: "service:*" })).toEqual([]);
});

test("the pause after a refused task shows in why, in status and in a timeout", async () => {
  auth.onPost = billing.onPost = (response) =>
    response.writeHead(429, { "retry-after": "3600" }).end();
  const abort = new AbortController();
  const first = mesh.any("service", { timeoutMs: WAIT_MS, signal: abort.signal }).limited();
  await until("both have refused", () => mesh.tasks.paused().length === 2, WAIT_MS);
  abort.abort();
  await expect(first).rejects.toThrow();
  await expect(mesh.any("service", { timeoutMs: 50 }).limited()).rejects.toThrow(
    /service:auth has refused a task \(.*429.*\), and gets none for \d+ s more/,
  );
  const pause = /gets no limited tasks for .* more, because it refused one: .*429/;
  expect(await type("why service:auth")).toMatch(pause);
  expect(await type("status service:*")).toMatch(pause);
});

test("a conflict names its agent, and destroy says what it has erased", async () => {
  billing.onPost = answer(409, "private");
  await expect(mesh.get("service", "billing").agree("secret")).rejects.toThrow(
    "service:billing answered CONFLICT",
  );
  await until("it is quarantined", async () => /conflict-/.test(await type("quarantine")));
  expect(await type("destroy service:billing --yes")).toMatch(/Erased 1 item.*stays in the mesh/s);
  await expect(type("destroy service:billing --yes")).rejects.toThrow(
    "the mesh stores nothing of service:billing",
  );
});

test("route takes only members, why shows the route, and restart claims no repair", async () => {
  await expect(type("route avoid service:auht")).rejects.toThrow(
    "a member of service (auth, billing)",
  );
  await type("route avoid service:auth --reason upgrade");
  expect(await type("why service:auth")).toMatch(/Routed around since .*: upgrade/);
  await type("route allow service:auth");
  // `allow` does not check its target, so that the route of a former member can be removed.
  expect(await type("route allow service:gone")).toContain("was not avoided");
  expect(await type("restart old:legacy")).toContain("cannot restart a device or service");
});

test("a service that is down is no churn, and the availability says what it measures", async () => {
  const meaning = "of the time with at least 95% of the agents up";
  await until("it is missed", async () => (await type("kpis")).includes(meaning), WAIT_MS);
  const health = await type("health");
  expect(health).toMatch(/ok +churn +0 offline besides the 1 unreachable/);
  expect(health).toContain(meaning);
});

test("the errors of delegate name the kinds that could take the task", async () => {
  for (const to of ["service", "services:*"])
    await expect(type(`delegate classify --to ${to}`)).rejects.toThrow(/a kind \(.*service:\*/);
  await expect(type("delegate classify")).rejects.toThrow(
    "delegate classify --to 'old:*' or 'service:*'",
  );
  await mesh.get("flow", "a").ping();
  mesh.route.avoid("flow:a");
  onTestFinished(() => void mesh.route.allow("flow:a"));
  await expect(mesh.any("flow").ping()).rejects.toThrow(
    "no agent of flow:* can take the task: of 1, 0 down and 1 routed around",
  );
});

test("the prompt knows a service by its key", async () => {
  expect(await converse("why is legacy down?")).toContain("- Down: unreachable");
  expect(await converse("is auth up?")).toMatch(/running: \w+ service:auth/);
  expect(await converse("route around billing", "no")).toContain("route avoid service:billing");
});

test("frozen and tripped names, a stage that throws and a misspelt service are shown as such", async () => {
  const world = await startThreeFleets();
  onTestFinished(() => world.stop());
  const page = (line: string): Promise<string> => type(line, world.mesh);

  await world.fleets["named agents"].behave("b", { fails: true });
  expect(await page("pipeline clerk:a,clerk:b 1 --action double,work --timeout 60s")).toMatch(
    /clerk:a +READY.*clerk:b +FAILED.*\nFAILED with an error: out of paper$/s,
  );

  await expect(world.mesh.get("service", "typo").work()).rejects.toThrow("http.members");
  await until("it has left", () => world.mesh.named.rowOf("service:typo") < 0, WAIT_MS);
  expect(await page("status service:*")).toContain("3/3 agents active");

  for (const name of ["service:a", "service:b", "lamp:a", "clerk:a"]) await page(`freeze ${name}`);
  await page("circuits trip service:c");
  const queued = world.mesh.get("service", "a", { timeoutMs: WAIT_MS }).work();
  await until("it is queued", async () => /Queue: 1/.test(await page("why service:a")), WAIT_MS);
  const why = await page("why service:a");
  expect(why).toMatch(/^service:a, frozen, on worker-1\n- service:a is frozen since/);
  expect(why).not.toContain("Idle");
  expect(await page("inspect service:a")).toMatch(/^state +frozen$/m);
  const listed = await page("agents service:*");
  expect(listed).toMatch(/service:a +– +frozen/);
  expect(listed).toMatch(/service:c +– +active/);
  const status = await page("status service:*");
  expect(status).toContain("- 1/3 agents active\n- 2 frozen (thaw)\n- 1 routed around");
  expect(status).not.toContain("healthy");
  const health = await page("health");
  expect(health).toMatch(/frozen: \S+ \S+ \S+ and 1 more/);
  expect(health).toMatch(
    /attention +breakers +1 tripped: service:c OPEN; avoided until `route allow service:c`/,
  );
  await page("thaw");
  expect(await queued).toBe("done");
  expect(await page("why service:a")).toContain("service:a, active");
}, 120_000);

test("a region's open breaker keeps operations from a named agent, but not a direct call", async () => {
  const own = await startNamed({
    kinds: new URL("../agents/delegating-kinds.mjs", import.meta.url),
    workers: 1,
  });
  onTestFinished(() => own.stop({ deadlineMs: 0 }));
  await own.get("flow", "a").ping();
  const [{ clusterId, sectorId }] = await own.listAgents({ within: "flow:a" });
  for (const region of [clusterId, sectorId]) {
    await own.circuits.trip(region);
    expect(await own.get("flow", "a").ping()).toBe("pong");
    await expect(own.any("flow").ping()).rejects.toThrow("can take the task");
    await own.circuits.reset(region);
  }
}, 120_000);

test("incident, health and status report a state that the code cannot read", async () => {
  const dataDir = temporaryDirectory();
  async function release(version: number, use: (own: Mesh) => Promise<unknown>): Promise<void> {
    const kinds = kindsModule(`export const doc = defineKind({
      version: ${version}, state: () => ({ n: 0 }), actions: { inc: (ctx) => ++ctx.state.n } });`);
    const own = await startNamed({ kinds, dataDir, workers: 1 });
    await use(own).finally(() => own.stop());
  }
  await release(2, async (own) => {
    await own.get("doc", "a").inc();
    expect(await type("incident doc:a", own)).toContain("doc:a responds");
  });
  const unreadable =
    /critical\n +doc:a cannot be loaded \(MESH_STATE_UNREADABLE.*needs attention$/s;
  await release(1, async (own) => {
    expect(await type("incident doc:a", own)).toMatch(unreadable);
    await expect(own.get("doc", "a").inc()).rejects.toThrow("a newer version");
    await own.get("doc", "b").inc();
    expect(await type("health", own)).toMatch(/unreadable states.*at least 1: .*doc:a/);
    for (const target of ["doc:*", "doc:a"]) {
      const status = await type(`status ${target}`, own);
      expect(status).toMatch(/at least 1 cannot be loaded: .*a newer version/);
      expect(status).not.toMatch(/healthy/i);
    }
    expect(await type("status doc:b", own)).toMatch(/healthy/i);
    expect(await type("incident doc:a", own)).toMatch(unreadable);
  });
  await release(3, async (own) => {
    await expect(own.get("doc", "a").inc()).rejects.toThrow("no migrate");
    expect(await type("incident doc:a", own)).toMatch(unreadable);
  });
}, 120_000);

test("a list of agents names a lost node until its agents are taken over", async () => {
  const status = mesh.status();
  const withLost = (isTakenOver: boolean) =>
    vi.spyOn(mesh, "status").mockReturnValue({
      ...status,
      nodes: {
        ...{ name: "a", connected: true, nodes: [], unhosted: 0, held: 0 },
        lost: [{ name: "b", sinceMs: 1, isTakenOver }],
      },
    });
  onTestFinished(() => void vi.restoreAllMocks());
  withLost(false);
  for (const line of ["agents service:*", "status service:*"])
    expect(await type(line)).toMatch(/b is lost since .*: this answer leaves them out$/);
  await expect(type("agents old:* --state active")).rejects.toThrow("but b is lost");
  withLost(true);
  expect(await type("agents service:*")).not.toContain("lost");
});
