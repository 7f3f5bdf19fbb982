/** The lines of the health check about work that fails or makes no progress. */

import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { KindActivity } from "../../base/api/named/named-agents.ts";
import { checkLine } from "../terminal/check-line.ts";
import { formatBytes, formatDuration, formatNumber, HOUR_MS } from "../terminal/format.ts";
import { shownAddress, typedAddress } from "../terminal/names.ts";
import { escapeControls } from "../terminal/text-width.ts";
import { firstFew, firstLine, type HealthLine, NAMED } from "./health-line.ts";
import { explainingCommand } from "./stuck-agents.ts";

/** Empty unless an operation of the last hour could not begin. */
export function unsentLines({ live }: Mesh, nowMs: number): readonly HealthLine[] {
  const ids = live
    .endedOperations()
    .filter(({ failure, endedMs }) => failure !== undefined && nowMs - endedMs < HOUR_MS)
    .map(({ id }) => escapeControls(id));
  if (ids.length === 0) return [];
  const found = `${formatNumber(ids.length)} could not begin, so no agent has acted: ${firstFew(ids)}`;
  return [checkLine("operations", "attention", found, "history")];
}

/** Empty while all agents with messages make progress, and the overflow is less than half full. */
export function backlogLines(mesh: Mesh): readonly HealthLine[] {
  const { stalled, overflow } = mesh.status();
  const lines: HealthLine[] = [];
  if (stalled !== undefined) {
    const named = stalled.agents
      .slice(0, NAMED)
      .map(
        ({ address, messages, sinceMs, waitsFor }) =>
          `${shownAddress(address)} (${formatNumber(messages)} queued, ${formatDuration(sinceMs)}) waits for ${firstLine(waitsFor)}`,
      );
    const found = `${formatNumber(stalled.count)} stalled: ${named.join("; ")}`;
    const command = explainingCommand(stalled.agents[0].address);
    lines.push(checkLine("progress", "critical", found, command));
  }
  if (overflow !== undefined && (overflow.isFull || overflow.bytes > overflow.limitBytes / 2)) {
    const { messages, bytes, limitBytes, isFull } = overflow;
    const found = `${formatNumber(messages)} messages, ${formatBytes(bytes)} of ${formatBytes(limitBytes)}`;
    lines.push(checkLine("overflow", isFull ? "critical" : "attention", found, "top"));
  }
  return lines;
}

/** Empty for a mesh without kinds. */
export function actionLines(activity: readonly KindActivity[]): readonly HealthLine[] {
  const failing = activity
    .flatMap(({ name: kind, actions }) =>
      actions.flatMap(({ name, calls, errors, failing: last }) =>
        last === undefined ? [] : { label: `${kind}.${name}`, calls, errors, ...last },
      ),
    )
    .sort((a, b) => b.errors - a.errors);
  if (failing.length === 0) return [checkLine("actions", "ok", "none keeps failing")];
  const shown = failing
    .slice(0, NAMED)
    .map(
      ({ label, calls, errors, error }) =>
        `${label} (${formatNumber(errors)} errors in ${formatNumber(Math.max(calls, errors))} calls; last: ${firstLine(error)})`,
    );
  const found = `${formatNumber(failing.length)} failing: ${shown.join(", ")}`;
  return [checkLine("actions", "attention", found, `inspect ${typedAddress(failing[0].agent)}`)];
}

/** The line for failed runs that cannot be listed. */
export function unknownRuns({ message }: Error): readonly HealthLine[] {
  return [checkLine("failed runs", "attention", `unknown: ${firstLine(message)}`, "runs")];
}
