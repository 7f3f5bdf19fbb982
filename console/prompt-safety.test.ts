// What the REPL runs at once, what it asks about, and what it refuses. The remarks here are model-written.
import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { assert, beforeEach, describe, test } from "vitest";
import { FakeMesh } from "../test/support/fake-mesh.ts";
import { Person } from "../test/support/person.ts";
import { COMMANDS } from "./cli/commands.ts";
import { localLine, meshCommandNamed } from "./command/line.ts";
import type { MeshConnection } from "./command/mesh-connection.ts";
import { Repl } from "./repl.ts";

const AGENT = "sector-1/cluster-1/agent-1";
const QUESTION = "(yes or no)";

let cwd: string;
let fake: FakeMesh;
/** Every changing command that reached the mesh. */
let changes: [string, object][];
let line: MeshConnection;
beforeEach(() => {
  cwd = mkdtempSync(join(tmpdir(), "mesh-prompt-"));
  fake = new FakeMesh();
  changes = [];
  const local = localLine(fake.mesh, COMMANDS);
  line = {
    ...local,
    call: (name, args, ...more) => {
      if (meshCommandNamed(COMMANDS, name).changesWith(args)) changes.push([name, args]);
      return local.call(name, args, ...more);
    },
  };
});

async function typed(...lines: string[]) {
  const person = new Person({ cwd });
  person.type(...lines);
  person.stdin.end();
  const { failed } = await new Repl(person.face, line).run();
  return { out: person.out, talk: person.talk, failed };
}

describe("a line that starts with a command word", () => {
  test.each([
    "cascade help",
    "cascade snyc",
    "cascade snyc --strategy wave",
    "cascade latency looks high",
    "cascade sync is slow today",
    "cascade isn't working, it's stuck",
    `cascade "sync" looks slow`,
    "cascade ?",
    "cascade 7",
    "cascade #12 failed",
    "scatter failed again",
    "broadcast history",
    "broadcast history --json",
    "broadcast is slow with --quorum 0.9",
    "delegate is timing out",
    "ask again",
    "pipeline is stuck",
    "freeze #2",
  ])("runs nothing without a yes: %s", async (remark) => {
    await typed(remark, "version");
    assert.deepEqual(changes, []);
  });

  test("is asked about at a terminal, with the verb that was probably meant", async () => {
    const person = new Person({ cwd, terminal: true });
    const running = new Repl(person.face, line).run();
    person.type("cascade snyc");
    await person.hears(/"snyc" is not a verb; did you mean "sync"\?.*touches 24 of 24.*yes or no/s);
    person.type("no", ".exit");
    assert.deepInclude(await running, { failed: 0 });
    assert.deepEqual(changes, []);
  });

  test("is sent after a yes, once", async () => {
    await typed("broadcast history", "yes", "yes");
    assert.deepEqual(changes, [["broadcast", { message: "history" }]]);
  });

  test("fails a script that does not answer", async () => {
    const { failed, talk } = await typed("broadcast hello", "version", "broadcast bye");
    assert.equal(failed, 2);
    assert.include(talk, "not run, because it was not confirmed: broadcast hello");
  });

  test("is withdrawn by the next command, even one that fails", async () => {
    await typed("broadcast history", "inspect sector-99", "yes");
    assert.deepEqual(changes, []);
  });

  test.each([
    "cascade",
    "cascade sync",
    "cascade sync --strategy wave # as every morning",
    `cascade act '{"add": 1}'`,
    "cascade 'latency looks high'",
    `broadcast {"add": 1}`,
    "broadcast flush --select sector-2",
    `tell ${AGENT} hello there`,
    `delegate "help"`,
  ])("runs at once when it is clearly a command: %s", async (command) => {
    assert.notInclude((await typed(command)).out, QUESTION);
    assert.lengthOf(changes, 1);
  });
});

describe("undo", () => {
  const avoided = () => fake.avoided.map(({ target }) => target);

  test("asks first", async () => {
    const { out } = await typed("route avoid sector-1", "undo", "no");
    assert.match(out, /route allow sector-1.*yes or no/s);
    assert.deepEqual(avoided(), ["sector-1"]);
    await typed("undo", "yes");
    assert.isEmpty(avoided());
  });

  test.each([`tell ${AGENT} hello`, "broadcast 'hello'", "cascade sync", "delegate 'a task'"])(
    "stops at %s, and leaves the change before it alone",
    async (command) => {
      const { talk } = await typed("route avoid sector-1", command, "undo", "yes", "undo", "yes");
      assert.include(talk, `undo: ${command.split(" ")[0]} cannot be undone`);
      assert.deepEqual(avoided(), ["sector-1"]);
    },
  );

  test("asks again when another console made a change before the yes", async () => {
    const person = new Person({ cwd });
    const running = new Repl(person.face, line).run();
    person.type("route avoid sector-1", "undo");
    await person.hears(/yes or no/);
    await line.call("route", { action: "avoid", target: "sector-2" });
    person.stdin.end("yes\n");
    await running;
    assert.match(person.out, /another change was made meanwhile.*route allow sector-2/s);
    assert.deepEqual(avoided(), ["sector-1", "sector-2"]);
  });
});

