// Each operation of the coordination protocol, against named agents, devices and services. No combination is left out.
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { COMMANDS } from "../../console/cli/commands.ts";
import { localLine } from "../../console/command/line.ts";
import { readTyped } from "../../console/command/typed-line.ts";
import { Repl } from "../../console/repl.ts";
import { createStyle } from "../../console/terminal/style.ts";
import type { Mesh } from "../../index.ts";
import { until } from "../support/mesh.ts";
import { Person } from "../support/person.ts";
import { type Fleet, KEYS, startThreeFleets } from "../support/three-fleets.ts";

const WAIT_MS = 60_000;
/** Longer than any test, ms. */
const HANGS = { delayMs: 3_600_000 };
/** A row's address, which no page may show in place of a name. */
const ROW_ADDRESS = /cluster-\d+\/agent-\d+/;

let world: Awaited<ReturnType<typeof startThreeFleets>>;
let mesh: Mesh;

beforeAll(async () => {
  world = await startThreeFleets();
  ({ mesh } = world);
}, 120_000);
afterAll(() => world?.stop());

/** Runs a command line, and checks that its page has names only. */
async function type(line: string) {
  const { command, invocation } = readTyped(COMMANDS, line);
  const data = await localLine(mesh, COMMANDS).call(command.name, invocation.args);
  const page = command.render(data, createStyle(false));
  expect(page, line).not.toMatch(ROW_ADDRESS);
  return { data, page };
}

/** Types the sentences at the prompt, and returns what it printed. */
async function converse(...sentences: string[]): Promise<string> {
  const person = new Person({ cwd: "/" });
  person.type(...sentences);
  person.stdin.end();
  const { failed } = await new Repl(person.face, localLine(mesh, COMMANDS)).run();
  expect(failed, person.out + person.talk).toBe(0);
  expect(person.out).not.toMatch(ROW_ADDRESS);
  return person.out;
}

const ignore = (): void => {};

const untilReason = (name: string, reason: string | undefined) =>
  until(
    `${name} is ${reason}`,
    async () => (await world.rowOf(name)).downReason === reason,
    WAIT_MS,
  );

/** Takes agents down until the test ends. */
async function takeDown(fleet: Fleet, ...keys: string[]): Promise<void> {
  onTestFinished(async () => {
    for (const key of keys) await fleet.bringBack(key);
    for (const key of keys) await untilReason(`${fleet.kind}:${key}`, undefined);
  }, WAIT_MS);
  for (const key of keys) await fleet.takeDown(key);
  for (const key of keys) await untilReason(`${fleet.kind}:${key}`, fleet.downReason);
}

const cascade =
  (strategy: string) =>
  async ({ kind }: Fleet) => {
    const { data } = await type(
      `cascade work --select ${kind}:* --strategy ${strategy} --at "in 1s" --window 30s`,
    );
    expect(data).toMatchObject({ status: "SUCCESS", selected: 3, ready: 3 });
  };

