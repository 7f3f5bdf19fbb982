/** Reads the YAML file of `--config`, so that every value arrives as it was typed. */

import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import type * as Yaml from "yaml";
import { decodeTextFile, TextEncodingError } from "../../../base/platform/files/text-file.ts";
import { briefly } from "../../command/command.ts";
import { camelCase } from "../../command/values.ts";
import { codeOf, errorMessageOf } from "../../terminal/exit.ts";

/** One key of the file. */
export interface FileEntry {
  readonly key: string;
  /** As YAML reads it, apart from the texts in a list or mapping. Null if the key has no value. */
  readonly value: unknown;
  /** The characters of a value that YAML reads as a number or as a boolean, such as `007`. */
  readonly typed: string | undefined;
  /** `mesh.yaml:3`. */
  readonly place: string;
}

/** The options of agents, models and remote kinds that are texts, or lists or mappings of texts. */
const TEXT_OPTIONS: ReadonlySet<string> = new Set([
  ...["url", "user", "username", "password", "token", "secret", "apiKey", "joinToken", "headers"],
  ...[
    "model",
    "system",
    "skill",
    "kind",
    "module",
    "env",
    "prefix",
    "twin",
    "capabilities",
    "calls",
  ],
  ...["atMostOnce", "baseTopic", "fullTopic", "topic", "online", "command", "reply", "telemetry"],
]);
/** Options whose content is the user's own, so that a name says nothing about a type. */
const FREE_OPTIONS: ReadonlySet<string> = new Set(["options", "request", "tags"]);
/** Options that map the user's own names to further options. */
const NAMED_OPTIONS: ReadonlySet<string> = new Set(["remoteKind", "remoteKinds", "members"]);
/** In double quotes, the `\t` of `"C:\temp"` is a tab. */
const QUOTED_WINDOWS_PATH = /^"(?:[a-z]:|\.\.?)\\[^\\]/i;

/** What to do about the library's errors that a value or a pasted file commonly causes. */
const FIXES: Partial<Record<Yaml.ErrorCode, string>> = {
  BAD_SCALAR_START: "put the value in single quotes",
  MULTIPLE_DOCS: "remove the --- line between them",
};

/** What is known of a value's type. */
type Expected = "text" | "option" | "names" | "anything";

/** The entries of the file at `full`, which messages call `path`. Adds what is wrong with it to `problems`. */
export function readConfigFile(full: string, path: string, problems: string[]): FileEntry[] {
  const refuse = (expected: string, got: string): FileEntry[] => {
    problems.push(`config: expected ${expected}, got ${got}`);
    return [];
  };
  let source: string;
  try {
    // YAML counts a lone CR as a line end, and the library does not.
    source = decodeTextFile(readFileSync(full), "it").replace(/\r(?!\n)/g, "\n");
  } catch (error) {
    const why = codeOf(error) === "ENOENT" ? "it does not exist" : errorMessageOf(error);
    const expected =
      error instanceof TextEncodingError ? "UTF-8 or UTF-16" : "a readable YAML file";
    return refuse(expected, `${briefly(path)}: ${why}`);
  }
  const pasted = source
    .split("\n")
    .findIndex((line) => /^ *(?:[\w-]+: *|- *)?[\u00a0\u202f]/.test(line));
  if (pasted >= 0)
    return refuse("a plain space", `a no-break space (${path}:${pasted + 1}); retype it`);

  const yaml = loadYaml();
  const lines = new yaml.LineCounter();
  const placeOf = (offset = 0): string => `${path}:${lines.linePos(offset).line}`;
  const document = yaml.parseDocument(source, { lineCounter: lines });
  // The library's own message for a tab often names another line and another cause.
  const tab = document.errors.length > 0 ? /^ *\t/m.exec(source) : null;
  if (tab !== null) return refuse("spaces for indentation", `a tab (${placeOf(tab.index)})`);
  for (const error of document.errors) {
    // The library appends a source excerpt on further lines.
    const [message] = error.message.split("\n");
    const fix = FIXES[error.code];
    const why =
      error.code === "MULTIPLE_DOCS" ? "it has several documents" : message.replace(/:$/, "");
    refuse("YAML", `${briefly(path)}: ${why}${fix === undefined ? "" : `; ${fix}`}`);
  }
  if (document.errors.length > 0) return [];
  // A file that a full disk or a failed template has emptied would otherwise start the demo.
  if (isEmpty(document.contents))
    return refuse(
      "settings",
      `${briefly(path)}: it has none; add some, or start without this file`,
    );
  if (!yaml.isMap(document.contents))
    return refuse("keys and values", `${briefly(path)}: it is not a YAML mapping`);

  yaml.visit(document, {
    Pair(_, { key, value }) {
      if (!yaml.isScalar(value)) return;
      const misreading = misreadingOf(String(key), value, source);
      if (misreading === undefined) return;
      const place = placeOf(value.range?.[0]);
      problems.push(`${key}: ${misreading} (${place}); put the value in single quotes`);
    },
  });
  return document.contents.items.map((pair): FileEntry => {
    const key = yaml.isScalar(pair.key) ? String(pair.key.value) : String(pair.key);
    const place = placeOf(pair.key?.range[0]);
    try {
      // This throws for an alias bomb or an undefined alias.
      const value: unknown = pair.value?.toJS(document) ?? null;
      const node = yaml.isAlias(pair.value) ? pair.value.resolve(document) : pair.value;
      if (yaml.isScalar(node)) return { key, value, typed: typedOf(node), place };
      const expected = NAMED_OPTIONS.has(camelCase(key)) ? "names" : "option";
      return { key, value: readNode(node, expected, document), typed: undefined, place };
    } catch (error) {
      problems.push(`${key}: expected a value, got ${errorMessageOf(error)} (${place})`);
      return { key, value: null, typed: undefined, place };
    }
  });
}

