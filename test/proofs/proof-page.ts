// Writes a proof's result: one row of test/proofs/summary.md, and its whole table with the seed to results.md.
import { readFileSync, writeFileSync } from "node:fs";
import { cpus } from "node:os";
import { count, type Proof, type Row } from "./proof.ts";
import { SUMMARIES } from "./summaries.ts";

const PAGE = new URL("summary.md", import.meta.url);
const PAGE_HEAD = `# Fault-injection results

Each row is one run of \`npm run prove -- NAME\` in a clone, which also writes this page. \`test/proofs/results.md\` has every case, seed
and machine. [Fault testing](README.md) describes the methods.

| Name | What was done | How often | What held |
| --- | --- | --- | --- |`;
const RESULTS = new URL("results.md", import.meta.url);
const RESULTS_HEAD = `# Results of the proofs

\`npm run prove\` generates this page, and its summary in \`summary.md\`. Each table is one run, with its command and seed. \`--full\`
runs the full sizes, and \`--write NAME\` updates one proof.
`;

const lineOf = (cells: readonly string[]): string =>
  `| ${cells.map((text) => text.replaceAll("|", "\\|").replaceAll("\n", " ")).join(" | ")} |`;

/** The rows as a table of fault, count and outcome. */
export function tableOf(rows: readonly Row[]): string {
  return [
    "| fault | count | outcome |",
    "| --- | --- | --- |",
    ...rows.map((row) => lineOf([row.fault, row.count, row.outcome])),
  ].join("\n");
}

/** What was done, how often, and what held. A proof that failed shows every failed row instead, and claims nothing. */
export function summaryOf(name: string, rows: readonly Row[]): string[] {
  const failed = rows.filter(({ holds }) => !holds);
  if (failed.length > 0) {
    const [faults, counts, outcomes] = columnsOf(failed);
    return [faults, counts, `**Failed:** ${outcomes}`];
  }
  const summary = SUMMARIES[name];
  if (summary === undefined || rows[0].outcome.startsWith("not run")) return columnsOf(rows);
  const counts = rows.map((row) => row.count).join("; ");
  const totals = summary.counted.map((noun) => {
    const found = [...counts.matchAll(new RegExp(`(\\d[\\d,]*) ${noun}\\b`, "g"))];
    if (found.length === 0) throw new Error(`${name} counts no "${noun}": correct summaries.ts`);
    const total = found.reduce((sum, [, digits]) => sum + Number(digits.replaceAll(",", "")), 0);
    return count(total, noun);
  });
  return [summary.done, totals.join(", "), summary.held];
}

function columnsOf(rows: readonly Row[]): string[] {
  return (["fault", "count", "outcome"] as const).map((column) =>
    rows.map((row) => row[column]).join("; "),
  );
}

/** Replaces one proof's result on both pages. */
export function writeResult(
  all: readonly Proof[],
  { name, question }: Proof,
  rows: readonly Row[],
  command: string,
): void {
  const replace = (file: URL, head: string, part: RegExp, text: string): string => {
    const found = readFileSync(file, "utf8").matchAll(part);
    const parts = new Map([...found].map(([whole, of]) => [of, whole])).set(name, text);
    return [head, ...all.flatMap((proof) => parts.get(proof.name) ?? [])].join("\n");
  };
  const by = `\`${command}\`, Node ${process.version}, ${cpus().length} cores`;
  const section = `## ${name}\n\n${question}\n\n${tableOf(rows)}\n\nMeasured with ${by}.\n`;
  const sections = /^## (\S+)\n[\s\S]*?^Measured with .*\n/gm;
  writeFileSync(RESULTS, replace(RESULTS, RESULTS_HEAD, sections, section));
  const line = lineOf([`\`${name}\``, ...summaryOf(name, rows)]);
  writeFileSync(PAGE, `${replace(PAGE, PAGE_HEAD, /^\| `([\w-]+)` .*/gm, line)}\n`);
}
