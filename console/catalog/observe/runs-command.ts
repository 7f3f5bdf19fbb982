/** `runs`: lists, shows, cancels and replays the runs of named agents. */

import { MeshError } from "../../../base/api/actor/errors.ts";
import type { Mesh } from "../../../base/api/mesh/mesh-api.ts";
import type { RunDetails, RunEntry, RunSummary, Runs } from "../../../base/api/named/runs.ts";
import { type MeshCommand, meshCommand } from "../../command/command.ts";
import { onlyNamed } from "../../command/name-sorts.ts";
import {
  addressArgument,
  choiceArgument,
  choiceOption,
  countOption,
  textArgument,
} from "../../command/parameters.ts";
import { text } from "../../command/values.ts";
import { usageError } from "../../terminal/exit.ts";
import { formatCount, formatDay, formatDuration, formatMoment } from "../../terminal/format.ts";
import type { Style } from "../../terminal/style.ts";
import { table } from "../../terminal/table.ts";
import { escapeControls } from "../../terminal/text-width.ts";

const ACTIONS = ["list", "show", "cancel", "replay"] as const;
const STATUSES = ["open", "retrying", "failed", "cancelled"] as const;

type Outcome =
  | { readonly runs: readonly RunSummary[]; readonly hasMore: boolean }
  | { readonly run: RunDetails }
  | {
      readonly action: "cancel" | "replay";
      readonly agent: string;
      readonly id: string;
      /** After a replay: how many dead letters of the agent are not failed runs. Absent if there is none. */
      readonly otherLetters?: number;
    };

/** `runs [list [AGENT]|show AGENT [ID]|cancel AGENT [ID]|replay AGENT [ID]]`. */
export const runsCommand: MeshCommand = meshCommand({
  name: "runs",
  help: "List the workflows that are open, retrying or failed, or show, cancel or replay one.",
  details:
    "The id may be left out if the agent has one run. A cancelled run gets MESH_CANCELLED, and can compensate. " +
    "If it was cancelled before, by anyone, cancel interrupts it again if it is open, and deletes it if it has failed. A replay skips what is final in the history.",
  parameters: {
    action: choiceArgument(ACTIONS, "list (default), show, cancel or replay"),
    agent: addressArgument(
      text("kind:key").optional(),
      "a named agent, or for list a kind",
      onlyNamed("only named agents have runs; `why` and `trace` show what other agents do"),
    ),
    id: textArgument("the id of a run", "one of its runs"),
    status: choiceOption("status", STATUSES, `filter by status: ${STATUSES.join(", ")}`),
    limit: countOption(1, 10_000, "maximum number of runs to list (default: 100)"),
  },
  examples: [
    "runs",
    "runs list order --status failed",
    "runs show order:o-1",
    "runs cancel order:o-1",
  ],
  changes: ({ action }) => action === "cancel" || action === "replay",
  touches: () => null,
  find: (mesh, { agent = "", id }) => idOf(runsOf(mesh), agent, id),
  check: ({ action = "list", agent, id }, refuse) => {
    if (action === "list" && id !== undefined) refuse("list takes no <id>; use show", "id");
    if (action !== "list" && agent?.includes(":") !== true)
      refuse(`${action} needs an <agent>, such as order:o-1`, "agent");
  },
  run: async (
    { mesh },
    { action = "list", agent, id: given, status, limit = 100 },
  ): Promise<Outcome> => {
    const runs = runsOf(mesh);
    if (action === "list") {
      const found = await runs.list({ agent, status, limit: limit + 1 });
      return { runs: found.slice(0, limit), hasMore: found.length > limit };
    }
    const name = agent as string;
    const id = await idOf(runs, name, given);
    if (action === "show") return { run: await runs.show(name, id) };
    const otherLetters = action === "replay" ? otherLettersOf(mesh, name) : 0;
    await runs[action](name, id);
    return { action, agent: name, id, ...(otherLetters > 0 && { otherLetters }) };
  },
  render: (outcome, style) => {
    if ("runs" in outcome) return renderList(outcome.runs, outcome.hasMore, style);
    if ("run" in outcome) return renderRun(outcome.run, style);
    const done = outcome.action === "cancel" ? "is being cancelled" : "runs again";
    const line = `run ${outcome.id} of ${escapeControls(outcome.agent)} ${done}`;
    if (outcome.otherLetters === undefined) return line;
    const letters = formatCount(outcome.otherLetters, "other dead letter");
    return `${line}\nthe agent has ${letters}; if the run waits for a signal among them, resend that with dead-letters replay`;
  },
});

