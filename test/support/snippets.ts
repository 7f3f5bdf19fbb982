// Finds the fenced snippets in README and the guide, for the tests that run and check them.
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));

/** README and all pages of docs/. */
export const PAGES: readonly string[] = [
  "README.md",
  ...readdirSync(join(ROOT, "docs"))
    .filter((name) => name.endsWith(".md"))
    .map((name) => `docs/${name}`),
];

export interface Block {
  readonly language: string;
  /** The line number of its opening fence. */
  readonly line: number;
  readonly text: string;
}

/** The snippets of a page, in their order. */
export function blocksOf(page: string): Block[] {
  const found: Block[] = [];
  const lines = readFileSync(join(ROOT, page), "utf8").split("\n");
  for (let at = 0; at < lines.length; at++) {
    const opening = /^ *```(.*)$/.exec(lines[at]);
    if (opening === null) continue;
    const from = at + 1;
    do at++;
    while (at < lines.length && !/^ *```$/.test(lines[at]));
    const text = `${lines.slice(from, at).join("\n")}\n`;
    found.push({ language: opening[1], line: from, text });
  }
  return found;
}

/** `// name.js`, or `# name.yaml`, on the first line of a snippet. */
export const fileName = ({ text }: Block): string | undefined =>
  /^(?:\/\/|#) ([\w-]+\.(?:[jt]s|yaml))\n/.exec(text)?.[1];

/** The page's snippet with this file name. Tests must get files here, so that `snippets.test.ts` knows they are run. */
export function fileOf(page: string, name: string): { name: string; text: string } {
  const found = blocksOf(page).find((block) => fileName(block) === name);
  if (found === undefined) throw new Error(`${page} has no file ${name}`);
  return { name, text: found.text };
}

/** A pattern for a printed line that allows other numbers, and borders and gaps of any length. */
export function shape(line: string): RegExp {
  const pattern = line
    .trim()
    .replaceAll(/[.*+?^${}()|[\]\\]/g, "\\$&")
    .replaceAll(/conflict-[a-z0-9]+/g, "conflict-ID")
    .replaceAll(/\d(?:[\d,:]|\\\.|-(?=\d))*/g, "[\\d.,:-]+")
    .replaceAll(/(?<=\+)(ms|s|m|h)\b/g, "(?:ms|s|m|h)")
    .replaceAll(/(?<=\+) (B|KiB|MiB)\b/g, " (?:B|KiB|MiB)")
    .replaceAll("conflict-ID", "conflict-[a-z0-9]+")
    .replaceAll("…", ".*")
    .replaceAll(/ {2,}| (?=│$)/g, " +")
    .replaceAll(/─+/g, "─+");
  return new RegExp(`^ *${pattern} *$`, "m");
}

/**
 * The page's `console` snippet with this beginning. Tests must get snippets here, so that `snippets.test.ts` knows they
 * are run.
 */
export function consoleOf(page: string, beginning: string): Console {
  const found = blocksOf(page).find(
    ({ language, text }) => language === "console" && text.startsWith(beginning),
  );
  if (found === undefined) throw new Error(`${page} has no console snippet "${beginning}…"`);
  const lines = found.text
    .replaceAll(/ *\\\n */g, " ")
    .trimEnd()
    .split("\n");
  const typed = lines.filter((line) => PROMPT.test(line));
  if (typed.length === 0)
    return { typed: lines.filter((line) => !/^(#.*)?$/.test(line)), shown: [] };
  return {
    typed: typed.map((line) => line.replace(PROMPT, "")),
    shown: lines.filter((line) => !PROMPT.test(line)),
  };
}

const PROMPT = /^(\$|mesh>) /;

/** The typed input and the printed output. If some lines have a prompt, the others are output. */
export interface Console {
  readonly typed: readonly string[];
  readonly shown: readonly string[];
}
