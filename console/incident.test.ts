import { afterEach, assert, beforeEach, test } from "vitest";
import { systemClock } from "../base/platform/clock.ts";
import { Host, type Said } from "../test/support/host.ts";
import type { IncidentReport } from "./catalog/observe/incident-command.ts";

const host = new Host();
beforeEach(async () => {
  await host.open();
  sector({});
});
afterEach(() => host.close());

interface State {
  /** Active agents in its two clusters of four. */
  readonly active?: readonly [number, number];
  /** How long its coordinator has been silent, in ms. */
  readonly silentMs?: number;
  readonly answers?: boolean;
  readonly errors?: readonly string[];
}

/** Sets the state of sector 2. */
function sector({ active = [4, 4], silentMs = 1_000, answers = true, errors = [] }: State): void {
  const nowMs = systemClock.nowMs();
  Object.assign(host.mesh, {
    sectors: () => [{ sectorId: "sector-2", lastUpdatedMs: nowMs - silentMs }],
    clusters: (address: string) => {
      host.mesh.ref(`${address}/cluster-1/agent-1`);
      return active.map((activeCount, at) => ({
        clusterId: `${address}/cluster-${at + 1}`,
        activeCount,
        agentCount: 4,
        lastUpdatedMs: nowMs,
      }));
    },
    why: async (address: string) => ({
      address,
      workerAnswers: answers,
      ...(!answers && { blockedBy: { address: "sector-2/cluster-1/agent-3", sinceMs: 5_000 } }),
    }),
    inspect: inspection("worker-2"),
    incidents: () =>
      errors.map((error) => ({ atMs: nowMs - 1, subject: "sector-2/cluster-1/agent-1", error })),
  });
}

/** For a sector that runs on worker-2. */
function inspection(heldBy: string): () => Promise<object> {
  const coordinator = { heldBy, home: "worker-2", backup: "worker-1" };
  return async () => ({ worker: "worker-2", coordinator });
}

async function report(...words: string[]): Promise<IncidentReport> {
  return (await host.json("incident", "sector-2", ...words)) as unknown as IncidentReport;
}

/** The report's commands, with their outcomes. */
function commandsOf({ steps }: IncidentReport): string[] {
  return steps.flatMap(({ commands }) => commands.map(({ state, typed }) => `${state} ${typed}`));
}

test("a healthy sector is reported as responding, and no action is proposed", async () => {
  const { code, out }: Said = await host.say("incident", "sector-2");
  assert.equal(code, 0);
  assert.match(out, /^1 Is the sector unresponsive\? {2}ok\n {2}worker-2 answers\n/);
  assert.match(out, /sector-2 responds\n$/);
  const found = await report();
  assert.isEmpty(commandsOf(found));
  assert.deepEqual(
    found.steps.map(({ state, decide }) => [state, decide.length]),
    Array(5).fill(["ok", 0]),
  );
});

test("a failing cluster is isolated before it is recovered, and nothing is done without a yes", async () => {
  sector({ active: [4, 1] });
  const { code, out, calls } = await host.say("incident", "sector-2");
  assert.equal(code, 1);
  assert.isEmpty(calls);
  assert.match(out, /sector-2\/cluster-2: 1 of 4 active/);
  assert.match(
    out,
    /proposed circuits trip sector-2\/cluster-2 .*\n {2}proposed heal sector-2\/cluster-2 /,
  );
  assert.match(out, /decide when sector-2\/cluster-2 is healthy again: /);
  assert.match(out, /To run the proposed commands: incident sector-2 --yes/);
});

test("with a yes the steps run in that order and are reported", async () => {
  sector({ active: [4, 1] });
  const found = await report("--yes");
  assert.lengthOf(commandsOf(found), 2);
  for (const command of commandsOf(found)) assert.match(command, /^done /);
  assert.deepEqual(
    host.mesh.circuits.list().map(({ target, reason }) => [target, reason]),
    [["sector-2/cluster-2", "incident sector-2"]],
  );
  assert.match(host.mesh.calls[0], /^heal sector-2\/cluster-2/);
});

test("undo reverts what a yes did, and says what cannot be reverted", async () => {
  await host.say("route", "avoid", "sector-1");
  sector({ active: [4, 1] });
  host.mesh.healed = { found: 3, restarted: 3 };
  await host.say("incident", "sector-2", "--yes");
  const { out } = await host.say("undo");
  assert.equal(
    out,
    "circuits undone: circuits reset sector-2/cluster-2\nheal stays: it cannot be undone\n",
  );
  assert.isEmpty(host.mesh.circuits.list());
  // Nothing was done this time, so the previous change is still the latest.
  sector({});
  await host.say("incident", "sector-2", "--yes");
  assert.match((await host.say("undo")).out, /^route undone: route allow sector-1$/m);
});

test("a failed command is reported, and the runbook continues", async () => {
  sector({ active: [4, 1] });
  const broken = async (): Promise<never> => {
    throw new Error("no");
  };
  Object.assign(host.mesh, { restart: broken, heal: broken });
  const found = await report("--yes");
  assert.match(commandsOf(found)[1], /^failed /);
  assert.equal(found.steps[2].commands[1].error, "no");
  assert.lengthOf(found.steps, 5);
  assert.isFalse(found.resolved);
});

