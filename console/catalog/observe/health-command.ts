/** `health`: the daily check. */
import { systemClock } from "../../../base/platform/clock.ts";
import { type MeshCommand, meshCommand } from "../../command/command.ts";
import { type HealthReport, healthOf } from "../../reports/health.ts";
import { renderLines } from "../../terminal/check-line.ts";
import type { Style } from "../../terminal/style.ts";
import { escapeControls } from "../../terminal/text-width.ts";

/** Maximum items in the to-do list. The check lines show all of them. */
const MAX_TODO = 5;

/** `health`. */
export const healthCommand: MeshCommand = meshCommand({
  name: "health",
  help: "Run the daily check of crashes, mailboxes, events, actions, threats, breakers, schedules, keys, KPIs, conflicts, churn, impedance, workers and backups.",
  details:
    "Each check is ok, attention (act today) or critical (act now), and names the command to run. Exit code 0 if " +
    "all are ok, otherwise 1.",
  parameters: {},
  examples: ["health", "health --json"],
  changes: false,
  run: ({ mesh }) => healthOf(mesh, systemClock.dateMs()),
  render: renderHealth,
  failed: ({ verdict }) => verdict !== "ok",
});

function renderHealth({ verdict, lines, todo }: HealthReport, style: Style): string {
  const page = renderLines(lines, style);
  if (verdict === "ok") return `${page}\n${style.green("HEALTHY")}: no action needed`;
  const count = lines.filter(({ grade }) => grade !== "ok").length;
  const needs = `${count} of ${lines.length} checks need action`;
  const word = verdict === "critical" ? style.red("CRITICAL") : style.yellow("ATTENTION");
  const when = verdict === "critical" ? "now" : "today";
  return [
    page,
    `${word}: ${needs} ${when}. In this order:`,
    ...todo.slice(0, MAX_TODO).map((command, at) => `  ${at + 1}. ${escapeControls(command)}`),
  ].join("\n");
}
