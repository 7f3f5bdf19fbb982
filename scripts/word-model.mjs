// The files of the plain-language model, and digests that show whether it was trained on the current inputs.
// It imports TypeScript, so it needs a loader: tsx, or the test runner.
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { parseAst } from "rolldown/parseAst";
import { phrasesIn } from "../console/grammar/phrasebook.ts";
import { trainingDataOf } from "../console/grammar/reader.ts";

const GRAMMAR = new URL("../console/grammar/", import.meta.url);

/** The trained model. */
export const MODEL_FILE = new URL("learned.json.gz", GRAMMAR);
/** The digests of the model and of its inputs, as they were at the last training. */
export const DIGESTS_FILE = new URL("learned-digests.json", GRAMMAR);

/** Parts of a syntax tree that change with comments and formatting, or that describe types. */
const IGNORED_SYNTAX = new Set(["start", "end", "raw", "typeAnnotation", "returnType"]);

/** The text of a file in console/grammar/, with the same line ends on every platform. */
export function grammarFile(name) {
  return readFileSync(new URL(name, GRAMMAR), "utf8").replaceAll("\r\n", "\n");
}

/** The SHA-256 of a text or of bytes, in hexadecimal. */
export function digestOf(content) {
  return createHash("sha256").update(content).digest("hex");
}

/**
 * The digest of the phrasebook as the command table parses it. The table affects training only through this data, so
 * new help text or an unused flag leaves the digest as it is.
 */
export function trainingDataDigest(phrasebook, commands) {
  const data = trainingDataOf(phrasesIn(phrasebook), commands);
  return digestOf(JSON.stringify(data, (_, value) => (value instanceof Map ? [...value] : value)));
}

/**
 * The digest of reader.ts and of the modules of its directory that it imports, without comments and formatting.
 * `read` returns the text of a module by its name.
 */
export function trainingCodeDigest(read = grammarFile) {
  const names = new Set(["reader.ts"]);
  const trees = [];
  for (const name of names) {
    const { body } = parseAst(read(name), { lang: "ts" });
    for (const { source } of body) {
      if (source?.value.startsWith("./")) names.add(source.value.slice("./".length));
    }
    trees.push(body.filter(({ type }) => type !== "ImportDeclaration"));
  }
  return digestOf(JSON.stringify(trees, withoutIgnoredSyntax));
}

function withoutIgnoredSyntax(key, value) {
  if (IGNORED_SYNTAX.has(key)) return undefined;
  // JSON has no form for these literals.
  return value instanceof RegExp || typeof value === "bigint" ? String(value) : value;
}

/** The digest of the synonym families, without the file's comments. */
function familiesDigest() {
  const lines = grammarFile("families.txt").split("\n");
  return digestOf(lines.filter((line) => line !== "" && !line.startsWith("#")).join("\n"));
}

/** The content that `DIGESTS_FILE` must have for the files as they are now. */
export function currentDigests(commands) {
  return {
    trainingData: trainingDataDigest(grammarFile("phrasebook.txt"), commands),
    families: familiesDigest(),
    trainingCode: trainingCodeDigest(),
    model: digestOf(readFileSync(MODEL_FILE)),
  };
}