describe("a method call", () => {
  test.each([
    ["mesh.heal(target='SECTOR-2')", "heal", { target: "sector-2" }],
    ["mesh.heal('SECTOR2-CLUSTER1-AGENT-03')", "heal", { target: "sector-2/cluster-1/agent-3" }],
    [">>> mesh.freeze(scope='sector-2')", "freeze", { scope: "sector-2" }],
    [`freeze( scope = "sector-2", );`, "freeze", { scope: "sector-2" }],
    ["mesh.freeze()", "freeze", {}],
    [
      `mesh.delegate(task=Task("Analyze Q3, and Q4"), to='CLASS_D_GPU', timeout_seconds=60)`,
      "delegate",
      { task: "Analyze Q3, and Q4", to: "CLASS_D_GPU", timeout: 60_000 },
    ],
    [
      `mesh.delegate(\n... task=Task("x"),\n... to='sector-2'\n... )`,
      "delegate",
      { task: "x", to: "sector-2" },
    ],
    [
      `mesh.ask("What's your hash?", sample_size=10, capability_filter=None)`,
      "ask",
      { message: "What's your hash?", sample: 10 },
    ],
    [
      `mesh.broadcast("Closed", 3, require_ack=True)`,
      "broadcast",
      { message: "Closed", quorum: 1, priority: 3 },
    ],
  ])("keeps its arguments: %s", async (call, name, args) => {
    // The fake mesh selects by address only.
    const select = fake.select.bind(fake);
    fake.select = (selection) => select(selection.replace("CLASS_D_GPU", "sector-1"));
    await typed(call);
    assert.deepEqual(changes, []);
    await typed(call, "yes");
    assert.deepEqual(changes, [[name, args]]);
  });

  test.each([
    ["mesh.freeze(scop='sector-2')", /unknown argument "scop"; did you mean "scope"/],
    ["mesh.freeze(scope=sector)", /expected a quoted text/],
    ["mesh.freeze(scope=None)", /scope: expected/],
    ["mesh.freeze(scope='')", /scope: expected/],
    ["mesh.freeze(scope='payments')", /payments/],
    ["mesh.freeze('sector-1', 'sector-2')", /too many arguments/],
    ["mesh.freeze('sector-1', scope='all')", /given twice/],
    ["mesh.freeze(scope='sector-2'", /end with \)/],
    ["mesh.heal({ target: 'sector-2' })", /expected a quoted text/],
  ])("is refused, not widened: %s", async (call, error) => {
    const { talk } = await typed(call, "yes");
    assert.match(talk, error);
    assert.deepEqual(changes, []);
  });
});

describe("plain words", () => {
  test.each([
    ["how deep is the DLQ", "dead-letters summary"],
    ["who are the 2 slowest agents?", "agents --slow --limit 2"],
    ["errors in the logs", "logs --level error"],
  ])("echo the read-only command they chose: %s", async (sentence, command) => {
    assert.equal((await typed(sentence)).out.split("\n")[0], `running: ${command}`);
  });

  test.each([
    ["pop the breaker on sector 2", "circuits trip sector-2"],
    ["bounce sector 2", "restart sector-2"],
    ["restart sector 2 from scratch", "restart sector-2 --reset"],
    ["fail over sector 2", "route avoid sector-2"],
    ["shut down the mesh", "stop"],
  ])("know on-call jargon: %s", async (sentence, command) => {
    assert.include((await typed(sentence)).out, `  ${command}\n`);
    assert.deepEqual(changes, []);
  });

  test.each([
    "don't restart sector 2",
    "do not kill worker 1",
    "never freeze the mesh",
    "nobody bounce sector 2",
    "refrain from healing sector 1",
    "stop restarting sector 2",
    "restart everything except sector 2",
    "under no circumstances thaw sector 1",
  ])("suggest no change after: %s", async (sentence) => {
    const { out } = await typed(sentence, "yes");
    assert.notMatch(out, /(?:mean:|,) (?:help )?(?:restart|kill|freeze|heal|thaw|route avoid)\b/);
    assert.deepEqual(changes, []);
  });

  test("do not offer a detour after a report when the sentence rules it out", async () => {
    const agents = fake.agents.bind(fake);
    Object.assign(fake, {
      stats: () => ({ globalMeanImpedance: 100 }),
      agents: (filter) =>
        agents(filter).map((row) => ({
          ...row,
          clusterId: "sector-2/cluster-1",
          impedanceScore: 900,
        })),
    });
    assert.include((await typed("how is sector 2?")).out, QUESTION);
    const { out } = await typed("how is sector 2? don't change anything");
    assert.include(out, "running: status sector-2");
    assert.notInclude(out, QUESTION);
  });

  test.each([
    "freeze, payments only",
    "please freeze (payments)",
    `freeze ""`,
    "freeze this agent",
    "freeze the payments sector",
    "heal the bad cluster",
    "please run mesh.freeze(scope='sector-2')",
  ])("neither offer nor suggest the whole mesh for: %s", async (sentence) => {
    const { out } = await typed(sentence, "yes");
    assert.notMatch(out, /(?:mean:|,) (?:freeze|heal)[,?]/);
    assert.deepEqual(changes, []);
  });
});

test("stop asks first, and in answer to a question it means no", async () => {
  const { out } = await typed("stop", "no", "broadcast history", "stop", "yes");
  assert.lengthOf(out.match(/Nothing was changed/g), 2);
  assert.deepEqual(changes, []);
});

test("help groups the commands by task, and lists each once", async () => {
  const { out } = await typed("help");
  assert.match(out, /\nRun a mesh:\n {2}start .*\n {2}stop /);
  assert.match(out, /\nFind the cause of a problem:\n {2}logs /);
  const listed = [...out.matchAll(/^ {2}(\S+) /gm)].map(([, name]) => name);
  assert.sameMembers(
    listed,
    COMMANDS.map(({ name }) => name),
  );
});

test.each(["find slow agents", "find stragglers"])("%s is still a sentence", async (sentence) => {
  assert.match((await typed(sentence)).out, /agents --slow|top/);
});
