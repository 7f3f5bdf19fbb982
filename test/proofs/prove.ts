// npm run prove -- [--full] [--seed N] [--seeds N] [--write] [NAME…]
//
// Runs the proofs and prints their results. When all are run, or with --write, each
// replaces its result in test/proofs/summary.md and results.md as soon as it finishes.
import { parseArgs } from "node:util";
import { tableOf, writeResult } from "./proof-page.ts";
import { proofs } from "./proofs.ts";

const HELP = `Usage: npm run prove -- [options] [name ...]

Runs the named proofs of test/proofs/summary.md, or all of them, and prints the results.

Options:
  --full      full-size runs, which take hours
  --seed N    random seed (default: a new one)
  --seeds N   number of simulator seeds
  --write     update the named proofs in test/proofs/summary.md (a run of all proofs always does)
  --help      this page

Proofs:
${proofs.map(({ name, question }) => `  ${name.padEnd(18)}${question}`).join("\n")}
`;

interface Wanted {
  readonly names: readonly string[];
  readonly isFull: boolean;
  readonly writes: boolean;
  readonly seed: number;
  readonly seeds: number | undefined;
}

function wholeNumber(name: string, text: string | undefined): number | undefined {
  if (text === undefined) return undefined;
  if (!/^\d{1,15}$/.test(text)) throw new Error(`--${name}: expected a whole number, got ${text}`);
  return Number(text);
}

/** Parses the arguments; returns undefined if help was requested. */
function read(words: readonly string[]): Wanted | undefined {
  const { values, positionals: names } = parseArgs({
    args: [...words],
    allowPositionals: true,
    options: {
      full: { type: "boolean", default: false },
      seed: { type: "string" },
      seeds: { type: "string" },
      write: { type: "boolean", default: false },
      help: { type: "boolean", default: false },
    },
  });
  if (values.help) return undefined;
  for (const name of names) {
    if (!proofs.some((proof) => proof.name === name))
      throw new Error(`no proof is named ${name}: ${proofs.map((proof) => proof.name).join(", ")}`);
  }
  return {
    names,
    isFull: values.full,
    writes: values.write || names.length === 0,
    seed: wholeNumber("seed", values.seed) ?? Math.floor(Math.random() * 2 ** 32),
    seeds: wholeNumber("seeds", values.seeds),
  };
}

/** Runs the proofs and returns the number of failed rows. */
async function prove({ names, isFull, writes, seed, seeds }: Wanted): Promise<number> {
  const chosen = proofs.filter(({ name }) => names.length === 0 || names.includes(name));
  const how = [
    ...(isFull ? ["--full"] : []),
    `--seed ${seed}`,
    ...(seeds === undefined ? [] : [`--seeds ${seeds}`]),
  ].join(" ");
  process.stdout.write(`seed ${seed}\n`);
  let broken = 0;
  for (const proof of chosen) {
    process.stdout.write(`\n${proof.name}: ${proof.question}\n`);
    const tell = (line: string): unknown => process.stdout.write(`  ${line}\n`);
    const rows = await proof.run({ full: isFull, seed, seeds, tell });
    process.stdout.write(`${tableOf(rows)}\n`);
    if (writes) writeResult(proofs, proof, rows, `npm run prove -- ${how} ${proof.name}`);
    broken += rows.filter(({ holds }) => !holds).length;
  }
  process.stdout.write(broken === 0 ? "\nall hold\n" : `\n${broken} DO NOT HOLD\n`);
  return broken;
}

let wanted: Wanted | undefined;
try {
  wanted = read(process.argv.slice(2));
  if (wanted === undefined) process.stdout.write(HELP);
} catch (error) {
  process.stderr.write(`error: ${(error as Error).message}\n\n${HELP}`);
  process.exitCode = 2;
}
if (wanted !== undefined) process.exitCode = (await prove(wanted)) === 0 ? 0 : 1;
