/** Commands that coordinate agents: forecast, scatter, cascade. */

import { randomBytes } from "node:crypto";
import { VERBS } from "../../base/api/actor/message.ts";
import type { Forecast, Operation, OperationProgress } from "../../base/api/mesh/operation-api.ts";
import { QUORUM_BASES } from "../../base/coordination/planning/quorum.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import { systemClock } from "../../base/platform/clock.ts";
import {
  type Arguments,
  type MeshCommand,
  type MeshSession,
  meshCommand,
  type Parameters,
} from "../command/command.ts";
import {
  callWords,
  messageOf,
  PRIORITY,
  SELECT_LIST,
  TTL,
  tellOptions,
  timeoutParameter,
} from "../command/message.ts";
import {
  choiceOption,
  countOption,
  durationOption,
  flagOption,
  option,
  textOption,
} from "../command/parameters.ts";
import { entriesOf } from "../command/selection.ts";
import { anything, arrivalTime, choice, share } from "../command/values.ts";
import { renderScheduled, type Scheduled } from "../reports/open-operations.ts";
import { renderForecast, renderOperation } from "../reports/operation-page.ts";
import {
  type OperationDocument,
  type OperationHead,
  OperationTally,
} from "../reports/operation-report.ts";
import { DAY_MS, formatDuration, formatNumber } from "../terminal/format.ts";
import type { Style } from "../terminal/style.ts";
import { DISTANT_MS, delayOf, runOrSchedule } from "./distant-operation.ts";
import {
  agentsToResume,
  idToResume,
  keepIfUnfinished,
  resumeCascade,
} from "./unfinished-cascade.ts";

const STRATEGIES = ["wave", "parallel", "priority-first"] as const;
/** Default number of skipped agents listed, few enough to leave the figures on screen. */
const SKIPS_LISTED = 10;
/** Minimum interval between progress updates, ms. */
const PROGRESS_EVERY_MS = 100;
/** The limit of `Operation.aheadMs`. */
const MAX_AHEAD_MS = 5_000;
const WITH_RESUME: readonly string[] = ["resume", "at", "timeout", "dryRun"];
const REPORT_HELP =
  "p50Ms to p99Ms are percentiles of the time until the quorum was READY. With --count, counts are totals, and " +
  "errors across agents are the medians of the runs. Exit code 1 if a quorum was missed. " +
  `At a terminal's prompt, it returns at once if T is over ${DISTANT_MS / 1000}s away, and the result is shown later. ` +
  "Elsewhere it waits, and Ctrl-C or a hang-up cancels the operation.";

/** Help text that explains the positional arguments of these commands. */
const WORDS_HELP =
  "If the first word is observe, orient, decide, act, record or sync, it is the verb; the default is sync. " +
  "The remaining words are the message, as JSON or text. If the message itself starts with one of these " +
  "words, give the verb with --verb.";

/** Parameters for the operation, its time, its targets and the required confidence. */
const OPERATION = {
  verb: {
    schema: choice(VERBS).optional(),
    help: `what the agents are asked to do: ${VERBS.join(", ")} (default: sync)`,
    place: "word",
    value: "verb",
    complete: VERBS,
  },
  message: {
    schema: anything("a message").optional(),
    help: "JSON, or text when it is not JSON (default: null)",
    place: "rest",
    fromText: messageOf,
    fromWords: callWords,
  },
  at: {
    schema: arrivalTime().optional(),
    help:
      'when agents should be READY: "in 500ms", "in 10 minutes", 18:30 (the next such local time), a date, earliest-quorum (default; the soonest the quorum is ' +
      "expected) or now (no T: each handles it at once, and no act runs)",
    value: "time",
    takesWords: true,
    complete: ["earliest-quorum", "now"],
  },
  readyBy: option(
    "share",
    share(0.5, 0.999),
    "target probability that each agent is READY by then (default: 0.95)",
  ),
  ahead: durationOption(
    0,
    MAX_AHEAD_MS,
    "run the acts this long before the target time, and deliver their tells and events at it (default: 0ms)",
  ),
  select: SELECT_LIST,
  quorum: option("share", share(0, 1), "share of agents that must be READY (default: 0.95)"),
  quorumOf: choiceOption(
    "agents",
    QUORUM_BASES,
    "the skipped agents that count against the quorum. expected (default): those that are down; selected: all; addressed: none",
  ),
} satisfies Parameters;

/** Parameters for sending the operation and gathering its results. */
const GATHER = {
  id: textOption(
    "id",
    "an id without spaces",
    "name of the operation; a call with the id of one that waits or runs joins it (default: generated)",
  ),
  window: durationOption(
    0,
    DAY_MS,
    "how early or late READY still counts as on time (default: 500ms)",
  ),
  timeout: timeoutParameter("5s, or longer when --at needs it", "time limit for the operation"),
  hold: flagOption(
    "agents that are READY early wait, and act at the target time (default: on when --at is a time)",
  ),
  noHold: flagOption("agents act as soon as they are READY"),
  priority: PRIORITY,
  ttl: {
    ...TTL,
    help: "skip work that has not started within this time (default: --timeout)",
  },
  count: countOption(
    1,
    100_000,
    "run this many times in sequence, and report on all runs (default: 1)",
  ),
} satisfies Parameters;

type Given = Arguments<typeof OPERATION & typeof GATHER>;
type Outcome = OperationDocument | Scheduled;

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
  check: checkHold,
  warnings: distantT,
  run: (session, args) => operate(session, args, { command: "scatter", verb: args.verb ?? "sync" }),
  render: renderOutcome,
  failed: missed,
});

