import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { assert, beforeEach, describe, test } from "vitest";
import type { OperatorAct } from "../base/api/services/threat-api.ts";
import { systemClock } from "../base/platform/clock.ts";
import { FakeMesh } from "../test/support/fake-mesh.ts";
import { Person } from "../test/support/person.ts";
import type { Command } from "./command/command.ts";
import { localLine } from "./command/line.ts";
import { Repl } from "./repl.ts";

let cwd: string;
let fake: FakeMesh;
beforeEach(() => {
  cwd = mkdtempSync(join(tmpdir(), "mesh-dialogue-"));
  fake = new FakeMesh();
});

/** Runs a session with these lines. Returns the output and the calls made to the mesh. */
async function said(
  ...lines: string[]
): Promise<{ out: string; calls: readonly string[]; failed: number }> {
  const person = new Person({ cwd });
  person.type(...lines);
  person.stdin.end();
  const { failed } = await new Repl(person.face, localLine(fake.mesh, person.face.commands)).run();
  return { out: person.out, calls: fake.calls, failed };
}

const AGENT = "sector-1/cluster-1/agent-1";

describe("a request that changes the mesh", () => {
  test("is shown as a typed command with the affected agents, and runs after a yes", async () => {
    const { out, calls } = await said("please restart agent 1-1-1", "yes");
    assert.include(out, `restart ${AGENT}`);
    assert.match(out, /touches 1 of [\d,]+ agents/);
    assert.deepEqual(calls, [`restart ${AGENT}`]);
  });

  for (const answer of [
    "no",
    "never mind",
    "yes but only on mondays",
    "what is it?",
    "okay, how are things?",
  ]) {
    test(`does not run after "${answer}"`, async () => {
      assert.deepEqual((await said("restart agent 1-1-1", answer)).calls, []);
    });
  }

  for (const sentence of [
    "let the best available agent compress the archive",
    'ask 20 of them "cache warm?"',
    "remove 5 agents, we don't need them any more",
  ]) {
    test(`needs no names for agents that it chooses or counts: ${sentence}`, async () => {
      assert.notMatch((await said(sentence, "no")).out, /cannot tell which|not understood/);
    });
  }

  test.each([
    "in 5 minutes, restart sector 2",
    "please freeze sector 2, in an hour",
    "at 18:30, send an act cascade to sector 2",
    'at 18:30, broadcast "hello"',
  ])("is not offered for now if it names a time: %s", async (sentence) => {
    assert.deepEqual((await said(sentence, "yes")).calls, []);
  });

  test("needs confirmation even if it only writes to disk", async () => {
    const filled: unknown[] = [];
    const fill = async (_face: unknown, { dryRun }: { dryRun?: boolean }): Promise<unknown> => {
      if (dryRun !== true) filled.push(dryRun);
      return "an empty folder";
    };
    for (const [answer, times] of [
      ["no", 0],
      ["yes", 1],
    ] as const) {
      const person = new Person({ cwd });
      person.type("restore the mesh from the backup in /mnt/monday", answer);
      person.stdin.end();
      const commands = person.face.commands.map((command) =>
        command.name === "restore" ? { ...command, run: fill, render: String } : command,
      ) as readonly Command[];
      await new Repl({ ...person.face, commands }, localLine(fake.mesh, commands)).run();
      assert.match(person.out, /restore \/mnt\/monday\n.*an empty folder\nShall I do this\?/);
      assert.lengthOf(filled, times);
    }
  });

  test("does not run without a preceding question, and never runs twice", async () => {
    assert.deepEqual((await said("yes")).calls, []);
    assert.deepEqual((await said("restart agent 1-1-1", "yes", "yes")).calls, [`restart ${AGENT}`]);
  });

  test("does not run when half of the sentence was not understood", async () => {
    for (const opening of ["", "please "]) {
      const half = `${opening}restart agent 1-1-1 and water the plants`;
      const { calls, failed } = await said(half, "yes");
      assert.deepEqual(calls, []);
      assert.equal(failed, 2);
    }
  });

  test("is understood together with a read-only request, also when it begins like a typed command", async () => {
    const { out, calls } = await said("restart agent 1-1-1 and show me the status", "yes");
    assert.include(out, "MESH-30K STATUS");
    assert.deepEqual(calls, [`restart ${AGENT}`]);
  });

  test("runs at once when it is typed as a command", async () => {
    assert.deepEqual((await said(`restart ${AGENT}`)).calls, [`restart ${AGENT}`]);
  });

  test.each([
    ["restart sector 2", "ok, restart sector 3", "restart sector-3"],
    ["restart sector 2", "yes, restart agent 2-1-1 only", "restart sector-2/cluster-1/agent-1"],
    ["freeze sector 2", "yes, freeze sector 1", "freeze sector-1"],
  ])("after %o, %o is a new command, not a yes", async (order, answer, meant) => {
    const { out, calls } = await said(order, answer);
    assert.deepEqual(calls, []);
    assert.include(out.slice(out.indexOf("Shall I")), meant);
  });

  test.each(["yes, restart it", "ok, restart agent 1-1-1", "yes please, now", "sure, restart it"])(
    "runs after %o, which repeats it",
    async (answer) => {
      assert.deepEqual((await said("restart agent 1-1-1", answer)).calls, [`restart ${AGENT}`]);
    },
  );

  test("is shown again when the yes adds something, or the answer is a question about it", async () => {
    const other = "restart sector-2/cluster-1/agent-1";
    const { out, calls } = await said("restart agent 1-1-1", "yes, and restart agent 2-1-1", "yes");
    assert.lengthOf(out.match(/Shall I do this/g) ?? [], 2);
    assert.deepEqual(calls, [`restart ${AGENT}`, other]);
    for (const question of ["ok, and what would that touch?", "what would that touch?"]) {
      const asked = await said("restart agent 1-1-1", question);
      assert.match(asked.out, /touches 1 of.*Shall I.*touches 1 of.*Shall I/s, question);
      assert.lengthOf(asked.calls, calls.length);
    }
  });

  test.each([
    ["cascade to sector 2", "cascade --select sector-2"],
    ["scatter to sector 2", "scatter --select sector-2"],
    ["tell everyone the market closes early", "broadcast 'the market closes early'"],
    ["ask everyone in sector 2 how they are", "ask 'how they are' --select sector-2"],
  ])("is read as a sentence even if it begins like a command: %o", async (sentence, meant) => {
    const { out, calls } = await said(sentence);
    assert.deepEqual(calls, []);
    assert.include(out, meant);
  });
});

