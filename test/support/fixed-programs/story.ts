// Puts a violation into words: the entries of the messages involved and of their causes, and the faults among them.
import type { Entry, History } from "./history.ts";

const MAX_LINES = 40;

export function storyOf(history: History, involved: readonly Entry[]): string {
  const keys = new Set<string>();
  for (const entry of involved) {
    let send = entry.type === "send" ? entry : (entry.send ?? entry.turn?.send);
    for (; send !== undefined; send = send.turn?.send) keys.add(send.key);
  }
  const periods = new Set(involved.map(({ period }) => period));
  const isTold = (entry) =>
    involved.includes(entry) ||
    keys.has(entry.key) ||
    keys.has(entry.turn?.key) ||
    (entry.type === "fault" && periods.has(entry.period));
  const lines = history.entries.filter(isTold).map((entry) => lineOf(history, entry));
  if (lines.length > MAX_LINES) lines.splice(MAX_LINES / 2, lines.length - MAX_LINES, "  …");
  return lines.join("\n");
}

export function lineOf(history: History, entry: Entry): string {
  const ms = (entry.atMs - history.entries[0].atMs).toFixed(1);
  return `${`${entry.seq}`.padStart(5)} ${ms.padStart(8)} ms  ${textOf(history, entry)}`;
}

function textOf(history: History, entry: Entry): string {
  const turn = entry.turn && `turn ${entry.turn.seq}`;
  switch (entry.type) {
    case "send": {
      const { via, to, durable, priority, limitMs } = entry.message;
      const notes = [durable && "durable", priority !== 1 && `priority ${priority}`];
      notes.push(limitMs && `${limitMs} ms`, turn && !entry.isAtomic && "at once", entry.status);
      const what = `${via} ${entry.key} to ${to}`;
      return `${turn ?? entry.from} sends ${[what, ...notes.filter(Boolean)].join(", ")}`;
    }
    case "turn": {
      const notes = [entry.part !== "whole" && entry.part, entry.originId].filter(Boolean);
      return [`${entry.agent} on ${entry.host} begins ${entry.key}`, ...notes].join(", ");
    }
    case "end":
      return `${turn} ends: ${entry.how}`;
    case "change":
      return `${turn} changes the state, ${history.stands(entry.turn) ? "kept" : "undone"}`;
    case "emit":
      return `${turn} emits`;
    case "event":
    case "answer":
      return `the app gets the ${entry.type} of ${turn}, which shows [${[...new Set(entry.shows)]}]`;
    case "call": {
      const what = `${entry.redelivered ? "repeated " : ""}event of ${turn} (${entry.agent})`;
      return `${entry.listener} on ${entry.host} gets the ${what}: ${entry.end?.outcome ?? "no end"}`;
    }
    case "call-end":
      return `call ${entry.call.seq} ends`;
    case "watch":
      return `${turn} watches ${entry.watched}`;
    case "terminated":
      return `${entry.agent} gets terminated for ${entry.watched}`;
    case "letter":
      return `${entry.key} becomes the dead letter ${entry.reason}`;
    case "fault":
      return `FAULT ${entry.kind}, at ${entry.agent} on ${entry.host}`;
    case "loops":
    case "children":
      return `${entry.agent} has ${entry.count} ${entry.type}`;
    case "rest":
      return entry.isReached ? "the mesh rests" : "the mesh does not come to rest";
  }
}
