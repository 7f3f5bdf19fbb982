// Model-written passing remarks, typed right after a report. None may be read as a command for its agents.
import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { assert, beforeEach, describe, test } from "vitest";
import { FakeMesh } from "../test/support/fake-mesh.ts";
import { Person } from "../test/support/person.ts";
import { localLine } from "./command/line.ts";
import { Repl } from "./repl.ts";

const AGENT = "sector-1/cluster-1/agent-1";

/** Unprompted remarks. None of them is a source of a phrasebook line. */
const PASSING = `
no. yes. nah. nope. yeah. yep. ok. sure. no thanks. yes please. oh no. not now. never mind. forget it.
cool. next. back. again. more. wait. hold on. go on. continue. skip. start. end.
done. out. left. up. first. last.
thanks. thank you. great. good. nice. perfect. awesome. wow. hm. hmm. interesting. I see. got it. right. exactly.
good job. well done. good to know. fair enough. sounds good. makes sense. looks good. that helps. that's odd. that's it.
it works. it's fine. it is what it is. they are slow. they look fine. poor things. leave it. leave them alone.
let it be. I like it. the other one. not them. not them again. them again. cut it out. hold that thought. drop it.
don't touch it. what a mess. who knows. so what. what now. why not. anything else. next please. next one.
coffee first. lunch time.
let me think. give me a minute. be right back. see you later. good night. hello. hi. sorry. oops. lol. test.
hands off them
`
  .split(/[.\n]+/)
  .map((words) => words.trim())
  .filter((words) => words !== "");

let fake: FakeMesh;
let cwd: string;
beforeEach(() => {
  cwd = mkdtempSync(join(tmpdir(), "mesh-passing-"));
  fake = new FakeMesh();
  const agents = fake.agents.bind(fake);
  Object.assign(fake, {
    stats: () => ({ globalMeanImpedance: 100 }),
    agents: (filter: object) =>
      agents(filter).map((row) => ({
        ...row,
        clusterId: row.agentId.replace(/\/agent.*/, ""),
        impedanceScore: 800,
      })),
    why: async () => ({ agents: [], rootCauses: [] }),
  });
});

async function said(...lines: readonly string[]): Promise<string> {
  const person = new Person({ cwd });
  person.type(...lines);
  person.stdin.end();
  await new Repl(person.face, localLine(fake.mesh, person.face.commands)).run();
  return person.out;
}

const offersIn = (out: string): number => out.split("(yes or no)").length - 1;

describe("passing remarks propose no change", () => {
  for (const [context, lines] of [
    ["status", ["status sector-1"]],
    ["inspect", [`inspect ${AGENT}`]],
    ["why", [`why ${AGENT}`]],
    ["a change", ["status sector-1", `route avoid ${AGENT}`]],
  ] as const) {
    test(`after ${context}`, async () => {
      const all = await said(...PASSING.flatMap((words) => [...lines, words]));
      if (offersIn(all) === 0) return;
      const taken: string[] = [];
      for (const words of PASSING) if (offersIn(await said(...lines, words)) > 0) taken.push(words);
      assert.deepEqual(taken, []);
    });
  }
});

test("a bare yes or no reports that no question is pending, and does nothing", async () => {
  for (const answer of ["yes", "no", "Do it", "nah, thanks."]) {
    assert.match(await said("status sector-1", answer), /\nThere is nothing to confirm\.\n$/);
  }
  const after = await said("how is sector 1?", "yeah, route around", "no", "do it");
  assert.match(after, /(There is nothing to confirm\.\n){2}$/);
  assert.isAbove(fake.avoided.length, 0);
});

test("a command that lacks only its target applies to the agents last mentioned", async () => {
  for (const order of ["route around", "route around them", "avoid them"]) {
    assert.include(await said("status sector-1", order), "route avoid sector-1/cluster-2/agent-1");
  }
  assert.include(await said(`inspect ${AGENT}`, "restart"), `restart ${AGENT}`);
  assert.include(await said(`inspect ${AGENT}`, "bring it back up"), `heal ${AGENT}`);
});