describe("a read-only request", () => {
  test("runs at once, even with two requests in one sentence", async () => {
    const { out, failed } = await said("how are things, and who are we avoiding?");
    assert.include(out, "MESH-30K STATUS");
    assert.include(out, "no routing exclusions");
    assert.equal(failed, 0);
  });

  test("is remembered: 'they' refers to its agents", async () => {
    const { out, calls } = await said("inspect agent 1-1-1", "route around it", "sure");
    assert.include(out, `route avoid ${AGENT}`);
    assert.deepEqual(
      fake.avoided.map(({ target }) => target),
      [AGENT],
    );
    assert.isEmpty(calls.filter((call) => call.startsWith("restart")));
  });
});

describe("after a sector was inspected", () => {
  beforeEach(() => {
    const agents = fake.agents.bind(fake);
    Object.assign(fake, {
      stats: () => ({ globalMeanImpedance: 100 }),
      agents: (filter: Parameters<typeof agents>[0]) =>
        agents(filter).map((row) => ({ ...row, impedanceScore: 900 })),
    });
  });

  test.each([
    "which agents are slow there?",
    "its slowest agents?",
    "list the agents there",
    "which agents are in it?",
  ])("%o applies to that sector", async (question) => {
    const { out } = await said("status sector-2", question);
    const listed = out.slice(out.indexOf("AGENT"));
    assert.include(listed, "sector-2/");
    assert.notInclude(listed, "sector-1/");
  });

  test("'it' means the sector, however many slow agents it has, until another target is mentioned", async () => {
    const { out } = await said(
      "status sector-2",
      "please restart it",
      "inspect agent 1-1-1",
      "restart it",
    );
    const offers = [...out.matchAll(/^ {2}(restart .*)$/gm)].map(([, offer]) => offer);
    assert.deepEqual(offers, ["restart sector-2", `restart ${AGENT}`]);
    for (const about of [["tree sector-1"], ["status sector-2", "heal sector 1", "yes"]])
      assert.match((await said(...about, "restart it")).out, /^ {2}restart sector-1$/m);
  });

  test("a question that names another scope, or asks whether any exist, applies to that scope or the whole mesh", async () => {
    for (const question of ["which agents are slow in sector 1?", "are there any slow agents?"])
      assert.include((await said("status sector-2", question)).out, "sector-1/cluster-1", question);
  });

  test.each([
    ["restart it", "restart sector-2"],
    ["kill it", "kill sector-2"],
  ])("%o means that sector, and is shown before it runs", async (order, meant) => {
    const { out, calls } = await said("status 2", order);
    assert.match(out, new RegExp(`^  ${meant}$`, "m"));
    assert.include(out, "Shall I do this?");
    assert.isEmpty(calls);
  });
});