const OPERATIONS: Record<string, (fleet: Fleet) => Promise<void>> = {
  async "send times are planned, and a skipped agent is named"({ kind }) {
    const line = `forecast work --select ${kind}:* --at "in 1m"`;
    expect((await type(line)).data).toMatchObject({ scheduled: 3, skips: [] });
    mesh.route.avoid(`${kind}:b`);
    const { data, page } = await type(line);
    expect(data).toMatchObject({ scheduled: 2, skips: [{ address: `${kind}:b` }] });
    expect(page).toContain(`${kind}:b`);
  },

  async "scatter-gather at T, and its trace"({ kind }) {
    const result = await mesh.all(kind, { at: "in 1s", windowMs: 30_000 }).work();
    expect(Object.fromEntries(result.values)).toEqual({ a: "done", b: "done", c: "done" });
    const { page } = await type(`trace ${result.operationId}`);
    for (const key of KEYS) expect(page).toContain(`${kind}:${key}`);
  },

  async "a straggler does not hold up the others"({ kind, behave }) {
    await behave("c", { delayMs: 3000 });
    const result = await mesh.all(kind, { timeoutMs: 2000, quorum: 0.5 }).work();
    expect(result).toMatchObject({ selected: 3, ready: 2, decision: "PROCEED" });
    expect(result.values.has("c")).toBe(false);
    await until("it is idle", async () => !(await mesh.why(`${kind}:c`)).current, WAIT_MS);
  },

  "wave cascade": cascade("wave"),
  "parallel cascade": cascade("parallel"),
  "priority-first cascade": cascade("priority-first"),

  async "profiling follows a change within five answers"({ kind, behave }) {
    const call = () => mesh.get(kind, "b").work();
    const listedMs = async () => (await world.rowOf(`${kind}:b`)).currentProcessingMs;
    for (let i = 0; i < 10; i++) await call();
    await behave("b", { delayMs: 400 });
    for (let i = 0; i < 5; i++) await call();
    // A stall of the worker is not counted as the agent's time. Without the change detector, this is a few ms.
    expect(await listedMs()).toBeGreaterThan(100);
    expect((await type(`agents ${kind}:* --slow`)).page).toContain(`${kind}:b`);
    await behave("b", {});
    await until(
      "it is fast again",
      async () => (await call()) && (await listedMs()) < 100,
      WAIT_MS,
    );
  },

  async "cluster and sector summaries"({ kind }) {
    const { sectorId, clusterId } = await world.rowOf(`${kind}:a`);
    const members = (await mesh.listAgents({ within: clusterId })).map(({ agentId }) => agentId);
    const summary = () => mesh.clusters(sectorId).find((each) => each.clusterId === clusterId);
    await until("it is summed up", () => summary()?.activeCount === members.length, WAIT_MS);
    expect(members).toContain(summary().slowestAgent);
    expect((await type(`inspect ${clusterId}`)).page).toContain(summary().slowestAgent);
    expect((await type(`tree ${sectorId} --depth 2`)).page).toContain(`${kind}:a`);
    expect((await type(`tree ${kind}:*`)).data).toMatchObject({ agents: 3, active: 3 });
  },

  async "the global map finds the best agent that is not avoided"({ kind }) {
    mesh.route.avoid(`${kind}:a`);
    mesh.route.avoid(`${kind}:c`);
    const { all } = mesh.tasks.forecast(`${kind}:*`);
    expect(all).toMatchObject({ agents: 3, available: 1, first: { agent: `${kind}:b` } });
    // A named agent has no capability but its kind.
    for (const capability of (await world.rowOf(`${kind}:b`)).capabilities)
      expect(mesh.findBestAgents(capability, 3, 1000)).toEqual([`${kind}:b`]);
    expect(mesh.stats().activeAgents).toBe(9);
  },

  async "a conflict is logged under the agent's name"({ kind, behave }) {
    await behave("a", { disagrees: true });
    await expect(mesh.get(kind, "a").work()).rejects.toMatchObject({ code: "MESH_CONFLICT" });
    const line = `conflicts list --agent ${kind}:a`;
    await until("it is logged", async () => (await type(line)).page.includes(`${kind}:a`), WAIT_MS);
  },

  async "the quorum counts conflicts"({ kind, behave }) {
    await behave("b", { disagrees: true });
    const result = await mesh.all(kind).work();
    expect(result).toMatchObject({ ready: 2, conflict: 1, decision: "RESOLVE_CONFLICTS" });
    const { page } = await type(`scatter work --select ${kind}:* --at "in 1s" --window 30s`);
    expect(page).toContain(`${kind}:b: DATA_CONTRADICTION`);
  },

  async "a crashed agent is replaced, and an error is remembered"({ kind, behave, error }) {
    await type(`kill ${kind}:c`);
    expect(await mesh.get(kind, "c").work()).toBe("done");
    expect((await type(`inspect ${kind}:c`)).page).toContain("killed by the operator");
    await behave("c", { fails: true });
    await expect(mesh.get(kind, "c").work()).rejects.toThrow();
    const row = await world.rowOf(`${kind}:c`);
    expect(row.lastError.message).toContain(error);
    expect(row.downReason).toBeUndefined();
    expect((await type(`why ${kind}:c`)).page).toContain(error);
  },

  async "a circuit breaker isolates a sector"({ kind }) {
    const { sectorId } = await world.rowOf(`${kind}:a`);
    onTestFinished(() => void mesh.circuits.reset(sectorId));
    expect((await type(`circuits show ${kind}:a`)).page).toContain("CLOSED");
    await type(`circuits trip ${sectorId}`);
    const isolated = await mesh.all(kind).work();
    expect(isolated.outcomes.get("a")).toMatchObject({ status: "skipped", reason: "circuit_open" });
    await type(`circuits reset ${sectorId}`);
    expect((await mesh.all(kind).work()).ready).toBe(3);
  },

  async "a tripped name affects no neighbour"({ kind }) {
    const name = `${kind}:a`;
    expect((await type(`circuits trip ${name} --reason overheats`)).page).toMatch(
      new RegExp(`${name} +OPEN .*overheats`),
    );
    expect((await type("circuits")).data.circuits).toMatchObject([{ target: name, state: "OPEN" }]);
    expect([...(await mesh.all(kind).work()).values.keys()].sort()).toEqual(["b", "c"]);
    expect(await mesh.circuits.reset(name)).toMatchObject({ target: name, state: "CLOSED" });
    expect((await mesh.all(kind).work()).ready).toBe(3);
  },

  async "a degraded mode restricts operations"({ kind }) {
    onTestFinished(() => mesh.mode.set("FULL").then(() => void mesh.mode.auto()));
    await type("mode set DEGRADED_SEVERE");
    await expect(mesh.all(kind).work()).rejects.toMatchObject({ code: "MESH_MODE" });
    expect((await mesh.all(kind, { priority: 3 }).work()).ready).toBe(3);
  },

  async "every report agrees on who is down, and the neighbour still works"(fleet) {
    const { kind, downReason } = fleet;
    const down = [`${kind}:a`, `${kind}:b`];
    await takeDown(fleet, "a", "b");
    const status = await type("status");
    expect(status.data.agents).toMatchObject({ total: 9, active: 7 });
    for (const name of down) expect(status.page).toContain(`${name} is ${downReason} since`);
    expect((await type(`status ${kind}:*`)).data.agents).toMatchObject({ total: 3, active: 1 });
    const worst = (await type("agents --worst --limit 2")).data;
    expect(worst.map(({ agentId }) => agentId).sort()).toEqual(down);
    expect((await type("health")).data.verdict).toBe("critical");
    const { healthy, plan } = (await type("heal --dry-run")).data;
    expect([healthy, plan.map(({ subject }) => subject).sort()]).toEqual([false, down]);
    await until("the mode knows", () => mesh.mode.status().activeRate === 7 / 9, WAIT_MS);
    const mode = await type("mode");
    expect(mode.data.mode).toBe("FULL");
    expect(mode.page.includes("do not restrict the mode")).toBe(downReason === "unreachable");
    expect(mesh.circuits.list()).toEqual([]);
    expect([...(await mesh.all(kind).work()).values.keys()]).toEqual(["c"]);
  },

  async broadcast({ kind }) {
    const { page } = await type(`broadcast work --select ${kind}:* --timeout 30s`);
    expect(page).toContain("3 received, 3 acknowledged");
  },

  async "ask a sample"({ kind }) {
    const { data } = await type(`ask ${kind}:* work --timeout 30s`);
    expect(data.groups).toMatchObject([{ outcome: { value: "done" } }]);
    expect(data.groups[0].agents.toSorted()).toEqual(KEYS.map((key) => `${kind}:${key}`));
  },

  async delegate({ kind }) {
    for (const key of ["a", "b"]) await type(`route avoid ${kind}:${key}`);
    const { data, page } = await type(`delegate work --to ${kind}:*`);
    expect(data.answer).toEqual({ state: 1, value: "done" });
    expect(page).toContain(`Delegated to agent ${kind}:c`);
  },

  async "heal repairs what the mesh can, and reports the rest"(fleet) {
    const name = `${fleet.kind}:b`;
    await takeDown(fleet, "b");
    const { data, page } = await type("heal");
    const isUp = (await world.rowOf(name)).downReason === undefined;
    expect([data.healthy, isUp]).toEqual(Array(2).fill(fleet.downReason !== "unreachable"));
    expect(page).toContain(isUp ? "1 agent replaced" : `${name} is unreachable`);
  },

  async "freeze and thaw"({ kind }) {
    const { sectorId } = await world.rowOf(`${kind}:a`);
    await type(`freeze ${sectorId}`);
    const call = mesh.get(kind, "a").work();
    const frozen = await mesh
      .all(kind)
      .work()
      .finally(() => type(`thaw ${sectorId}`));
    expect(frozen.outcomes.get("a")).toMatchObject({ status: "skipped", reason: "frozen" });
    expect(await call).toBe("done");
  },

  async "a frozen name waits, and its neighbours work"({ kind }) {
    const name = `${kind}:a`;
    onTestFinished(() => mesh.thaw().then(ignore, ignore));
    expect((await type(`freeze ${name}`)).page).toContain(`${name} FROZEN\n1 agent paused`);
    const { handled } = await mesh.inspect(name);
    const call = mesh.get(kind, "a", { timeoutMs: WAIT_MS }).work();
    const { outcomes, ready } = await mesh.all(kind).work();
    expect([outcomes.get("a"), ready]).toMatchObject([{ status: "skipped", reason: "frozen" }, 2]);
    expect(await mesh.inspect(name)).toMatchObject({ handled, queue: { depth: 1 } });
    expect((await type("health")).data.todo).toContain(`thaw ${name}`);
    expect((await type(`incident ${name} --yes`)).page).toContain(`manual thaw ${name}`);
    expect((await type(`thaw ${name}`)).data).toMatchObject({ agents: 1, still: [] });
    expect(await call).toBe("done");
  },

  async "a pipeline passes each action's result to the next"({ kind, behave, error }) {
    const { data } = await type(
      `pipeline ${kind}:a,${kind}:*,${kind}:c 3 --action double --timeout 60s`,
    );
    expect(data.answer).toEqual({ state: 1, value: 24 });
    expect(data.stages.map(({ agent }) => agent).join()).toMatch(
      new RegExp(`^${kind}:a,${kind}:[abc],${kind}:c$`),
    );
    await behave("b", { fails: true });
    const stages = KEYS.map((key) => ({ to: `${kind}:${key}`, action: "work" }));
    expect(await mesh.pipeline(undefined, stages, { timeoutMs: WAIT_MS })).toMatchObject({
      answer: { state: -1, conflict: { about: expect.stringContaining(error) } },
      stages: [{ state: 1 }, { agent: `${kind}:b`, state: -1 }],
    });
  },

  async "the runbook heals what the mesh can, and keeps nothing out of use"(fleet) {
    const name = `${fleet.kind}:b`;
    await takeDown(fleet, "b");
    const { data, page } = await type(`incident ${name}`);
    expect(data.resolved).toBe(false);
    expect(page).toContain(`${name} is ${fleet.downReason} since`);
    const isRemote = fleet.downReason === "unreachable";
    expect(page).toContain(isRemote ? "decide check the process" : `proposed heal ${name}`);
    await type(`incident ${name} --yes`);
    expect((await world.rowOf(name)).downReason).toBe(isRemote ? "unreachable" : undefined);
    expect([mesh.route.list(), mesh.circuits.list()]).toEqual([[], []]);
  },

  async "the runbook routes around an agent that is stuck"({ kind, behave }) {
    const name = `${kind}:c`;
    await behave("c", HANGS);
    const abort = new AbortController();
    const options = { to: name, timeoutMs: 600_000, signal: abort.signal };
    const task = mesh.delegate([kind, "work"], options).catch(ignore);
    await until("it is overdue", () => mesh.tasks.list()[0]?.overdue, WAIT_MS);
    const { page } = await type(`incident ${name} --yes`);
    expect(page).toContain(`manual reassign ${name}`);
    expect(mesh.route.list()).toMatchObject([{ target: name }]);
    abort.abort();
    await task;
    await until("it is idle", async () => !(await mesh.why(name)).current, WAIT_MS);
  },

  async "the conversation about a stuck task ends with its reassignment"({ kind, behave }) {
    const name = `${kind}:a`;
    await behave("a", HANGS);
    for (const key of ["b", "c"]) mesh.route.avoid(`${kind}:${key}`);
    const task = mesh.delegate([kind, "work"], { to: `${kind}:*`, timeoutMs: 600_000 });
    await until("it is overdue", () => mesh.tasks.list()[0]?.overdue, WAIT_MS);
    for (const key of ["b", "c"]) mesh.route.allow(`${kind}:${key}`);
    const said = await converse(
      `What's happening with the ${kind}s?`,
      "Yeah route around, and show me what they're stuck on",
      "Do it",
    );
    const steps = [
      `${name} has had a task for`,
      `Recommendation: Investigate ${name}`,
      "Shall I route around them for now?",
      `Traffic now avoids ${name}`,
      "- Task: .*work",
      "Shall I reassign the task?",
      `Task of ${name} reassigned to ${kind}:[bc], completed`,
    ];
    expect(said).toMatch(new RegExp(steps.join(".*"), "s"));
    expect((await task).answer.state).toBe(1);
    expect((await mesh.why(name)).current).toBeUndefined();
  },

  async "the conversation about an agent that is down recommends something"(fleet) {
    const name = `${fleet.kind}:c`;
    await takeDown(fleet, "c");
    const said = await converse("What's happening?", "yes", `why is ${name} down?`);
    expect(said).toMatch(new RegExp(`Recommendation: (Check .*|Heal )${name}`));
    expect(said).toContain(`- Down: ${fleet.downReason} since`);
    expect(mesh.route.list()).toMatchObject([{ target: name }]);
    await converse(`stop avoiding ${name}`, "yes");
    expect(mesh.route.list()).toEqual([]);
  },
};

