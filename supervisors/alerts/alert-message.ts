/** The message that a webhook gets. */
import type { Alert } from "../../base/api/services/alert-api.ts";

/** Alerts that get a line each. Further ones are only named. */
const MAX_LINES = 8;
const MAX_LINE_LENGTH = 300;
/** Discord refuses a text of more than this many characters. Bytes are never fewer, and are what ntfy limits. */
const MAX_TEXT_BYTES = 2000;
/** Room for the words around the lists of names. */
const SUMMARY_BYTES = 200;
/** Invisible, but it ends a mention or a link. */
const ZERO_WIDTH_SPACE = "\u200b";

/**
 * The body of a message as JSON has it. `dropped` counts earlier alerts that were never delivered. `escapeMarkup` is applied
 * to the words of each line that follow its subject.
 */
export function alertMessage(
  given: readonly Alert[],
  dropped: number,
  maxBytes: number = MAX_TEXT_BYTES,
  escapeMarkup: (words: string) => string = (words) => words,
): { text: string; alerts: Alert[] } {
  const alerts = given.map((alert) => ({ ...alert, text: inertText(alert) }));
  // An alert about a whole kind explains the others.
  const ordered = [...alerts.filter(isOfKind), ...alerts.filter((alert) => !isOfKind(alert))];
  const lines: string[] = [];
  let freeBytes = maxBytes - SUMMARY_BYTES;
  for (const { state, subject, text } of ordered.slice(0, MAX_LINES)) {
    const head = text.startsWith(subject) ? subject : "";
    const line = `${state.toUpperCase()}: ${head}${escapeMarkup(text.slice(head.length))}`;
    if (Buffer.byteLength(line) >= freeBytes) break;
    freeBytes -= Buffer.byteLength(line) + 1;
    lines.push(line);
  }
  const rest = ordered.slice(lines.length);
  const groups = (["firing", "resolved"] as const)
    .map((state) => rest.filter((alert) => alert.state === state))
    .filter(({ length }) => length > 0);
  let leftOut = 0;
  for (const group of groups) {
    const named = subjectsWithin(group, freeBytes / groups.length);
    const unnamed = group.filter(({ subject }) => !named.includes(subject)).length;
    const list = [...named, ...(unnamed > 0 ? ["…"] : [])].join(", ");
    lines.push(`${group[0].state.toUpperCase()}: ${group.length} more: ${list}`);
    leftOut += unnamed;
  }
  if (dropped > 0)
    lines.push(`${dropped} older alerts were dropped before they could be delivered.`);
  if (leftOut > 0) lines.push(`Alerts left out: ${leftOut}`);
  return { text: lines.join("\n"), alerts };
}

function isOfKind({ subject }: Alert): boolean {
  return subject.endsWith(":*");
}

/** As many of the alerts' subjects as fit into a list. */
function subjectsWithin(alerts: readonly Alert[], maxBytes: number): string[] {
  let bytes = 0;
  return [...new Set(alerts.map(({ subject }) => subject))].filter((subject) => {
    bytes += Buffer.byteLength(subject) + 2;
    return bytes <= maxBytes;
  });
}

/**
 * An alert's text, in which no chat finds a mention, a link, an emoji or another line. It may quote a service or an error. Its
 * subject is from the options, and stays as it is, so that a search finds it.
 */
function inertText({ subject, text }: Alert): string {
  const head = text.startsWith(subject) ? subject : "";
  const rest = text
    .slice(head.length, MAX_LINE_LENGTH)
    .toWellFormed()
    .replace(/[\s\p{Cc}\p{Cf}]+/gu, " ")
    .replace(/[<>[\]]/g, (bracket) => ("<[".includes(bracket) ? "(" : ")"))
    .replace(
      /[@#~]|:(?=\/\/|[a-z_]+:)|(?<=\b(?:mailto|tel)):|(?<=[\p{L}\p{N}])\.(?=\p{L})/giu,
      `$&${ZERO_WIDTH_SPACE}`,
    );
  return head + rest;
}
