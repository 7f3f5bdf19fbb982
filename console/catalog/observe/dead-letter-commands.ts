/** `dead-letters`: lists, counts, replays and discards undeliverable messages. */

import type {
  DeadLetter,
  DeadLetters,
  DiscardFilter,
} from "../../../base/api/mesh/dead-letter-api.ts";
import { DEAD_LETTER_REASONS } from "../../../base/api/mesh/dead-letter-reasons.ts";
import type { Mesh } from "../../../base/api/mesh/mesh-api.ts";
import { chooseLetters, type ReplayFilter } from "../../../base/api/mesh/replay-choice.ts";
import { defined } from "../../../base/coordination/primitives/values.ts";
import { indexOfAddress } from "../../../base/coordination/topology/address.ts";
import { briefly, type MeshCommand, meshCommand } from "../../command/command.ts";
import { NO_EXPORT } from "../../command/name-sorts.ts";
import {
  addressOption,
  argument,
  choiceArgument,
  choiceOption,
  countOption,
  flagOption,
  textOption,
} from "../../command/parameters.ts";
import { wholeNumber } from "../../command/values.ts";
import { eventOf, replayRefusalOf } from "../../reports/event-backlog.ts";
import { renderSilence, type Silence, silenceOf } from "../../reports/silent-nodes.ts";
import { ConsoleError } from "../../terminal/exit.ts";
import {
  formatCount,
  formatDuration,
  formatMoment,
  formatNumber,
  present,
  shortened,
} from "../../terminal/format.ts";
import type { Style } from "../../terminal/style.ts";
import { tableOf } from "../../terminal/table.ts";
import { escapeControls } from "../../terminal/text-width.ts";

const ACTIONS = ["list", "summary", "replay", "discard"] as const;

/** Present if the replay of an event was refused: why. */
interface EventRefusal {
  readonly refusal?: string;
}

type Outcome =
  | ({ readonly letters: readonly DeadLetter[] } & Silence)
  | ({ readonly summary: ReturnType<DeadLetters["summary"]> } & Silence)
  | ({ readonly replayed: number; readonly accepted: boolean } & EventRefusal)
  | ({ readonly counts: Awaited<ReturnType<DeadLetters["replayAll"]>> } & EventRefusal)
  | Awaited<ReturnType<DeadLetters["discard"]>>;