test("when most clusters fail the whole sector is isolated, and recovery is left to an operator", async () => {
  sector({
    active: [0, 1],
    errors: ["Error: no route\n at x", "Error: no route\n at y", "Error: z"],
  });
  const found = await report("--yes");
  const [isolation, recovery, ...more] = commandsOf(found);
  assert.match(isolation, /^done circuits trip sector-2 /);
  assert.match(recovery, /^person heal sector-2$/);
  assert.isEmpty(more);
  assert.include(found.steps[3].found, "2 × Error: no route");
  assert.isEmpty(host.mesh.calls.filter((call) => call.startsWith("restart")));
});

test("a hung worker is reported with the agent that blocks it, and is replaced", async () => {
  sector({ answers: false, silentMs: 60_000 });
  const found = await report("--yes");
  assert.include(
    found.steps[0].found,
    "worker-2 is blocked by sector-2/cluster-1/agent-3 for 5.0s",
  );
  assert.deepEqual(commandsOf(found), ["done heal worker-2"]);
  assert.isFalse(found.resolved);
});

test("for an unresponsive node the report says that others take over, and nothing is healed", async () => {
  sector({ answers: false });
  Object.assign(host.mesh, { inspect: async () => ({ worker: "node two" }) });
  const found = await report("--yes");
  assert.match(found.steps[1].found[0], /^node two does not answer: other nodes take its sectors/);
  assert.deepEqual(commandsOf(found), []);
});

test("a takeover by the backup is reported, and the sector is handed back", async () => {
  Object.assign(host.mesh, { inspect: inspection("worker-1") });
  const { out } = await host.say("incident", "sector-2");
  assert.match(out, /worker-1 coordinates it; its home is worker-2, its backup worker-1\n/);
  assert.match(out, /the backup has taken over\n {2}proposed heal sector-2 /);
});

test("a heal that fixes nothing is not reported as a success", async () => {
  sector({ active: [4, 1] });
  Object.assign(host.mesh, { heal: async () => ({ healthy: false, dryRun: false }) });
  const found = await report("--yes");
  assert.match(commandsOf(found)[1], /^failed heal/);
});

test("a silent coordinator on a responsive worker is recovered", async () => {
  sector({ silentMs: 60_000 });
  const found = await report("--yes");
  assert.match(commandsOf(found)[0], /^done heal sector-2$/);
});

test("a frozen sector is reported but is not a failure, and thawing is left to an operator", async () => {
  const sinceMs = Date.parse("2026-11-24T12:00:00Z");
  for (const [scope, thaw] of [
    ["all", "thaw"],
    ["sector-2", "thaw sector-2"],
  ]) {
    sector({ silentMs: 60_000 });
    host.mesh.status_ = { frozen: [{ scope, sinceMs, agents: 8, late: [] }] };
    const found = await report("--yes");
    assert.deepEqual(commandsOf(found), [`person ${thaw}`]);
    assert.match(found.steps[0].found[0], /is frozen since 2026-11-24T12:00:00.000Z/);
    assert.isFalse(found.resolved);
  }
});

test("a frozen cluster is not mistaken for a silent one", async () => {
  sector({ active: [4, 1] });
  const frozen = { scope: "sector-2/cluster-2", sinceMs: 1, agents: 4, late: [] };
  host.mesh.status_ = { frozen: [frozen] };
  assert.deepEqual(commandsOf(await report("--yes")), ["person thaw sector-2/cluster-2"]);
});

test("a sector behind an open circuit is not healthy, even if its agents are active", async () => {
  await host.mesh.circuits.trip("sector-1", "another one");
  assert.isTrue((await report()).resolved);
  await host.mesh.circuits.trip("sector-2", "cooling failed");
  const { code, out } = await host.say("incident", "sector-2");
  assert.equal(code, 1);
  assert.match(out, /the circuit of sector-2 is OPEN since .*: cooling failed/);
  assert.match(out, /decide whether its cause is gone: circuits reset sector-2/);
  assert.notMatch(out, /healthy|responds/);
});

test("a dry run of a yes shows the affected agents", async () => {
  sector({ active: [4, 1] });
  const { out, calls } = await host.say("incident", "sector-2", "--yes", "--dry-run");
  assert.match(out, /incident: touches 8 of 24 agents/);
  assert.isEmpty(calls);
});

host.refuses([[["incident"], /<target> is missing/]]);
test("a cluster is refused in a mesh without a tree", async () => {
  const { code, out, talk, calls } = await host.say("incident", "sector-2/cluster-1");
  assert.deepEqual([code, out, calls], [2, "", []]);
  assert.match(talk, /expected a sector such as sector-12/);
});
test("an unknown sector is reported", async () => {
  const { code, talk } = await host.say("incident", "sector-9");
  assert.equal(code, 1);
  assert.match(talk, /sector-9/);
});
