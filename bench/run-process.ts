// Runs the benchmarks that the command line selects, and prints each row when it is measured. index.ts starts it.
import { parseArgs } from "node:util";
import { BENCHES } from "./benches.ts";
import { endWithParent } from "./harness/containment.ts";
import { type Bench, type Figure, parameter, parametersOf, runBench } from "./harness/harness.ts";
import {
  comparisonTable,
  JSON_LINES,
  markdownTable,
  type Report,
  textTable,
} from "./harness/report.ts";
import { headline } from "./headline.ts";
import { realServer } from "./models/real-server.ts";
import { OVERVIEW } from "./overview.ts";
import { SOAK_LOAD_MS } from "./soak/load.ts";

const USAGE = `Usage: npm run bench -- [NAME… | --all] [--smoke] [--runs N] [--json | --markdown]
                              [--traces DIR] [--tuning] [--against DIR] [--peers DIR] [--accounts N]
                              [--max-active N] [--url URL] [--model NAME] [--without NAME]
                              [--minutes N] [--help]

Without a name, runs an overview without peers, in about a minute: acting at T, heartbeats, mailboxes, calls, durable
calls and a cascade. Ctrl-C keeps the rows that are finished.

  NAME        a bench, or the first part of several (workload), with its peers
  --all       every bench with its peers; takes tens of minutes, and some need servers
  --smoke     small sizes and one run, to check that the benchmarks work
  --runs N    runs per contestant (default: 5, and 1 in the overview)
  --without N leaves out the bench or the peer with that name; can be repeated
  --traces D  measured delays for the bench arrival, see bench/operations/arrival-traces.ts
  --tuning    the bench arrival on the half of the traces that constants are chosen on
  --against D named.start, named.call and named.calls also measure the built clone in D
  --peers D   stored-actors also measures workerd, Rivet and Restate, from D; npm run bench:peers sets it
  --accounts N  the number of accounts in load.transfers (default: 100,000)
  --max-active N  the option maxActive in load.transfers (default: that of a mesh)
  --url URL   the OpenAI-compatible server of swarm.server, such as http://127.0.0.1:8080/v1 (default: a mock)
  --model M   the name of its model (default: local)
  --minutes N the duration of soak.load (default: 2)
  --json      one line of JSON a metric on stdout
  --markdown  the table as Markdown; for headline alone, the table of the README

`;
const USAGE_ERROR = 2;
const ERASE_LINE = "\r\x1b[K";
/** A contestant that takes longer than this is considered hung. */
const TURN_LIMIT_MS = parameter("turn limit ms", { smoke: 60_000, full: 1_260_000 }) + SOAK_LOAD_MS;

endWithParent();
process.exitCode = await main(process.argv.slice(2));

async function main(args: readonly string[]): Promise<number> {
  const options = parse(args);
  if (typeof options === "string") {
    process.stderr.write(`${options}\n\n${USAGE}${list()}`);
    return USAGE_ERROR;
  }
  if (options.help) {
    process.stdout.write(`${USAGE}${list()}`);
    return 0;
  }
  const report = reportFor(options);
  process.stdout.write(report.heading);
  let failed = 0;
  for (const bench of options.benches) {
    try {
      const measured = await watched(bench, options.runs);
      for (const figure of measured) process.stdout.write(report.row(figure));
    } catch (error) {
      failed++;
      const story = error instanceof Error ? (error.stack ?? error.message) : String(error);
      process.stderr.write(`${bench.name} failed: ${story}\n`);
    }
  }
  if (options.benches === OVERVIEW)
    process.stderr.write(
      "\nFor more, add a name or --all. `npm run bench -- --help` lists the names.\n",
    );
  return failed === 0 ? 0 : 1;
}

function reportFor({ json, markdown, benches }: Options): Report {
  if (json) return JSON_LINES;
  if (!markdown) return textTable(benches);
  const isHeadline = benches.length === 1 && benches[0].name === headline.name;
  return isHeadline ? comparisonTable(benches[0]) : markdownTable(benches);
}

interface Options {
  readonly benches: readonly Bench[];
  readonly runs: number;
  readonly json: boolean;
  readonly markdown: boolean;
  readonly help: boolean;
}