test.each([
  ["freeze everything", "freeze"],
  ["restart sector2", "restart sector-2"],
])("a command whose argument is not an address is read as a sentence: %o", async (order, meant) => {
  Object.assign(fake, { freeze: async (scope: string) => fake.ref(scope) });
  const { out, calls } = await said(order);
  assert.match(out, new RegExp(`^  ${meant}$`, "m"));
  assert.isEmpty(calls);
});

test("a mistyped address is reported, and nothing else is offered", async () => {
  const { out, failed } = await said("restart sector-99", "restart sector-1/cluster-99");
  assert.notInclude(out, "Shall I");
  assert.equal(failed, 2);
});

test("'they' means the agents listed last", async () => {
  const listed = ["sector-3/cluster-2/agent-4", "sector-3/cluster-2/agent-3"];
  for (const [list, order] of [
    ["agents --slow --limit 2", "route avoid them"],
    ["who are the 2 slowest agents?", "route around them"],
  ]) {
    const { out } = await said(list, order, "yes", "undo", "yes", "why are they slow?");
    for (const agent of listed) assert.include(out, `Traffic now avoids ${agent}`, list);
  }
});

test("a command for several targets is shown and run for each", async () => {
  const { out } = await said("avoid agents 1 and 2 in cluster 1-1", "yes");
  const both = ["sector-1/cluster-1/agent-1", "sector-1/cluster-1/agent-2"];
  for (const agent of both) assert.include(out, `route avoid ${agent}`);
  assert.deepEqual(
    fake.avoided.map(({ target }) => target),
    both,
  );
});

test("input that is not understood is reported, with the nearest commands", async () => {
  const { out, failed } = await said("the agents ought to be restarted some day");
  assert.match(out, /not understood; did you mean: .*restart/);
  assert.equal(failed, 1);
});

