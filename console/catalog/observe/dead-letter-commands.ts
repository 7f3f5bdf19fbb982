/** `dead-letters`: lists, counts and replays undeliverable messages. */

import { DEAD_LETTER_REASONS } from "../../../api/mesh/dead-letter-reasons.ts";
import type { DeadLetter, DeadLetters } from "../../../api/mesh/mesh-api.ts";
import { defined } from "../../../coordination/primitives/values.ts";
import { briefly, type MeshCommand, meshCommand } from "../../command/command.ts";
import { choiceArgument, choiceOption, countOption } from "../../command/parameters.ts";
import { flag, text, wholeNumber } from "../../command/values.ts";
import { renderSilence, type Silence, silenceOf } from "../../reports/silent-nodes.ts";
import { ConsoleError, UsageError } from "../../terminal/exit.ts";
import { formatCount, formatDuration, formatMoment, formatNumber } from "../../terminal/format.ts";
import type { Style } from "../../terminal/style.ts";
import { type Column, table } from "../../terminal/table.ts";
import { escapeControls } from "../../terminal/text-width.ts";

const ACTIONS = ["list", "summary", "replay"] as const;

type Outcome =
  | ({ readonly letters: readonly DeadLetter[] } & Silence)
  | ({ readonly summary: ReturnType<DeadLetters["summary"]> } & Silence)
  | { readonly replayed: number; readonly accepted: boolean }
  | { readonly counts: Awaited<ReturnType<DeadLetters["replayAll"]>> };

const COLUMNS: readonly Column[] = [
  { heading: "ID", align: "right" },
  { heading: "AT" },
  { heading: "REASON" },
  { heading: "TARGET" },
  { heading: "FROM" },
  { heading: "PRIORITY", align: "right" },
  { heading: "MESSAGE" },
];

/** `dead-letters [list|summary|replay [ID]]`. */
export const deadLettersCommand: MeshCommand = meshCommand({
  name: "dead-letters",
  help: "List, count or replay messages that could not be delivered.",
  details:
    "Without an id, replay resends the dead letters that match --reason, --target and --node, or --all of them, " +
    "oldest first. Exit code 1 if any of them remains. List them first with the same filter.",
  parameters: {
    action: choiceArgument(ACTIONS, "list (default), summary, or replay with an id or a filter"),
    id: {
      schema: wholeNumber(0, Number.MAX_SAFE_INTEGER).optional(),
      help: "the dead letter to replay",
      place: "positional",
    },
    node: {
      schema: text("the name of a node").optional(),
      help: "node that holds the dead letters to replay (default: this node for an id, else all)",
      value: "name",
    },
    reason: choiceOption(
      "reason",
      DEAD_LETTER_REASONS,
      `filter by reason: ${DEAD_LETTER_REASONS.join(", ")}`,
    ),
    target: {
      schema: text("an address").optional(),
      help: "filter by target address, or by kind: lamp:*",
      value: "address",
      complete: "address",
    },
    all: { schema: flag().optional(), help: "replay every dead letter" },
    limit: countOption(
      1,
      1_000_000,
      "maximum number of dead letters to list (default: 50) or replay (default: all)",
    ),
  },
  examples: [
    "dead-letters",
    "dead-letters summary",
    "dead-letters replay 17",
    "dead-letters replay --target 'lamp:*' --reason refused",
  ],
  changes: ({ action }) => action === "replay",
  touches: () => null,
  find: ({ deadLetters }, { id, node }) => id !== undefined && checkKnown(deadLetters, id, node),
  check: ({ action, id, all = false, reason, target, node }) => {
    const isChosen = (id ?? reason ?? target ?? node) !== undefined;
    if (action === "replay" && !isChosen && !all) {
      const text = "dead-letters: replay needs an <id>, a filter such as --target, or --all";
      throw new UsageError(text, "dead-letters", "id");
    }
    if (all && (action !== "replay" || isChosen)) {
      const text = "dead-letters: --all applies only to replay, without an <id> or a filter";
      throw new UsageError(text, "dead-letters", "all");
    }
    if (action !== "replay" && id !== undefined) {
      throw new UsageError("dead-letters: an <id> applies only to replay", "dead-letters", "id");
    }
  },
  run: async ({ mesh }, { action, id, node, reason, target, limit }): Promise<Outcome> => {
    if (id !== undefined) {
      checkKnown(mesh.deadLetters, id, node);
      return { replayed: id, accepted: await mesh.deadLetters.replay(id, node) };
    }
    const filter = defined({ reason, target, limit });
    if (action === "replay")
      return { counts: await mesh.deadLetters.replayAll({ ...filter, ...(node && { node }) }) };
    const silence = silenceOf(mesh.status().nodes);
    if (action === "summary") return { summary: mesh.deadLetters.summary(), ...silence };
    return { ...silence, letters: mesh.deadLetters.list({ limit: 50, ...filter }) };
  },
  render: renderOutcome,
  failed: (outcome) =>
    "counts" in outcome ? outcome.counts.remaining > 0 : "accepted" in outcome && !outcome.accepted,
  changed: (outcome) =>
    "counts" in outcome
      ? outcome.counts.replayed > 0
      : !("accepted" in outcome) || outcome.accepted,
});

function checkKnown(letters: DeadLetters, id: number, node: string | undefined): void {
  const known = letters
    .list({ limit: Number.MAX_SAFE_INTEGER })
    .some((letter) => letter.id === id && (node === undefined || letter.node === node));
  if (!known) throw new ConsoleError("CONSOLE_NO_LETTER", `no dead letter has the id ${id}`);
}

function renderOutcome(outcome: Outcome, style: Style): string {
  if ("letters" in outcome) {
    const { letters } = outcome;
    const hasNodes = letters.some(({ node }) => node !== undefined);
    // Ids are unique only per node.
    const columns = hasNodes ? [{ heading: "NODE" }, ...COLUMNS] : COLUMNS;
    const rows = letters.map((letter) => [
      ...(hasNodes ? [letter.node ?? ""] : []),
      ...letterCells(letter),
    ]);
    return renderSilence(table(columns, rows, "no dead letters", style), outcome, style);
  }
  if ("summary" in outcome)
    return renderSilence(renderSummary(outcome.summary, style), outcome, style);
  if ("counts" in outcome) {
    const { replayed, remaining } = outcome.counts;
    const done = `${formatCount(replayed, "dead letter")} replayed`;
    return remaining === 0
      ? done
      : `${done}; ${style.red(`${formatNumber(remaining)} more in the list`)}`;
  }
  return outcome.accepted
    ? `dead letter ${outcome.replayed}: ${style.green("accepted")}`
    : `dead letter ${outcome.replayed}: ${style.red("refused again")}; it stays in the list`;
}

function letterCells(letter: DeadLetter): string[] {
  return [
    String(letter.id),
    formatMoment(letter.atMs),
    letter.reason,
    letter.target,
    letter.sender ?? "outside",
    String(letter.priority),
    letter.message === undefined ? "–" : escapeControls(briefly(letter.message)),
  ];
}

function renderSummary(summary: ReturnType<DeadLetters["summary"]>, style: Style): string {
  const columns: Column[] = [
    { heading: "REASON" },
    { heading: "SINCE START", align: "right" },
    { heading: `LAST ${formatDuration(summary.windowMs)}`, align: "right" },
  ];
  const rows = DEAD_LETTER_REASONS.map((reason) => [
    reason,
    formatNumber(summary.total[reason] ?? 0),
    formatNumber(summary.window[reason] ?? 0),
  ]);
  return table(columns, rows, "", style);
}