/** `cascade`: an operation down the tree. */
export const cascadeCommand: MeshCommand = meshCommand({
  name: "cascade",
  help: "Run an operation down the tree, tier by tier, and report on its quorum.",
  details:
    `${WORDS_HELP} ${REPORT_HELP} --resume retries the agents that were neither READY nor in CONFLICT, at once or at --at. ` +
    "Agents that have acted are not asked again. It covers the cascades of all consoles of this process, but not those of a program. " +
    "It is refused once any later operation has selected one of those agents.",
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
    resume: flagOption("finish the last cascade that left agents out"),
  },
  examples: [
    "cascade sync --strategy wave --count 50",
    `cascade act '{"add": 1}' --at "in 500ms" --hold`,
    "cascade 'market closed early' --select sector-7 --quorum 90% --json",
    `cascade act '"shed"' --id shed-0412 --at "in 10 minutes" --select sector-1,sector-2`,
    "cascade --resume",
  ],
  changes: true,
  changed: () => true,
  // The arguments of a resume do not say what it does.
  actsOnAll: (args) => args.resume === true || actsOnAll(args),
  touches: ({ resume, at, select = "all" }, mesh) => (resume ? agentsToResume(mesh, at) : select),
  warnings: distantT,
  check: (args, refuse) => {
    checkHold(args, refuse);
    const other = Object.keys(args).find((name) => !WITH_RESUME.includes(name));
    if (args.resume && other !== undefined)
      refuse(
        `--resume repeats the cascade as it was, and takes only --at and --timeout; leave out ${other}`,
        other,
      );
  },
  run: (session, { strategy = "wave", resume, ...args }) =>
    resume
      ? runOrSchedule(session, idToResume(session.mesh), (signal) =>
          resumeCascade(session.mesh, {
            ...defined({ at: args.at, timeoutMs: args.timeout }),
            signal,
          }),
        )
      : operate(session, args, { command: "cascade", verb: args.verb ?? "sync", strategy }),
  render: renderOutcome,
  failed: missed,
});

/** Builds the operation from the arguments. Unset ones are omitted, so that the mesh's defaults apply. */
function operationOf(words: Partial<Given>): Operation {
  const { id, verb, message, at, ahead: aheadMs, readyBy, hold, noHold, priority, ttl } = words;
  const holds = hold ?? (noHold === undefined ? undefined : !noHold);
  return {
    payload: message ?? null,
    verb: verb ?? "sync",
    ...defined({ id, at, aheadMs, readyBy, hold: holds }),
    ...tellOptions(priority, ttl),
  };
}

function checkHold(
  { hold, noHold }: Pick<Given, "hold" | "noHold">,
  refuse: (problem: string, field: string) => never,
): void {
  if (hold === true && noHold === true) refuse("expected --hold or --no-hold, got both", "noHold");
}

/** A line with the date of T, if `--at` has one that is not near. */
function distantT({ at }: Pick<Given, "at">): string[] {
  const delayMs = delayOf(at);
  const isDate = typeof at === "string" && /^\d/.test(at);
  return isDate && delayMs > DISTANT_MS ? [`T is ${at} (in ${formatDuration(delayMs)})`] : [];
}

/** Only `act` on the whole mesh requires a step-up; the other verbs do not. */
function actsOnAll({ verb, select = "all" }: Pick<Given, "verb" | "select">): boolean {
  return verb === "act" && entriesOf(select).includes("all");
}

/** Runs the operation of `scatter` or `cascade`. One that may return to a prompt needs its id beforehand. */
async function operate(session: MeshSession, args: Given, head: OperationHead): Promise<Outcome> {
  const isSingle = (args.count ?? 1) === 1;
  const run = (id: string | undefined): Promise<Outcome> =>
    runOrSchedule(session, isSingle ? id : undefined, (signal) =>
      repeated({ ...session, signal }, { ...args, id }, head),
    );
  const mayReturn = session.onLater !== undefined && isSingle && delayOf(args.at) > DISTANT_MS;
  if (!mayReturn) for (const line of distantT(args)) session.tell?.(line);
  if (args.id !== undefined || !mayReturn) return run(args.id);
  return run(`${head.command}-${randomBytes(4).toString("hex")}`);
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
  let unfinished = {};
  for (let nth = 1; nth <= count; nth++) {
    signal.throwIfAborted();
    // A resume calls this too, after this command has ended.
    let hasEnded = false;
    const onProgress = (progress: OperationProgress): void => {
      const nowMs = systemClock.nowMs();
      if (hasEnded || tell === undefined || nowMs - toldMs < PROGRESS_EVERY_MS) return;
      toldMs = nowMs;
      tell(progressLine(head, nth, count, progress));
    };
    const options = defined({ select, quorum, quorumOf, windowMs, timeoutMs, signal, onProgress });
    const countAtCall = mesh.live.endedCount;
    const result = await (strategy === undefined
      ? mesh.scatterGather(operation, options)
      : mesh.cascade(operation, { ...options, strategy }));
    hasEnded = true;
    tally.add(result);
    if (strategy !== undefined)
      unfinished = { ...unfinished, ...keepIfUnfinished(mesh, { head, result, countAtCall }) };
  }
  return { ...tally.document(), ...unfinished };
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

function renderOutcome(outcome: Outcome, style: Style): string {
  return "scheduled" in outcome ? renderScheduled(outcome, style) : renderOperation(outcome, style);
}

function missed(outcome: Outcome): boolean {
  return "achieved" in outcome && outcome.achieved < outcome.count;
}