/** `dead-letters [list|summary|replay [ID]|discard [ID]]`. */
export const deadLettersCommand: MeshCommand = meshCommand({
  name: "dead-letters",
  help: "List, count, replay or discard messages that could not be delivered.",
  details:
    "Without an id, replay resends the dead letters that match --reason, --target and --node, or --all of them, " +
    "oldest first. Without --reason, it leaves out calls whose caller was told that they timed out or were aborted. " +
    "discard selects in the same way, and deletes permanently. It leaves a failed run's letter: use runs cancel. " +
    "Exit code 1 if any other remains. List them first with the same filter. " +
    "A listener-failed letter is an event of ctx.emit that a listener has refused or kept failing on, or whose listener was removed. " +
    "Its target is the agent that emitted it. Its replay requires a listener, and room in the backlog of events.",
  parameters: {
    action: choiceArgument(
      ACTIONS,
      "list (default), summary, or replay or discard with an id or a filter",
    ),
    id: argument(
      wholeNumber(0, Number.MAX_SAFE_INTEGER).optional(),
      "the dead letter to replay or discard",
    ),
    node: textOption(
      "name",
      "the name of a node",
      "node that holds the dead letters to replay or discard (default: this node for an id, else all)",
    ),
    reason: choiceOption(
      "reason",
      DEAD_LETTER_REASONS,
      `filter by reason: ${DEAD_LETTER_REASONS.join(", ")}`,
    ),
    target: addressOption(
      "an address",
      "filter by target: an agent, a sector or cluster, a name of the tree, or a kind such as lamp:*",
      NO_EXPORT,
    ),
    all: flagOption("replay or discard every dead letter"),
    limit: countOption(
      1,
      1_000_000,
      "maximum number of dead letters to list (default: 50) or replay (default: all)",
    ),
  },
  examples: [
    "dead-letters",
    "dead-letters summary",
    "dead-letters --reason listener-failed",
    "dead-letters replay 17",
    "dead-letters replay --target 'lamp:*' --reason refused",
    "dead-letters discard --target lamp:porch",
  ],
  changes: ({ action }) => action === "replay" || action === "discard",
  destroys: ({ action }) => action === "discard",
  touches: ({ action, id, node, reason, target, limit }, mesh) =>
    action === "replay"
      ? { recipients: recipientsOf(mesh, id, defined({ node, reason, target, limit })) }
      : null,
  warnings: ({ action, id, node, reason, target }, mesh) =>
    action === "discard" ? [discardNote(mesh, defined({ id, node, reason, target }))] : [],
  find: (mesh, { id, node, target }) =>
    id === undefined ? checkTarget(mesh, target) : checkKnown(mesh.deadLetters, id, node),
  check: ({ action, id, all = false, reason, target, node, limit }, refuse) => {
    const isChosen = (id ?? reason ?? target ?? node) !== undefined;
    const selects = action === "replay" || action === "discard";
    if (selects && !isChosen && !all)
      refuse(`${action} needs an <id>, a filter such as --target, or --all`, "id");
    if (all && (!selects || isChosen))
      refuse("--all applies only to replay and discard, without an <id> or a filter", "all");
    if (!selects && id !== undefined) refuse("an <id> applies only to replay and discard", "id");
    if (action === "discard" && limit !== undefined)
      refuse("--limit does not apply to discard", "limit");
  },
  run: async ({ mesh }, { action, id, node, reason, target, limit, all }): Promise<Outcome> => {
    if (id !== undefined) checkKnown(mesh.deadLetters, id, node);
    if (action === "discard") {
      const counts = await mesh.deadLetters.discard(defined({ id, node, reason, target, all }));
      if (counts.discarded + counts.remaining === 0) await checkTarget(mesh, target);
      return counts;
    }
    if (id !== undefined) return replayOne(mesh, id, node);
    const filter = defined({ reason, target, limit });
    if (action === "replay") return replayMany(mesh, { ...filter, ...(node && { node }) });
    await checkTarget(mesh, target);
    const silence = silenceOf(mesh.status().nodes);
    if (action === "summary") return { summary: mesh.deadLetters.summary(), ...silence };
    return { ...silence, letters: mesh.deadLetters.list({ limit: 50, ...filter }) };
  },
  render: renderOutcome,
  failed: (outcome) => {
    if ("discarded" in outcome) return outcome.remaining > 0;
    if ("counts" in outcome) return outcome.counts.remaining > 0;
    return "accepted" in outcome && !outcome.accepted;
  },
  changed: (outcome) => {
    if ("discarded" in outcome) return outcome.discarded > 0;
    if ("counts" in outcome) return outcome.counts.replayed > 0;
    return !("accepted" in outcome) || outcome.accepted;
  },
});

function checkKnown(letters: DeadLetters, id: number, node: string | undefined): void {
  const known = letters
    .list({ limit: Number.MAX_SAFE_INTEGER })
    .some((letter) => letter.id === id && (node === undefined || letter.node === node));
  if (!known) throw new ConsoleError("CONSOLE_NO_LETTER", `no dead letter has the id ${id}`);
}

/** Rejects for a name that neither a letter nor the mesh has. A removed member or an ended child has only its letters. */
async function checkTarget(mesh: Mesh, target: string | undefined): Promise<void> {
  if (target === undefined || indexOfAddress(mesh.topology, target) >= 0) return;
  if (mesh.deadLetters.list({ target, limit: 1 }).length > 0) return;
  // The listing rejects with the mesh's own error for an unknown name.
  await mesh.listAgents({ within: target, limit: 1 });
}