function otherLettersOf({ deadLetters }: Mesh, target: string): number {
  const letters = deadLetters.list({ target, limit: Number.MAX_SAFE_INTEGER });
  return letters.filter(({ run }) => run === undefined).length;
}

function runsOf({ named }: Mesh): Runs {
  if (named !== undefined) return named.runs;
  throw new MeshError("MESH_UNKNOWN_KIND", "this mesh has no kinds; start it with --kinds");
}

async function idOf(runs: Runs, agent: string, id: string | undefined): Promise<string> {
  const own = await runs.list({ agent, limit: Number.MAX_SAFE_INTEGER });
  const found = own.filter((run) => (id ?? run.id) === run.id);
  if (found.length === 1) return found[0].id;
  if (found.length > 1)
    throw usageError("runs", `${agent} has ${found.length} runs; give the <id> of one`, "id");
  const which = id === undefined ? "" : ` ${JSON.stringify(id)}`;
  throw new MeshError("MESH_RUN_NOT_FOUND", `${agent} has no run${which}; it may have ended`);
}

function statusOf({ status, isCancelled, wakeMs }: RunSummary, awaitsSignal = false): string {
  if (awaitsSignal && !isCancelled) return `${status}, waiting`;
  if (wakeMs !== undefined && !isCancelled) return `${status}, sleeping`;
  return isCancelled && status !== "cancelled" ? `${status}, cancelled` : status;
}

function renderList(runs: readonly RunSummary[], hasMore: boolean, style: Style): string {
  const columns = ["AGENT", "ID", "ACTION", "STATUS", "STARTED", "FAILURES", "LAST ERROR"];
  const rows = runs.map((run) => [
    ...[run.agent, run.id, run.action, statusOf(run), formatMoment(run.startedMs)],
    ...[String(run.failures), run.error ?? "–"],
  ]);
  const more = hasMore ? "\nthere are more runs; name a kind or raise --limit" : "";
  const repair = runs.some(({ status }) => status === "failed")
    ? "\nfor a failed run: runs show AGENT, fix the cause, then runs replay AGENT; or runs cancel AGENT"
    : "";
  return escapedTable(columns, rows, "no runs", style) + more + repair;
}

function renderRun(run: RunDetails, style: Style): string {
  const caller = run.caller === undefined ? "" : `, called by ${run.caller}`;
  const lines = [
    `${run.agent} ${run.action} ${run.args}`,
    `run ${run.id}: ${statusOf(run, run.awaitedSignals !== undefined)}, started ${formatMoment(run.startedMs)}${caller}`,
    ...(run.error ? [`${formatCount(run.failures, "failure")}; the last: ${run.error}`] : []),
    ...(run.awaitedSignals ? [`waits for the signal ${run.awaitedSignals.join(" or ")}`] : []),
    ...(run.progress === undefined ? [] : [`progress: ${run.progress.replaceAll(/\s+/g, " ")}`]),
    ...(run.omitted > 0 ? [`${run.omitted} earlier entries are not shown`] : []),
  ];
  const cellsOf = (entry: RunEntry): string[] => [
    `+${formatDuration(Math.max(0, entry.startedMs - run.startedMs))}`,
    entry.endedMs === undefined ? "–" : formatDuration(entry.endedMs - entry.startedMs),
    `${"  ".repeat(entry.depth)}${entry.type} ${entry.name}`,
    String(entry.attempts),
    entry.isKept ? "yes" : "no",
    outcomeOf(entry),
  ];
  const columns = ["AT", "TOOK", "AWAITED", "ATTEMPTS", "KEPT", "OUTCOME"];
  const history = escapedTable(columns, run.history.map(cellsOf), "no history yet", style);
  return `${lines.map(escapeControls).join("\n")}\n\n${history}`;
}

function outcomeOf({ type, error, result, delivery, timeoutAtMs, isKept }: RunEntry): string {
  if (delivery !== undefined) return result === undefined ? delivery : `${delivery}: ${result}`;
  if (timeoutAtMs !== undefined) return `times out ${formatDay(timeoutAtMs)}`;
  return error ?? result ?? (type === "receive" && isKept ? "timed out" : "–");
}

function escapedTable(headings: string[], rows: string[][], empty: string, style: Style): string {
  const columns = headings.map((heading) => ({ heading }));
  const escaped = rows.map((row) => row.map(escapeControls));
  return table(columns, escaped, empty, style);
}