test("a dry run of any command that changes the mesh shows what it would affect, and does nothing", async () => {
  const { out, calls } = await said(
    `kill worker-1 --dry-run`,
    `restart ${AGENT} --dry-run`,
    "route avoid sector-1 --dry-run",
  );
  assert.match(out, /kill: touches [\d,]+ of [\d,]+ agents \(worker-1/);
  assert.match(out, /route: touches [\d,]+ of [\d,]+ agents/);
  assert.equal((await said("kill worker-9 --dry-run")).failed, 1, "there is no such worker");
  assert.equal((await said("broadcast hi --select worker-1 --dry-run")).failed, 1, "no selection");
  for (const unknown of ["inbox approve x7", "dead-letters replay 7", "conflicts resolve x7"])
    assert.equal((await said(`${unknown} --dry-run`)).failed, 1, unknown);
  assert.deepEqual(calls, []);
  assert.isEmpty(fake.avoided);
});

test("a dry run and a confirmation prompt name the in-flight operations that would be affected", async () => {
  const { out: quiet } = await said("freeze sector-1 --dry-run");
  assert.match(quiet, /10 messages in flight, no operation there$/m);
  const agents = { ready: 5, selected: 8 };
  fake.live.out = [..."abcde"].map((id) => ({ id, verb: "sync", agents }) as never);
  const named = ["a", "b", "c"].map((id) => `sync ${id} (5 of 8 agents READY)`).join(", ");
  const note = `5 operations in flight there: ${named}, and 2 more`;
  fake.healed = {
    found: 1,
    plan: [{ subject: AGENT, problem: "stopped", remedy: "restart" }],
  };
  for (const line of [
    "freeze sector-1 --dry-run",
    "kill worker-2 --dry-run",
    "heal --dry-run",
    "please restart agent 1-1-1",
  ])
    assert.include((await said(line)).out, note, line);
  assert.include((await said("route avoid sector-1", "undo --dry-run")).out, note);
  assert.notInclude((await said("mode set EMERGENCY --dry-run")).out, "operation");
});

test("a dry run of sampled work shows how many agents, and which they are sampled from", async () => {
  const { out } = await said(
    `pipeline ${AGENT},sector-2/cluster-1,${AGENT} hi --dry-run`,
    `pipeline ${AGENT},sector-1/cluster-1/agent-2 hi --dry-run`,
    "ask hi --sample 3 --dry-run",
    "ask hi --select sector-2 --dry-run",
    "delegate hi --dry-run",
  );
  const some = (from: string): string => `${from}/agent-1, ${from}/agent-2, ${from}/agent-3, …`;
  assert.include(out, `pipeline: touches 3 of 24 agents (sampled from 5: ${AGENT}, `);
  assert.include(out, `pipeline: touches 2 of 24 agents (${AGENT}, sector-1/cluster-1/agent-2);`);
  assert.include(
    out,
    `ask: touches 3 of 24 agents (sampled from 24: ${some("sector-1/cluster-1")})`,
  );
  assert.include(out, `ask: touches 8 of 24 agents (${some("sector-2/cluster-1")})`);
  assert.include(out, "delegate: touches 1 of 24 agents (sampled from 24: ");
});

test("undo reverts changes newest first, and says which it cannot revert", async () => {
  const { out, failed } = await said(
    "route avoid sector-1",
    "route avoid sector-2",
    "undo --dry-run",
    "undo",
    "yes",
    "route list",
    "undo",
    "yes",
    "route list",
    "undo",
  );
  assert.match(out, /^Would undo route: route allow sector-2; nothing was done$/m);
  assert.match(out, /route undone: route allow sector-2/);
  assert.match(out, /sector-1 +any/);
  assert.match(out, /route undone: route allow sector-1/);
  assert.include(out, "no routing exclusions");
  assert.equal(failed, 1);
  const again = await said(`restart ${AGENT}`, "undo");
  assert.equal(again.failed, 1);
});

test("commands confirmed by one yes are one change, and one undo reverts it", async () => {
  const orders: unknown[] = [];
  Object.assign(fake.threats, {
    act: ({ kind, order }: OperatorAct) => kind === "remove" && orders.push(order),
  });
  const { out } = await said(
    "route avoid sector-2",
    "avoid agents 1 and 2 in cluster 1-1",
    "yes",
    "undo --dry-run",
    "undo",
    "yes",
  );
  const ways = "- route allow sector-1/cluster-1/agent-2\n- route allow sector-1/cluster-1/agent-1";
  assert.include(out, `Would undo 2 changes:\n${ways}\nnothing was done`);
  assert.include(out, `2 changes undone:\n${ways}\n`);
  assert.deepEqual(
    fake.avoided.map(({ target }) => target),
    ["sector-2"],
  );
  assert.equal(orders[1], orders[2]);
  assert.notEqual(orders[0], orders[1]);
});

test("undo names the confirmed commands that cannot be reverted, and reverts the rest", async () => {
  const { out } = await said(`avoid agent 1-1-1 and restart agent 1-1-1`, "yes", "undo", "yes");
  assert.match(out, /^route undone: route allow .*\nrestart stays: it cannot be undone$/m);
  assert.isEmpty(fake.avoided);
});

test("an incident ends by offering the runbook's steps, and a yes runs them", async () => {
  const lastUpdatedMs = systemClock.nowMs();
  Object.assign(fake, {
    sectors: () => [{ sectorId: "sector-2", lastUpdatedMs }],
    clusters: () =>
      [1, 2, 3].map((cluster) => ({
        clusterId: `sector-2/cluster-${cluster}`,
        agentCount: 4,
        activeCount: cluster === 2 ? 0 : 4,
        lastUpdatedMs,
      })),
    why: async () => ({ workerAnswers: true }),
    roles: { coordinator: () => ({ heldBy: "worker-1", home: "worker-1", backup: "worker-2" }) },
    incidents: () => [],
  });
  const { out, calls } = await said("incident in sector 2", "no");
  assert.match(out, /Shall I do this\? \(yes or no\)\nNothing was changed/);
  assert.isEmpty([...calls, ...fake.circuits.list()]);
  await said("incident in sector 2", "yes");
  assert.equal(fake.circuits.list()[0].target, "sector-2/cluster-2");
  assert.match(fake.calls[0], /^heal sector-2\/cluster-2/);
});