/** The options, or an error message. */
function parse(args: readonly string[]): Options | string {
  try {
    const { values, positionals } = parseArgs({
      args: [...args],
      allowPositionals: true,
      options: {
        all: { type: "boolean", default: false },
        json: { type: "boolean", default: false },
        markdown: { type: "boolean", default: false },
        // Read by harness.ts.
        smoke: { type: "boolean", default: false },
        // Read by arrival.ts.
        traces: { type: "string" },
        tuning: { type: "boolean", default: false },
        // Read by named/index.ts.
        against: { type: "string" },
        // Read by stored-actors/index.ts.
        peers: { type: "string" },
        // Read by load/transfers.ts.
        accounts: { type: "string" },
        "max-active": { type: "string" },
        // Read by models/real-server.ts.
        url: { type: "string" },
        model: { type: "string" },
        // Read by soak/load.ts.
        minutes: { type: "string" },
        without: { type: "string", multiple: true },
        runs: { type: "string" },
        help: { type: "boolean", default: false },
      },
    });
    // These options are for benches and peers that the overview does not have.
    const needsAll =
      values.tuning || (values.traces ?? values.against ?? values.peers) !== undefined;
    const benches = select(positionals, values.all || (needsAll && positionals.length === 0));
    const runs = Number(values.runs ?? (values.smoke || benches === OVERVIEW ? 1 : 5));
    if (!Number.isInteger(runs) || runs < 1) return `--runs must be a whole number: ${values.runs}`;
    if (!/^[1-9]\d+$/.test(values.accounts ?? "10"))
      return `--accounts must be a whole number of at least 10: ${values.accounts}`;
    if (!/^[1-9]\d*$/.test(values["max-active"] ?? "1"))
      return `--max-active must be a whole number: ${values["max-active"]}`;
    if (!/^[1-9]\d{0,3}$/.test(values.minutes ?? "1"))
      return `--minutes must be a whole number from 1 to 9999: ${values.minutes}`;
    if (values.url !== undefined && !(/^https?:/.test(values.url) && URL.canParse(values.url)))
      return "--url must be an HTTP URL, such as http://127.0.0.1:8080/v1";
    if (values.url !== undefined && !benches.includes(realServer))
      return `--url is for the bench ${realServer.name}: add that name`;
    for (const name of positionals) {
      if (!BENCHES.some((bench) => matches(bench, name))) return `unknown bench: ${name}`;
    }
    for (const name of values.without ?? []) {
      if (!benches.some((bench) => bench.name === name || name in bench.peers))
        return `--without must name a selected bench or one of its peers: ${name}`;
    }
    const kept = values.without === undefined ? benches : without(benches, values.without);
    return { benches: kept, runs, json: values.json, markdown: values.markdown, help: values.help };
  } catch (error) {
    return (error as Error).message;
  }
}

function select(names: readonly string[], wantsAll: boolean): readonly Bench[] {
  if (wantsAll) return BENCHES;
  if (names.length === 0) return OVERVIEW;
  return BENCHES.filter((bench) => names.some((name) => matches(bench, name)));
}

function without(benches: readonly Bench[], names: readonly string[]): Bench[] {
  return benches
    .filter((bench) => !names.includes(bench.name))
    .map((bench) => {
      const peers = Object.entries(bench.peers).filter(([name]) => !names.includes(name));
      return { ...bench, peers: Object.fromEntries(peers) };
    });
}

function matches(bench: Bench, name: string): boolean {
  return bench.name === name || bench.name.startsWith(`${name}.`);
}

/** Runs a bench. A synchronous hang of another thread cannot be undone from here, so a hang ends the process. */
async function watched(bench: Bench, runs: number): Promise<Figure[]> {
  let turn = "";
  const limit = setTimeout(() => {
    process.stderr.write(`${turn} has not ended after ${TURN_LIMIT_MS / 1000} s\n`);
    process.exit(1);
  }, TURN_LIMIT_MS);
  try {
    const onTurn = (contestant: string, run: number): void => {
      turn = `${bench.name} ${run + 1}/${runs} ${contestant}`;
      showProgress(turn);
      limit.refresh();
    };
    const onPeerFailed = (peer: string, run: number, error: Error): void => {
      process.stderr.write(
        `${bench.name} ${run + 1}/${runs} ${peer} failed and is left out: ${error.message}\n`,
      );
    };
    return await runBench(bench, runs, onTurn, onPeerFailed);
  } finally {
    clearTimeout(limit);
    if (process.stderr.isTTY) process.stderr.write(ERASE_LINE);
  }
}

/** On a terminal, the next output overwrites the line, so that the table's rows stay together. */
function showProgress(turn: string): void {
  process.stderr.write(process.stderr.isTTY ? `${ERASE_LINE}   ${turn}\r` : `${turn}\n`);
}

function list(): string {
  const width = Math.max(...BENCHES.map((bench) => bench.name.length));
  const lines = BENCHES.map((bench) => {
    const sizes = [...parametersOf(bench.name)].map(([name, size]) => `${name} ${size}`).join(", ");
    return `  ${bench.name.padEnd(width)}  ${bench.question}\n  ${" ".repeat(width)}  ${sizes}\n`;
  });
  return `Benches:\n${lines.join("")}`;
}
