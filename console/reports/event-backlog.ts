/** The events of `ctx.emit` that wait or have failed, as `status`, `health` and `dead-letters` describe them. */
import type { DeadLetter } from "../../base/api/mesh/dead-letter-api.ts";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { EmittedEvent } from "../../base/api/mesh/mesh-events.ts";
import type { MeshStatus } from "../../base/api/mesh/status-api.ts";
import type { BacklogStatus, EventBacklog } from "../../base/api/services/backlog-api.ts";
import { type CheckLine, checkLine } from "../terminal/check-line.ts";
import {
  formatCount,
  formatDuration,
  formatNumber,
  present,
  shortened,
} from "../terminal/format.ts";
import { shownAddress } from "../terminal/names.ts";
import type { Style } from "../terminal/style.ts";
import { escapeControls } from "../terminal/text-width.ts";

/** A younger backlog is a listener at work, ms. */
const OLD_MS = 30_000;
/** Maximum characters shown of an event's name, and of a listener's error. */
const MAX_NAME = 80;
const MAX_ERROR = 200;

type Grade = "ok" | "attention" | "critical";
type Backlog = EventBacklog & { readonly node?: string };

/** Each node is judged separately, because one may have a listener and another none. */
function backlogsOf({ events, eventsByNode }: BacklogStatus): readonly Backlog[] {
  return eventsByNode ?? (events === undefined ? [] : [events]);
}

function gradeOf({ hasListener, isFull, failing, oldest }: Backlog): Grade {
  // An app need not listen, and then no turn is refused, however many events wait.
  if (!hasListener) return "ok";
  if (isFull) return "critical";
  return failing > 0 || oldest.ageMs >= OLD_MS ? "attention" : "ok";
}

function describeEvent(agent: string, name: string): string {
  return `"${shortened(name, MAX_NAME)}" of ${shownAddress(agent)}`;
}

/** The result has users' text, which the caller must escape for a terminal. */
function describeBacklog(backlog: Backlog): string {
  const { node, waiting, oldest, failing, error = "", hasListener, isFull } = backlog;
  const where = node === undefined ? "" : ` on node ${node}`;
  return present([
    `${formatCount(waiting, "event waits", "events wait")}${where}`,
    `the oldest is ${describeEvent(oldest.agent, oldest.name)}, for ${formatDuration(oldest.ageMs)}`,
    !hasListener && "the app has no listener",
    hasListener && isFull && "the backlog is full, so ctx.emit refuses the turns of its agents",
    failing > 0 &&
      `a listener fails for ${formatCount(failing, "agent")}: ${shortened(error, MAX_ERROR)}`,
  ]).join("; ");
}

function coloured(text: string, backlogs: readonly Backlog[], style: Style): string {
  const grades = backlogs.map(gradeOf);
  if (grades.includes("critical")) return style.red(text);
  return grades.includes("attention") ? style.yellow(text) : text;
}

/** The line in the box of `status`; undefined while no event waits. */
export function eventCountLine(status: BacklogStatus, style: Style): string | undefined {
  if (status.events === undefined) return undefined;
  const count = formatNumber(status.events.waiting);
  return `Events waiting: ${coloured(count, backlogsOf(status), style)}`;
}

/** A line for each node's backlog. They follow the box of `status`, which users' text would make too wide. */
export function eventDetailLines(status: BacklogStatus, style: Style): string[] {
  return backlogsOf(status).map(
    (backlog) => `- ${coloured(escapeControls(describeBacklog(backlog)), [backlog], style)}`,
  );
}

/** The lines of `health`. Empty unless a listener is failing or behind, or events are dead letters. */
export function eventHealthLines(mesh: Mesh): CheckLine<Grade>[] {
  const lines = backlogsOf(mesh.status()).flatMap((backlog) => {
    const grade = gradeOf(backlog);
    const fix = backlog.failing > 0 ? "logs --grep listener" : "status";
    return grade === "ok" ? [] : checkLine("events", grade, describeBacklog(backlog), fix);
  });
  const [letter] = mesh.deadLetters.list({ reason: "listener-failed", limit: 1 });
  if (letter === undefined) return lines;
  const event = describeEvent(letter.target, eventOf(letter)?.name ?? "");
  const found = `some are dead letters; the latest is ${event}: ${shortened(letter.error ?? "", MAX_ERROR)}`;
  const fix = "dead-letters --reason listener-failed";
  return [...lines, checkLine("failed events", "attention", found, fix)];
}

/** The event of a `listener-failed` letter. In another node's letter, a large event has no `value`. */
export function eventOf({ reason, message }: DeadLetter): EmittedEvent | undefined {
  return reason === "listener-failed" ? (message as EmittedEvent | undefined) : undefined;
}

/** Why a node has just refused to replay an event. The replay itself only answers false. */
export function replayRefusalOf(status: MeshStatus, node: string | undefined): string {
  const holder = status.nodes?.nodes.find(({ name }) => name === node);
  if (status.state === "stopping" || status.state === "stopped") return "the mesh is stopping";
  if (holder?.state === "draining") return `node ${node} is stopping`;
  const where = node === undefined ? "" : ` on node ${node}`;
  const backlog = backlogsOf(status).find((each) => each.node === node);
  if (backlog?.hasListener !== true) return `the app has no listener of "emit"${where}`;
  return `the backlog of events${where} ${backlog.isFull ? "is" : "may have been"} full`;
}
