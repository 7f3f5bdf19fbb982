/** The message that a webhook gets. */
import type { Alert } from "../../api/services/alert-api.ts";

/** Alerts that get a line each. Further ones are only named. */
const MAX_LINES = 8;
const MAX_LINE_LENGTH = 300;
/** Slack cuts a longer text into several messages, and ntfy makes it an attachment. */
const MAX_TEXT_BYTES = 3900;
/** Room for the words around the lists of names. */
const SUMMARY_BYTES = 200;
/** Invisible, but it ends a mention or a link. */
const ZERO_WIDTH_SPACE = "\u200b";

/** The body of a message as JSON has it. `dropped` counts earlier alerts that were never delivered. */
export function alertMessage(
  given: readonly Alert[],
  dropped: number,
): { text: string; alerts: Alert[] } {
  const alerts = given.map((alert) => ({ ...alert, text: inertText(alert) }));
  // An alert about a whole kind explains the others.
  const ordered = [...alerts.filter(isOfKind), ...alerts.filter((alert) => !isOfKind(alert))];
  const lines: string[] = [];
  let freeBytes = MAX_TEXT_BYTES - SUMMARY_BYTES;
  for (const { state, text } of ordered.slice(0, MAX_LINES)) {
    const line = `${state.toUpperCase()}: ${text}`;
    if (Buffer.byteLength(line) >= freeBytes) break;
    freeBytes -= Buffer.byteLength(line) + 1;
    lines.push(line);
  }
  const rest = ordered.slice(lines.length);
  const groups = (["firing", "resolved"] as const)
    .map((state) => rest.filter((alert) => alert.state === state))
    .filter(({ length }) => length > 0);
  lines.push(...groups.map((group) => summaryOf(group, freeBytes / groups.length)));
  if (dropped > 0)
    lines.push(`${dropped} older alerts were dropped before they could be delivered.`);
  return { text: lines.join("\n"), alerts };
}

function isOfKind({ subject }: Alert): boolean {
  return subject.endsWith(":*");
}

/** Counts alerts of one state, and names as many as fit. */
function summaryOf(alerts: readonly Alert[], maxBytes: number): string {
  const subjects = [...new Set(alerts.map(({ subject }) => subject))];
  let bytes = 0;
  const named = subjects.filter((subject) => {
    bytes += Buffer.byteLength(subject) + 2;
    return bytes <= maxBytes;
  });
  const list = [...named, ...(named.length < subjects.length ? ["…"] : [])].join(", ");
  return `${alerts[0].state.toUpperCase()}: ${alerts.length} more: ${list}`;
}

/**
 * An alert's text, in which no chat finds a mention, a link or another line. It may quote a service or an error. Its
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
      /[@#~]|:(?=\/\/)|(?<=\b(?:mailto|tel)):|(?<=[\p{L}\p{N}])\.(?=\p{L})/giu,
      `$&${ZERO_WIDTH_SPACE}`,
    );
  return head + rest;
}