describe.each(["named agents", "devices", "services"])("%s", (sort) => {
  test.each(Object.keys(OPERATIONS))(
    "%s",
    async (name) => {
      const fleet = world.fleets[sort];
      // Registered first, so that it runs after the operation has brought its agents back.
      onTestFinished(async () => {
        for (const { target } of mesh.route.list()) mesh.route.allow(target);
        await Promise.all(KEYS.map((key) => fleet.behave(key, {})));
      }, WAIT_MS);
      await OPERATIONS[name](fleet);
    },
    120_000,
  );
});

test.each(["devices", "services"])(
  "%s: one that is unreachable has the reliability 0, until it returns",
  async (sort) => {
    const fleet = world.fleets[sort];
    const name = `${fleet.kind}:a`;
    const before = (await world.rowOf(name)).reliabilityScore;
    await fleet.takeDown("a");
    await untilReason(name, "unreachable");
    const listed = (await type(`agents ${name}`)).data[0];
    const { impedance } = await mesh.inspect(name);
    await fleet.bringBack("a");
    await untilReason(name, undefined);
    expect([listed.reliabilityScore, impedance.reliabilityScore]).toEqual([0, 0]);
    expect((await world.rowOf(name)).reliabilityScore).toBe(before);
    expect((await mesh.all(fleet.kind).work()).ready).toBe(3);
  },
  120_000,
);

