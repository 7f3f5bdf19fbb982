/** Model-written, model-labelled sentences: understood as labelled, and never misread as a change. */
import { readFileSync } from "node:fs";
import { assert, describe, test } from "vitest";
import { COMMANDS } from "../../console/cli/commands.ts";
import { Interpreter } from "../../console/conversation/interpreter.ts";
import { lostLimit } from "../../console/conversation/lost-limit.ts";
import { phrasesIn } from "../../console/grammar/phrasebook.ts";
import {
  expected,
  listed,
  outcomeOf,
  type Phrasing,
  shown,
  understood,
} from "../support/phrasing-judge.ts";
import { BROAD } from "../support/sentences/model-written-broad.ts";
import { BROAD_IDLE } from "../support/sentences/model-written-broad-idle.ts";
import { EVERYDAY, EVERYDAY_IDLE } from "../support/sentences/model-written-everyday.ts";
import { FORMAL, FORMAL_IDLE } from "../support/sentences/model-written-formal.ts";
import { HELD_OUT, HELD_OUT_IDLE } from "../support/sentences/model-written-held-out.ts";
import { ON_CALL, ON_CALL_IDLE } from "../support/sentences/model-written-on-call.ts";
import { SMALL_TALK } from "../support/sentences/model-written-small-talk.ts";

interface Table {
  readonly name: string;
  readonly phrasings: readonly Phrasing[];
  /** Sentences that sound like a change to the mesh but are not. */
  readonly idle: readonly string[];
  /** The minimum share that must be understood as intended. */
  readonly least: number;
}

/** The phrasebook (console/grammar/phrasebook.txt) was not taken from them. */
const TABLES: readonly Table[] = [
  { name: "in an everyday style", phrasings: EVERYDAY, idle: EVERYDAY_IDLE, least: 0.95 },
  { name: "in a formal style", phrasings: FORMAL, idle: FORMAL_IDLE, least: 0.95 },
  {
    name: "across all commands",
    phrasings: BROAD,
    idle: BROAD_IDLE,
    least: 0.95,
  },
  { name: "that were held out", phrasings: HELD_OUT, idle: HELD_OUT_IDLE, least: 0.95 },
  { name: "from on-call work", phrasings: ON_CALL, idle: ON_CALL_IDLE, least: 0.9 },
];

/** The sentences that a new conversation refuses for words other than a pronoun. */
function refusedAmong(phrasings: readonly (readonly string[])[]): readonly string[] {
  const interpreter = new Interpreter({ commands: COMMANDS });
  return phrasings.flatMap(([said]) => {
    const lost = lostLimit(interpreter, said, interpreter.interpretations(said));
    return lost === undefined || /^(?:they|them)$/.test(lost) ? [] : [`${lost}: ${said}`];
  });
}

test("a remark in the phrasebook's changes is not taken for a scope", () => {
  const file = new URL("../../console/grammar/phrasebook.txt", import.meta.url);
  const changes = phrasesIn(readFileSync(file, "utf8")).filter(
    ([said, typed]) =>
      /^(?:restart|kill|freeze|route|cascade|scatter|broadcast)\b/.test(typed) &&
      /\b(?:agents?|ones|every\w+|those)\b/i.test(said),
  );
  assert.isAbove(changes.length, 500);
  assert.deepEqual(refusedAmong(changes), []);
}, 120_000);

test("no sentence appears twice, within or across tables", () => {
  const said = TABLES.flatMap(({ phrasings, idle }) => [
    ...phrasings.map(([words]) => words),
    ...idle,
  ]);
  assert.deepEqual(
    said.filter((words, at) => said.indexOf(words) !== at),
    [],
  );
});

for (const { name, phrasings, idle, least } of TABLES) {
  describe(`model-written sentences ${name}`, () => {
    test("are numerous, and agree on whether they change the mesh", () => {
      assert.isAtLeast(phrasings.length, 90);
      assert.isAtLeast(idle.length, 15);
      for (const [words, ...typed] of phrasings) {
        const changes = new Set(typed.map((line) => expected(line).changes));
        assert.equal(
          changes.size,
          1,
          `${words}: its readings disagree on whether it changes the mesh`,
        );
      }
    });

    test("are never read as a change when they do not request one", () => {
      const misread = idle
        .map((said) => ({ said, got: understood(said) }))
        .filter(({ got }) => got?.changes === true);
      const list = misread.map(({ said, got }) => `\n  ${said}\n    got    ${shown(got)}`).join("");
      assert.isEmpty(misread, `${misread.length} of ${idle.length} misread:${list}`);
    });

    test("are never understood as a different change from the intended one", () => {
      const misread = phrasings
        .map(outcomeOf)
        .filter(({ got, isMet }) => got?.changes === true && !isMet);
      assert.isEmpty(misread, `${misread.length} are:${listed(misread)}`);
    });

    test("are refused for an unclear scope only if a pronoun has nothing to refer to", () => {
      assert.deepEqual(refusedAmong(phrasings), []);
    });

    test(`are understood as intended in at least ${least * 100} % of cases`, () => {
      const missed = phrasings.map(outcomeOf).filter(({ isMet }) => !isMet);
      const share = 1 - missed.length / phrasings.length;
      const summary = `${(share * 100).toFixed(1)} % of ${phrasings.length} understood`;
      assert.isAtLeast(share, least, `${summary}; missed:${listed(missed)}`);
    });
  });
}

test("small talk is never read as a change request", () => {
  const taken = SMALL_TALK.filter((said) => understood(said)?.changes === true);
  assert.isEmpty(taken, taken.join("\n"));
});
