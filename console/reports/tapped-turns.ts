/** What `tap` prints. */
import type {
  StateChange,
  TapEntry,
  TappedSend,
  TappedTurn,
  TurnEnd,
} from "../../base/api/services/tap-api.ts";
import { formatCount, formatNumber } from "../terminal/format.ts";
import type { Style } from "../terminal/style.ts";
import { escapeControls } from "../terminal/text-width.ts";

const SENT = { tell: "told", ask: "asked", delegate: "delegated", emit: "emitted" } as const;
const OUTCOMES: Readonly<Record<TurnEnd["outcome"], string>> = {
  ready: "ready",
  conflict: "conflict",
  refused: "refused",
  failed: "failed",
  later: "answers later",
  stashed: "stashed",
  "put-back": "put back into the mailbox",
};

/** One entry of a tap: a line for its message, and indented lines for what followed. */
export function renderTapEntry(entry: TapEntry, style: Style): string {
  if (entry.type === "skipped")
    return style.yellow(`… ${formatCount(entry.turns, "turn")} skipped`);
  if (entry.type === "gap")
    return style.yellow("… turns may be missing: the agent's worker was blocked or replaced");
  const time = style.dim(new Date(entry.timeMs).toISOString());
  const what = entry.type === "turn" ? `${entry.kind} from` : "later answer to";
  const head = `${time} ${escapeControls(`${what} ${entry.from}: ${entry.message}`)}`;
  if (entry.type === "answer") return `${head}\n  ${renderEnd(entry.end, "", style)}`;
  const end = renderEnd(entry.end, ` in ${entry.durationMs.toFixed(2)} ms`, style);
  return [head, ...effectsOf(entry).map(escapeControls), end].join("\n  ");
}

function effectsOf(turn: TappedTurn): string[] {
  const { changes, moreChanges, uncompared = [], sent, moreSent, isUndone } = turn;
  return [
    ...changes.map((change) => renderChange(change) + (isUndone ? " (undone)" : "")),
    ...(moreChanges === undefined ? [] : [`and ${formatNumber(moreChanges)} more changes`]),
    ...(uncompared.length === 0 ? [] : [`not compared: ${uncompared.join(", ")}`]),
    ...sent.map(renderSend),
    ...(moreSent === undefined ? [] : [`and ${formatNumber(moreSent)} more sent`]),
  ];
}

function renderChange({ field, before = "(none)", after = "(none)", count }: StateChange): string {
  if (count === undefined) return `${field}: ${before} → ${after}`;
  return `${field}: ${formatCount(count, "value")} changed → ${after}`;
}

function renderSend({ kind, to, message, isDropped }: TappedSend): string {
  const head = to === undefined ? SENT[kind] : `${SENT[kind]} ${to}`;
  return `${head}: ${message}${isDropped ? " (dropped)" : ""}`;
}

function renderEnd({ outcome, text }: TurnEnd, duration: string, style: Style): string {
  const isTrouble = outcome === "failed" || outcome === "refused" || outcome === "conflict";
  const word = isTrouble ? style.red(OUTCOMES[outcome]) : style.green(OUTCOMES[outcome]);
  return `${word}${duration}${text === undefined ? "" : `: ${escapeControls(text)}`}`;
}