test("an agent that is not in memory can be frozen, and stays so when its worker dies", async () => {
  await mesh.freeze("temp:x");
  let isAnswered = false;
  const call = mesh.get("temp", "x", { timeoutMs: WAIT_MS }).double(2);
  void call.finally(() => (isAnswered = true));
  await until("it waits", async () => (await world.rowOf("temp:x"))?.currentQueueDepth === 1);
  await mesh.kill("worker-1");
  expect(await mesh.get("temp", "y", { timeoutMs: WAIT_MS }).double(1)).toBe(2);
  await until("its neighbour is unloaded", async () => !(await world.rowOf("temp:y")), WAIT_MS);
  expect(isAnswered).toBe(false);
  await mesh.thaw();
  expect(await call).toBe(4);
  expect((await type("incident temp:x")).data.resolved).toBe(true);
  const { answer } = await mesh.pipeline(4, [{ to: "temp:z", action: "double" }], {
    timeoutMs: WAIT_MS,
  });
  expect(answer).toEqual({ state: 1, value: 8 });
}, 120_000);

test.each([
  ["freeze service:d", "a member of service (a, b, c)"],
  ["freeze clerk:*", "one agent of a kind"],
  ["thaw clerk:a", "clerk:a is not frozen"],
  ["circuits trip clerks:a", "one agent of a kind"],
  ["incident clerk:*", "one name such as service:auth"],
  ["incident service:d", "a member of remoteKinds.service"],
  ["pipeline clerk:a 1", "clerk:a needs an action"],
  ["pipeline lamp:a,clerk:a 1 --action double,triple", "an action of clerk"],
  ["pipeline clerk:a,clerk:b,clerk:c 1 --action double,work", "one for each of the 3 stages"],
])("%s is refused", async (line, message) => {
  await expect(async () => type(line)).rejects.toThrow(message);
});
