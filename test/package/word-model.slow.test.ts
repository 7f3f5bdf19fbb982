// The plain-language model is committed, so nothing retrains it when one of its inputs changes.
import { readFileSync } from "node:fs";
import { describe, expect, test } from "vitest";
import { COMMANDS } from "../../console/cli/commands.ts";
import type { Command } from "../../console/command/command.ts";
import {
  currentDigests,
  DIGESTS_FILE,
  grammarFile,
  trainingCodeDigest,
  trainingDataDigest,
} from "../../scripts/word-model.mjs";

test("the committed model was trained on the current phrasebook, commands and code", () => {
  expect(
    currentDigests(COMMANDS),
    "console/grammar/learned.json.gz is out of date: run `npm run train:words`, and commit the result",
  ).toEqual(JSON.parse(readFileSync(DIGESTS_FILE, "utf8")));
}, 180_000);

describe("the digest of the training data", () => {
  const PHRASEBOOK = "restart sector-7\n  turn sector 7 off and on again\n";
  const original = trainingDataDigest(PHRASEBOOK, COMMANDS);
  const withRestart = (change: Partial<Command>): string =>
    trainingDataDigest(
      PHRASEBOOK,
      COMMANDS.map((command) => (command.name === "restart" ? { ...command, ...change } : command)),
    );

  test("changes with a sentence or its command line", () => {
    expect(trainingDataDigest(`${PHRASEBOOK}  bounce sector 7\n`, COMMANDS)).not.toBe(original);
    expect(trainingDataDigest(PHRASEBOOK.replace("restart", "freeze"), COMMANDS)).not.toBe(
      original,
    );
  });

  test("changes when a command becomes read-only", () => {
    expect(withRestart({ changesWith: () => false })).not.toBe(original);
  });

  test("ignores help text and the phrasebook's comments", () => {
    expect(withRestart({ help: "Other words." })).toBe(original);
    expect(trainingDataDigest(`# A comment\n${PHRASEBOOK}`, COMMANDS)).toBe(original);
  });
});

describe("the digest of the training code", () => {
  const withLine = (file: string, line: string): string =>
    trainingCodeDigest((name: string) => (name === file ? line : "") + grammarFile(name));

  test("changes with a module that training imports", () => {
    expect(withLine("classifier.ts", "const A = /a/;\n")).not.toBe(
      withLine("classifier.ts", "const A = /b/;\n"),
    );
  });

  test("ignores comments", () => {
    expect(withLine("classifier.ts", "// A comment\n")).toBe(trainingCodeDigest());
  });
});
