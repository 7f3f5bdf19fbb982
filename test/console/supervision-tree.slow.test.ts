// Finding a crash from the root of the tree, at the prompt of a mesh on real threads.
import { tmpdir } from "node:os";
import { afterAll, beforeAll, expect, test } from "vitest";
import { localLine } from "../../console/command/line.ts";
import { Repl } from "../../console/repl.ts";
import type { Mesh } from "../../index.ts";
import { call, startMesh, until } from "../support/mesh.ts";
import { Person } from "../support/person.ts";

const CLUSTER = "sector-3/cluster-2";
const [PARENT, STASHER] = [`${CLUSTER}/agent-4`, `${CLUSTER}/agent-5`];
const [CRASHER, TEMPORARY] = ["sector-1/cluster-1/agent-2", "sector-2/cluster-1/agent-1"];

let mesh: Mesh;
let child: string;
let grandchild: string;

const run = (agent, ...steps) => call(mesh, agent, steps);
const crash = (agent, text) => expect(run(agent, ["fail", text])).rejects.toThrow();

async function typed(line) {
  const person = new Person({ cwd: tmpdir() });
  person.stdin.end(`${line}\n`);
  await new Repl(person.face, localLine(mesh, person.face.commands)).run();
  return person.out;
}

const agentsIn = (page) => page.match(/^sector-\S+/gm);

beforeAll(async () => {
  const regions = {
    [CLUSTER]: { intensity: { maxRestarts: 9 } },
    "sector-2": { restart: "temporary" },
  };
  mesh = await startMesh("event-recording", { supervision: { regions } });
  child = mesh.address(await run(PARENT, ["spawn", "child"]));
  grandchild = mesh.address(await run(child, ["spawn", "grandchild"]));
  await crash(CRASHER, "first");
  await crash(TEMPORARY, "second");
  for (const text of ["third", "\u001b[2Jfourth"]) await crash(grandchild, text);
  await run(grandchild, ["note", "restarted"]);
  await until("the incidents", () => mesh.incidents().length === 4);
});
afterAll(() => mesh.stop({ deadlineMs: 100 }));

test("tree counts the restarts in each subtree, down to a child's child", async () => {
  const root = await typed("tree");
  expect(root).toMatch(
    /orchestrator .* 3 restarts\n.*sector-1 .* 1 restart\n.*sector-2 [^\n]*\d\n.*sector-3 .* 2 restarts/,
  );
  expect(await typed("tree sector-3")).toMatch(/cluster-1 [^\n]*\d\n.*cluster-2 .* 2 restarts/);
  expect(await typed(`tree ${CLUSTER} --depth 3`)).toMatch(
    new RegExp(
      `agent-4 .*queue 0, 2 restarts of children\n.*${child} +active, 2 restarts of children\n.*${grandchild} +active, 2 restarts\n`,
    ),
  );
});

test("inspect of each supervisor has the incidents below it, with their messages", async () => {
  for (const supervisor of ["orchestrator", "sector-3", CLUSTER, PARENT, child]) {
    const page = await typed(`inspect ${supervisor}`);
    expect(page).toMatch(
      new RegExp(`${grandchild} of ${PARENT}: .*told to fail.*\n +message: .*fourth`),
    );
    expect(page).not.toContain("\u001b[2J");
    expect(page.includes(CRASHER)).toBe(supervisor === "orchestrator");
  }
  expect(await typed("inspect sector-3/cluster-1")).toMatch(/incidents +none/);
});

test("inspect shows the policy, the children and the stash", async () => {
  expect(await typed(`inspect ${CLUSTER}`)).toMatch(
    /policy +one-for-one, transient, at most 9 restarts/,
  );
  expect(await typed("inspect sector-2")).toMatch(
    /policy +one-for-one, temporary, at most 5 restarts/,
  );
  expect(await typed(`inspect ${PARENT}`)).toMatch(
    new RegExp(`children +${child} active, 2 restarts of children`),
  );
  for (let i = 0; i < 3; i++) mesh.tell(STASHER, [["stashUntilReady"]]);
  await run(STASHER, ["note", "after them"]);
  expect(await typed(`inspect ${STASHER}`)).toMatch(/stash +3 messages/);
});

test("a parent of many children lists the first, and counts the others", async () => {
  const parent = "sector-4/cluster-1/agent-1";
  await run(parent, ...Array(25).fill(["spawn", "one of many"]));
  expect(await typed(`inspect ${parent}`)).toContain("and 5 more");
  expect(await typed("tree sector-4/cluster-1 --depth 2")).toContain("and 5 more");
});

test.each(["agents --restarts", "top --sort restarts", "What crashed?"])(
  "%s lists the agents that have crashed, most restarts first",
  async (line) => {
    const page = await typed(line);
    expect(page).toMatch(/RESTARTS▼? +OF CHILDREN/);
    expect(page).toMatch(new RegExp(`^${PARENT} +0 +2 .*\n${CRASHER} +1 +0 `, "m"));
    expect(agentsIn(page)).toEqual([PARENT, CRASHER, TEMPORARY]);
  },
);