/** Whether a file has only white space, comments, `---` or `{}`. */
function isEmpty(contents: Yaml.ParsedNode | null): boolean {
  const yaml = loadYaml();
  if (yaml.isMap(contents)) return contents.items.length === 0;
  return contents === null || (yaml.isScalar(contents) && contents.value === null);
}

/** Why YAML would drop or change characters of a value. It never quotes the value, which may be a password. */
function misreadingOf(key: string, scalar: Yaml.Scalar, source: string): string | undefined {
  const { tag, anchor, value, range } = scalar;
  if (tag?.startsWith("!")) return "YAML reads a leading ! as a tag";
  if (QUOTED_WINDOWS_PATH.test(source.slice(range?.[0], range?.[1])))
    return "YAML reads a backslash in double quotes as an escape";
  const isSecret = /(password|secret|token|api-?key)$/i.test(key);
  if (isSecret && /^(Null|NULL)$/.test(scalar.source ?? "") && value === null)
    return "YAML reads this word as no value";
  const isAliased = anchor !== undefined && source.includes(`*${anchor}`);
  const isEmpty = value === null && scalar.source === "";
  if (anchor !== undefined && (isEmpty || (isSecret && !isAliased)))
    return "YAML reads a leading & as an anchor";
  if (!isEmpty) return undefined;
  // Elsewhere, `workers: #4` is a value that was commented out.
  return isSecret && /^[ \t]*#[^\s]/.test(source.slice(range?.[0]))
    ? "YAML reads a leading # as a comment"
    : undefined;
}

function typedOf({ value, source, tag }: Yaml.Scalar): string | undefined {
  return value === null || typeof value === "string" || tag !== undefined ? undefined : source;
}

/** `parents` are the lists and mappings around the node. Throws if an alias refers to one of them. */
function readNode(
  given: unknown,
  expected: Expected,
  document: Yaml.Document,
  parents: readonly unknown[] = [],
): unknown {
  const yaml = loadYaml();
  const node = yaml.isAlias(given) ? given.resolve(document) : given;
  if (parents.includes(node)) throw new Error(`the alias ${given} inside its own anchor's value`);
  const read = (child: unknown, as: Expected): unknown =>
    readNode(child, as, document, [...parents, node]);
  if (yaml.isSeq(node)) return node.items.map((item) => read(item, expected));
  if (yaml.isScalar(node)) {
    const typed = typedOf(node);
    const isText = typed !== undefined && (expected === "text" || losesDigits(typed, node.value));
    return isText ? typed : node.value;
  }
  if (!yaml.isMap(node)) return null;
  const members: Record<string, unknown>[] = node.items.map(({ key, value }) => {
    const name = String(read(key, "text") ?? "");
    // YAML 1.1 merges another mapping under this key.
    if (name === "<<" && document.directives?.yaml.version === "1.1")
      return Object.assign({}, ...[read(value, expected)].flat().reverse());
    return { [name]: read(value, expectedUnder(name, value, expected)) };
  });
  return Object.fromEntries(members.flatMap((member) => Object.entries(member)));
}

function expectedUnder(key: string, value: unknown, parent: Expected): Expected {
  if (parent === "names") return "option";
  if (parent !== "option") return parent;
  if (FREE_OPTIONS.has(key)) return "anything";
  const name = camelCase(key);
  if (NAMED_OPTIONS.has(name)) return "names";
  // The words of a command are texts, but `restart: false` is not.
  if (name === "restart" && loadYaml().isSeq(value)) return "text";
  // Any other mapping has options, as `{ env: NAME }` for a token does.
  const mayBeText = name === "headers" || !loadYaml().isMap(value);
  return mayBeText && TEXT_OPTIONS.has(name) ? "text" : "option";
}

/** Whether a number cannot hold what was typed: a leading zero, or more digits than it has. */
function losesDigits(typed: string, value: unknown): boolean {
  if (/^[-+]?0\d+$/.test(typed)) return true;
  if (/^[-+]?\d+$/.test(typed)) return !Number.isSafeInteger(value);
  return /^\d/.test(typed) && value === Number.POSITIVE_INFINITY;
}

/** On demand: the import takes as long as a whole short command. */
function loadYaml(): typeof Yaml {
  return createRequire(import.meta.url)("yaml");
}