/** The agents to which a replay would send its letters. An event goes to a listener instead. */
function recipientsOf(mesh: Mesh, id: number | undefined, filter: ReplayFilter): string[] {
  const { reason, target } = filter;
  const node = holderOf(mesh, filter.node);
  const listed = mesh.deadLetters.list({
    ...defined({ reason, target }),
    limit: Number.MAX_SAFE_INTEGER,
  });
  const chosen =
    id === undefined
      ? chooseLetters(listed, filter).chosen
      : listed.filter((letter) => letter.id === id && letter.node === node);
  return [
    ...new Set(
      chosen.flatMap((letter) => (letter.reason === "listener-failed" ? [] : letter.target)),
    ),
  ];
}

/** How many letters a discard would delete. */
function discardNote(mesh: Mesh, { id, node, ...filter }: DiscardFilter): string {
  const holder = id === undefined ? node : holderOf(mesh, node);
  const matching = mesh.deadLetters
    .list({ ...filter, limit: Number.MAX_SAFE_INTEGER })
    .filter((letter) => (id ?? letter.id) === letter.id && (holder ?? letter.node) === letter.node);
  const ofRuns = matching.filter(({ run }) => run !== undefined).length;
  // The list lacks the older and the very newest letters of other nodes.
  const isExact =
    id !== undefined || mesh.nodes === undefined || node === holderOf(mesh, undefined);
  return present([
    `${isExact ? "" : "At least "}${formatCount(matching.length - ofRuns, "dead letter")} would be discarded`,
    ofRuns > 0 && `${formatNumber(ofRuns)} kept: each is a failed run, which runs cancel ends`,
  ]).join("; ");
}

/** The node whose letter an id means. */
function holderOf(mesh: Mesh, node: string | undefined): string | undefined {
  return node ?? mesh.status().nodes?.nodes.find(({ here }) => here)?.name;
}

async function replayOne(mesh: Mesh, id: number, node: string | undefined): Promise<Outcome> {
  const accepted = await mesh.deadLetters.replay(id, node);
  if (accepted) return { replayed: id, accepted };
  const holder = holderOf(mesh, node);
  const letter = eventLetters(mesh).find((each) => each.id === id && each.node === holder);
  return { replayed: id, accepted, ...refusalOf(mesh, letter) };
}

async function replayMany(mesh: Mesh, filter: ReplayFilter): Promise<Outcome> {
  const counts = await mesh.deadLetters.replayAll(filter);
  const { reason = "listener-failed", target, node, limit } = filter;
  // Only now, because the list lacks the older letters of other nodes.
  if (counts.replayed + counts.remaining === 0) await checkTarget(mesh, target);
  // With a limit, the letters that remain need not have been tried.
  const isRefused = counts.remaining > 0 && (limit === undefined || counts.replayed === 0);
  if (!isRefused || reason !== "listener-failed") return { counts };
  const letter = eventLetters(mesh, target).find((each) => (node ?? each.node) === each.node);
  return { counts, ...refusalOf(mesh, letter) };
}

function eventLetters({ deadLetters }: Mesh, target?: string): readonly DeadLetter[] {
  const limit = Number.MAX_SAFE_INTEGER;
  return deadLetters.list({ reason: "listener-failed", limit, ...defined({ target }) });
}

function refusalOf(mesh: Mesh, letter: DeadLetter | undefined): EventRefusal {
  return letter === undefined ? {} : { refusal: replayRefusalOf(mesh.status(), letter.node) };
}

