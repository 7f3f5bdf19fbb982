/** `what-if`: predicts a command's result by running it on a simulated copy of this mesh. */

import { setImmediate as turn } from "node:timers/promises";
import type { AgentSelection } from "../../../base/api/mesh/operation-api.ts";
import { PROFILE_NAMES } from "../../../testing/simulator/faults.ts";
import { takePicture, withSelection } from "../../../testing/simulator/live-picture.ts";
import type { Violation } from "../../../testing/simulator/oracle.ts";
import type { Loss } from "../../../testing/simulator/what-if.ts";
import { kpiTable } from "../../catalog/observe/kpis-command.ts";
import { withResolvedNames } from "../../command/agent-names.ts";
import { type MeshCommand, type MeshSession, meshCommand } from "../../command/command.ts";
import { choiceOption, countOption, durationOption } from "../../command/parameters.ts";
import { splitSelection } from "../../command/selection.ts";
import { readLineOf, type TypedLine } from "../../command/typed-line.ts";
import { text } from "../../command/values.ts";
import { renderOperation } from "../../reports/operation-page.ts";
import type { OperationDocument } from "../../reports/operation-report.ts";
import { usageError } from "../../terminal/exit.ts";
import { formatDuration, formatNumber, HOUR_MS } from "../../terminal/format.ts";
import type { Style } from "../../terminal/style.ts";
import { facts } from "../../terminal/table.ts";
import { asUsage, faultsOf, kpisOf, type RunDocument } from "./simulate-command.ts";
import { runWhatIf, type WhatIfResult } from "./what-if-run.ts";

const EVERY_MS = 60_000;
/** Commands that can be simulated. */
const TRIED: ReadonlySet<string> = new Set(["cascade", "scatter"]);
const DEFAULT_LINE = "cascade sync";

/** The predicted result. */
export interface WhatIfDocument extends Pick<RunDocument, "kpis" | "missed" | "happened"> {
  readonly line: string;
  readonly agents: number;
  readonly lost: string | null;
  readonly faults: string;
  readonly seed: number;
  /** Number of runs of the command, and the virtual time they covered in ms. */
  readonly runs: number;
  readonly elapsedMs: number;
  /** What the last run of the line would print with --json. */
  readonly last: OperationDocument;
  /** An invariant that the simulation broke, which indicates a bug in the runtime. */
  readonly violation: Violation | null;
}

