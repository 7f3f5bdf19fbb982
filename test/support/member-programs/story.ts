// Puts a violation into words: its entries, their messages and causes, and the calls and faults around them.
import type { Entry, MemberHistory } from "./history.ts";

const MAX_LINES = 50;

export function storyOf(history: MemberHistory, involved: readonly Entry[]): string {
  const keys = new Set(involved.flatMap((entry) => [entry.key, entry.by?.key]).filter(Boolean));
  const periods = new Set(involved.map(({ period }) => period));
  const isTold = (entry) =>
    involved.includes(entry) ||
    keys.has(entry.key) ||
    keys.has(entry.turn?.key) ||
    (["fault", "call", "settled"].includes(entry.type) && periods.has(entry.period));
  const lines = history.entries.filter(isTold).map((entry) => lineOf(history, entry));
  if (lines.length > MAX_LINES) lines.splice(MAX_LINES / 2, lines.length - MAX_LINES, "  …");
  return lines.join("\n");
}

export function lineOf(history: MemberHistory, entry: Entry): string {
  const ms = (entry.atMs - history.entries[0].atMs).toFixed(1);
  return `${`${entry.seq}`.padStart(5)} ${ms.padStart(8)} ms  ${textOf(history, entry)}`;
}

/** `sensor-a@12` is the member that call 12 has added. */
export function labelOf({ name, owner }): string {
  return name === owner ? name : `${name}@${owner}`;
}

function textOf(history: MemberHistory, entry: Entry): string {
  const named = (ref) => (history.startOf(ref) ? labelOf(history.startOf(ref)) : `ref ${ref}`);
  const list = (...parts) => parts.filter(Boolean).join(", ");
  const by = entry.by ? `${entry.by.type} ${entry.by.seq}` : "the app";
  switch (entry.type) {
    case "call": {
      const { throws, sleepMs } = entry.init ?? {};
      return list(
        `${entry.verb} ${entry.name}`,
        sleepMs && `init takes ${sleepMs} ms`,
        throws && "init throws",
      );
    }
    case "settled":
      return `call ${entry.call.seq} gives ${entry.outcome}`;
    case "start":
      return `${labelOf(entry)} ${entry.restores === undefined ? "begins init" : "is restored"}, ref ${entry.ref}`;
    case "send": {
      const { via, to, durable, priority, isNumber, isLater, sleepMs } = entry.message;
      return list(
        `${by} sends a ${via} to ${named(entry.meant)} by ${to.by}`,
        ...[durable && "durable", priority !== 1 && `priority ${priority}`, isNumber && "a number"],
        ...[sleepMs && `takes ${sleepMs} ms`, isLater && "later", entry.status],
      );
    }
    case "cascade":
      return list("the app begins a cascade", entry.aheadMs && `${entry.aheadMs} ms ahead`);
    case "turn":
      return `${labelOf(entry)} ${entry.isAct ? "acts on" : "begins"} ${entry.key}`;
    case "end":
      return `turn ${entry.turn.seq} ends: ${entry.how}`;
    case "answer":
      return `ask ${entry.key} gets the answer of turn ${entry.turn.seq}`;
    case "watch":
      return `${by} of ${labelOf(entry.by)} watches ${named(entry.watched)}`;
    case "terminated":
      return `${labelOf(entry)} gets terminated for ${named(entry.watched)}`;
    case "tick":
      return `${labelOf(entry)} gets a tick of member ${entry.setBy}`;
    case "letter":
      return `${entry.key} becomes the dead letter ${entry.reason} of ${entry.target}`;
    case "replay":
      return `the app replays the dead letters [${entry.letters}]`;
    case "fault":
      return `FAULT ${entry.kind}, at ${entry.agent} on ${entry.host}`;
    case "rest":
      return `the mesh ${entry.isReached ? "rests" : "does not rest"} with ${entry.agents.map(labelOf).join(", ")}`;
  }
}