function renderOutcome(outcome: Outcome, style: Style): string {
  if ("letters" in outcome) {
    const { letters } = outcome;
    const page = tableOf(letters, "no dead letters", style, {
      // Ids are unique only per node.
      NODE: letters.some(({ node }) => node !== undefined) && (({ node }) => node ?? ""),
      ID: { right: ({ id }) => String(id) },
      AT: ({ atMs }) => formatMoment(atMs),
      REASON: ({ reason }) => reason,
      TARGET: ({ target }) => target,
      FROM: ({ reason, sender }) => (reason === "listener-failed" ? "–" : (sender ?? "outside")),
      PRIORITY: { right: ({ priority }) => String(priority) },
      RUN: letters.some((letter) => runOf(letter) !== "–") && runOf,
      MESSAGE: messageOf,
    });
    return renderSilence([page, ...errorLines(letters)].join("\n"), outcome, style);
  }
  if ("summary" in outcome)
    return renderSilence(renderSummary(outcome.summary, style), outcome, style);
  if ("discarded" in outcome)
    return present([
      `${formatCount(outcome.discarded, "dead letter")} discarded`,
      outcome.remaining > 0 &&
        style.red(
          `${formatNumber(outcome.remaining)} kept: each is being replayed, or is a failed run, which runs cancel ends`,
        ),
    ]).join("; ");
  if ("counts" in outcome) {
    const { replayed, remaining, leftOut } = outcome.counts;
    return present([
      `${formatCount(replayed, "dead letter")} replayed`,
      remaining > 0 && style.red(`${formatNumber(remaining)} more in the list`),
      outcome.refusal !== undefined && `events were refused, because ${outcome.refusal}`,
      leftOut !== undefined &&
        style.yellow(
          `${formatCount(leftOut, "call")} left out: each timed out or was aborted, so its caller may have repeated it. To replay one, name its id or --reason`,
        ),
    ]).join("; ");
  }
  if (outcome.refusal !== undefined)
    return `dead letter ${outcome.replayed}: ${style.red("refused")}, because ${outcome.refusal}; it stays in the list`;
  return outcome.accepted
    ? `dead letter ${outcome.replayed}: ${style.green("accepted")}`
    : `dead letter ${outcome.replayed}: ${style.red("refused again")}; it stays in the list`;
}

function messageOf(letter: DeadLetter): string {
  const event = eventOf(letter);
  if (event !== undefined) {
    const value = event.value === undefined ? "" : ` ${briefly(event.value)}`;
    return escapeControls(`event "${shortened(event.name, 80)}"${value}`);
  }
  const text = letter.message === undefined ? "–" : escapeControls(briefly(letter.message));
  return letter.hasLargeArguments ? `${text} with arguments in the store` : text;
}

/** The listeners' errors, each once. They follow the table, whose rows are cut at the terminal's width. */
function errorLines(letters: readonly DeadLetter[]): string[] {
  const failed = letters.filter(({ error }) => error !== undefined);
  return Array.from(
    Map.groupBy(failed, ({ error }) => error),
    ([error, alike]) => {
      const ids = alike.map(({ id, node }) => (node === undefined ? id : `${id} on ${node}`));
      return escapeControls(`error of ${ids.join(", ")}: ${error}`);
    },
  );
}

function runOf({ run, signalRun }: DeadLetter): string {
  if (signalRun !== undefined) return `${escapeControls(signalRun)} did not receive this signal`;
  return run === undefined ? "–" : `${escapeControls(run)} failed`;
}

function renderSummary(summary: ReturnType<DeadLetters["summary"]>, style: Style): string {
  const { total, window, windowMs, failedCalls } = summary;
  const table = tableOf(DEAD_LETTER_REASONS, "", style, {
    REASON: (reason) => reason,
    "SINCE START": { right: (reason) => formatNumber(total[reason] ?? 0) },
    [`LAST ${formatDuration(windowMs)}`]: { right: (reason) => formatNumber(window[reason] ?? 0) },
  });
  const { count, inStore } = failedCalls;
  if (count === 0) return table;
  return `${table}\n${formatCount(count, "failed call")} of named agents kept, ${formatNumber(inStore)} of them in the store`;
}