/** `what-if [LINE] [--kill TARGET] [--hours N]`. */
export const whatIfCommand: MeshCommand = meshCommand({
  name: "what-if",
  help: "Predict the result of a cascade or scatter on a simulated copy of this mesh.",
  details:
    "The simulation runs the same code in virtual time, in a separate process, and does not change this mesh. It " +
    "copies the number and classes of agents, their current latency and load from the registry, the operating " +
    "mode, and which agents are absent, frozen, avoided or behind an open circuit. It learns the rest from " +
    "thirty seconds of heartbeats. It does not model mailbox contents or what agents do with messages. Exit code " +
    "1 if the command would miss its quorum, or if the simulation broke an invariant.",
  parameters: {
    line: {
      schema: text("a command").optional(),
      help: `a cascade or scatter with its arguments, in quotes (default: ${DEFAULT_LINE})`,
      place: "rest",
    },
    kill: {
      schema: text("a worker or a sector").optional(),
      help: "lose this worker, or the connection to this sector, when the command first runs",
      value: "worker-N|sector-N",
      complete: "worker",
    },
    hours: countOption(
      1,
      24,
      "repeat the command for this many hours of virtual time (default: run once)",
    ),
    every: durationOption(1000, 24 * HOUR_MS, "interval between runs, with --hours (default: 1m)"),
    faults: choiceOption(
      "name",
      PROFILE_NAMES,
      `fault profile for additional faults: ${PROFILE_NAMES.join(", ")} (default: none)`,
    ),
    seed: countOption(0, Number.MAX_SAFE_INTEGER, "random seed (default: 1)"),
  },
  examples: [
    `what-if "cascade sync --count 50"`,
    "what-if --kill worker-1",
    `what-if "scatter observe --select sector-2" --kill sector-2 --json`,
    "what-if --hours 1 --faults default",
  ],
  changes: false,
  check: ({ every, hours }, refuse) => {
    if (every !== undefined && hours === undefined) refuse("--every needs --hours", "every");
  },
  run: async (session, args): Promise<WhatIfDocument> => {
    const {
      line = DEFAULT_LINE,
      kill,
      hours = 0,
      every = EVERY_MS,
      faults = "none",
      seed = 1,
    } = args;
    const { mesh, tell, signal } = session;
    const { command, invocation } = checkedLine(session, line);
    const loss = kill === undefined ? undefined : lossOf(session, kill);
    const picture = await asUsage("what-if", () => takePicture(mesh, () => turn()));
    const task = { line, loss, forMs: hours * HOUR_MS, everyMs: every, faults, seed };
    const simulate = ({ select = "all" }: { select?: unknown }): Promise<WhatIfResult> => {
      const selection = splitSelection(mesh, select as AgentSelection);
      return runWhatIf({ ...task, ...withSelection(mesh, picture, selection) }, signal, tell);
    };
    const { last, outcome } = await withResolvedNames(mesh, command, invocation.args, simulate);
    return {
      line,
      agents: picture.rttMs.length - picture.away.length,
      lost: loss === undefined ? null : nameOf(loss),
      faults,
      seed,
      runs: outcome.uses,
      elapsedMs: outcome.elapsedMs,
      last,
      ...kpisOf(outcome.kpis),
      happened: outcome.faults,
      violation: outcome.violation ?? null,
    };
  },
  render: renderWhatIf,
  failed: ({ last, violation }) => last.achieved < last.count || violation !== null,
});

function checkedLine({ commands }: MeshSession, line: string): TypedLine {
  const typed = readLineOf("what-if", commands, line);
  const { command, invocation } = typed;
  if (!TRIED.has(command.name)) {
    const expected = [...TRIED].join(" or ");
    const got = JSON.stringify(command.name);
    throw usageError("what-if", `line: expected a ${expected}, got ${got}`, "line");
  }
  if (invocation.help || invocation.args.dryRun === true)
    throw usageError("what-if", "line: expected a command without --help or --dry-run", "line");
  return typed;
}

function lossOf({ mesh }: MeshSession, target: string): Loss {
  const [, kind, digits] = /^(worker|sector)-(\d{1,9})$/.exec(target) ?? [];
  const number = Number(digits);
  const workers = mesh.status().workers.length;
  const { sectors } = mesh.topology;
  if (kind === "worker" && number >= 1 && number <= workers) return { kind, thread: number };
  if (kind === "sector" && number >= 1 && number <= sectors) return { kind, sector: number };
  const expected = `worker-1 to worker-${workers} or sector-1 to sector-${sectors}`;
  throw usageError("what-if", `kill: expected ${expected}, got ${JSON.stringify(target)}`, "kill");
}

function nameOf(loss: Loss): string {
  return loss.kind === "worker" ? `worker-${loss.thread}` : `sector-${loss.sector}`;
}

function renderWhatIf(data: WhatIfDocument, style: Style): string {
  const { line, agents, lost, faults, seed, runs, elapsedMs, last, kpis, violation } = data;
  const times = runs === 1 ? "once" : `${formatNumber(runs)} times`;
  const head = facts(
    [
      ["If", `${line}${lost === null ? "" : `, and ${lost} is lost`}`],
      [
        "Simulated",
        `${times} on ${formatNumber(agents)} agents like these, in ${formatDuration(elapsedMs)}, seed ${seed}`,
      ],
      ["Faults", `${faults}: ${faultsOf(data.happened)}`],
      ["Broken", violation !== null && style.red(`${violation.sentence}: ${violation.detail}`)],
    ],
    style,
  );
  return [head, renderOperation(last, style), kpiTable(kpis, style)].join("\n\n");
}
