// docs/proof.md: a section for each proof, with the command that produced its table.
import { readFileSync, writeFileSync } from "node:fs";
import { cpus } from "node:os";
import type { Proof, Row } from "./proof.ts";

const PAGE = new URL("../../docs/proof.md", import.meta.url);
const HEAD = `# Fault-injection results

\`npm run prove\` generates this page. Each table is one run, with its command and seed. \`--full\` runs the full sizes, and
\`--write NAME\` updates one section.
`;

/** The rows as a table of fault, count and outcome. */
export function tableOf(rows: readonly Row[]): string {
  const cell = (text: string): string => text.replaceAll("|", "\\|").replaceAll("\n", " ");
  return [
    "| fault | count | outcome |",
    "| --- | --- | --- |",
    ...rows.map((row) => `| ${cell(row.fault)} | ${cell(row.count)} | ${cell(row.outcome)} |`),
  ].join("\n");
}

/** Replaces one proof's section of the page. */
export function writeSection(
  all: readonly Proof[],
  { name, question }: Proof,
  rows: readonly Row[],
  command: string,
): void {
  const by = `\`${command}\`, Node ${process.version}, ${cpus().length} cores`;
  const sections = new Map(sectionsOf(readFileSync(PAGE, "utf8")));
  sections.set(name, `## ${name}\n\n${question}\n\n${tableOf(rows)}\n\nMeasured with ${by}.\n`);
  const known = all.map((proof) => sections.get(proof.name)).filter((text) => text !== undefined);
  writeFileSync(PAGE, [HEAD, ...known].join("\n"));
}

function sectionsOf(page: string): [name: string, text: string][] {
  const parts = page.split(/^## /m).slice(1);
  return parts.map((text) => [text.slice(0, text.indexOf("\n")), `## ${text.trimEnd()}\n`]);
}
