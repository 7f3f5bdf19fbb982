/** Commands that coordinate agents: forecast, scatter, cascade. */

import type { CascadeStrategy, Forecast, OperationProgress } from "../../api/mesh/operation-api.ts";
import { defined } from "../../coordination/primitives/values.ts";
import { systemClock } from "../../platform/clock.ts";
import {
  type Arguments,
  type MeshCommand,
  type MeshSession,
  meshCommand,
} from "../command/command.ts";
import {
  checkHold,
  GATHER,
  OPERATION,
  operationOf,
  WORDS_HELP,
} from "../command/operation-arguments.ts";
import { choiceOption, countOption } from "../command/parameters.ts";
import { renderForecast, renderOperation } from "../reports/operation-page.ts";
import {
  type OperationDocument,
  type OperationHead,
  OperationTally,
} from "../reports/operation-report.ts";
import { formatNumber } from "../terminal/format.ts";

const STRATEGIES = ["wave", "parallel", "priority-first"] as const;
/** Default number of skipped agents listed, few enough to leave the figures on screen. */
const SKIPS_LISTED = 10;
/** Minimum interval between progress updates, ms. */
const PROGRESS_EVERY_MS = 100;
const REPORT_HELP =
  "p50Ms to p99Ms are percentiles of the time until the quorum was READY. With --count, counts are totals, and " +
  "errors across agents are the medians of the runs. Exit code 1 if a quorum was missed.";

type Given = Arguments<typeof OPERATION & typeof GATHER>;

/** `forecast`: predicts the result of an operation. */
export const forecastCommand: MeshCommand = meshCommand({
  name: "forecast",
  help: "Predict how many agents would be READY in time for an operation, without sending anything.",
  details: WORDS_HELP,
  parameters: {
    ...OPERATION,
    limit: countOption(
      0,
      1_000_000,
      `maximum number of skipped agents to list, slowest first (default: ${SKIPS_LISTED})`,
    ),
  },
  examples: [
    `forecast sync --at "in 500ms"`,
    "forecast --at earliest-quorum --quorum 0.9 --select sector-7 --json",
  ],
  changes: false,
  run: ({ mesh }, { select, quorum, quorumOf, limit, ...words }): Promise<Forecast> =>
    mesh.forecast(operationOf(words), {
      ...defined({ select, quorum, quorumOf }),
      limit: limit ?? SKIPS_LISTED,
    }),
  render: renderForecast,
});

/** `scatter`: a scatter-gather. */
export const scatterCommand: MeshCommand = meshCommand({
  name: "scatter",
  help: "Get agents READY at the same time, and gather their results.",
  details: `${WORDS_HELP} ${REPORT_HELP}`,
  parameters: { ...OPERATION, ...GATHER },
  examples: [
    `scatter '{"add": 1}' --select sector-7 --at "in 500ms"`,
    "scatter observe --quorum 0.9 --timeout 2s",
  ],
  changes: true,
  changed: () => true,
  actsOnAll,
  check: (args) => checkHold("scatter", args),
  run: (session, args) =>
    repeated(session, args, { command: "scatter", verb: args.verb ?? "sync" }),
  render: renderOperation,
  failed: missed,
});

/** `cascade`: an operation down the tree. */
export const cascadeCommand: MeshCommand = meshCommand({
  name: "cascade",
  help: "Run an operation down the tree, tier by tier, and report on its quorum.",
  details: `${WORDS_HELP} ${REPORT_HELP}`,
  parameters: {
    ...OPERATION,
    quorum: {
      ...OPERATION.quorum,
      help: "share of agents that must be READY (default: 0.95; parallel: 0.9; priority-first: per class)",
    },
    strategy: choiceOption(
      "strategy",
      STRATEGIES,
      "wave (default; tier by tier), parallel, or priority-first (class by class)",
    ),
    ...GATHER,
  },
  examples: [
    "cascade sync --strategy wave --count 50",
    `cascade act '{"add": 1}' --at "in 500ms" --hold`,
    "cascade 'market closed early' --select sector-7 --quorum 90% --json",
  ],
  changes: true,
  changed: () => true,
  actsOnAll,
  check: (args) => checkHold("cascade", args),
  run: (session, args) => {
    const strategy: CascadeStrategy = args.strategy ?? "wave";
    return repeated(session, args, { command: "cascade", verb: args.verb ?? "sync", strategy });
  },
  render: renderOperation,
  failed: missed,
});

/** Only `act` on the whole mesh requires a step-up; the other verbs do not. */
function actsOnAll({ verb, select = "all" }: Given): boolean {
  return verb === "act" && select === "all";
}

/** Runs an operation `count` times in sequence. The caller can cancel between or during runs. */
async function repeated(
  { mesh, tell, signal }: MeshSession,
  args: Given,
  head: OperationHead,
): Promise<OperationDocument> {
  const { select, quorum, quorumOf, window: windowMs, timeout: timeoutMs, count = 1 } = args;
  const { strategy } = head;
  const operation = operationOf(args);
  const tally = new OperationTally(head);
  let toldMs = Number.NEGATIVE_INFINITY;
  for (let nth = 1; nth <= count; nth++) {
    signal.throwIfAborted();
    const onProgress = (progress: OperationProgress): void => {
      const nowMs = systemClock.nowMs();
      if (tell === undefined || nowMs - toldMs < PROGRESS_EVERY_MS) return;
      toldMs = nowMs;
      tell(progressLine(head, nth, count, progress));
    };
    const options = defined({ select, quorum, quorumOf, windowMs, timeoutMs, signal, onProgress });
    tally.add(
      await (strategy === undefined
        ? mesh.scatterGather(operation, options)
        : mesh.cascade(operation, { ...options, strategy })),
    );
  }
  return tally.document();
}

function progressLine(
  { command }: OperationHead,
  nth: number,
  count: number,
  { tier, sectors, ready, conflict, addressed }: OperationProgress,
): string {
  const which = count === 1 ? command : `${command} ${formatNumber(nth)}/${formatNumber(count)}`;
  const conflicts = conflict === 0 ? "" : `, ${formatNumber(conflict)} in conflict`;
  const counts = `${formatNumber(ready)} of ${formatNumber(addressed)} agents READY`;
  return `${which}: ${counts}${conflicts}; ${tier}, ${formatNumber(sectors)} sectors reported`;
}

function missed({ achieved, count }: OperationDocument): boolean {
  return achieved < count;
}
