/** `circuits`: lists, trips and resets circuit breakers. */

import type { CircuitStatus } from "../../../base/api/services/circuit-api.ts";
import { type MeshCommand, meshCommand } from "../../command/command.ts";
import { addressArgument, choiceArgument, textOption } from "../../command/parameters.ts";
import { text } from "../../command/values.ts";
import { trippedCircuits } from "../../reports/barriers.ts";
import { formatMoment, formatNumber } from "../../terminal/format.ts";
import { styleState } from "../../terminal/style.ts";
import { tableOf } from "../../terminal/table.ts";
import { escapeControls } from "../../terminal/text-width.ts";

const ACTIONS = ["list", "show", "trip", "reset"] as const;

interface Outcome {
  readonly circuits: readonly CircuitStatus[];
  /** The breaker's status before it was tripped or reset. */
  readonly before?: CircuitStatus;
}

const NO_CIRCUIT = "it has no circuit breaker; name a cluster, or use route avoid";

/** `circuits [list|show TARGET|trip TARGET|reset TARGET]`. */
export const circuitsCommand: MeshCommand = meshCommand({
  name: "circuits",
  help: "List circuit breakers that are not closed, or show, trip or reset one.",
  details:
    "A target is the address of a cluster or a sector, `orchestrator` for the mesh, or a name such as " +
    "service:auth. Tripping a name is `route avoid`: it affects no other agent, and lasts until reset. A fixed " +
    "agent has no breaker; show gives its cluster's.",
  parameters: {
    action: choiceArgument(ACTIONS, "list (default), show, trip or reset"),
    target: addressArgument(
      text("an address such as sector-7, sector-7/cluster-4 or service:auth").optional(),
      "a cluster, a sector, the orchestrator or a name",
      { child: NO_CIRCUIT, role: NO_CIRCUIT },
    ),
    reason: textOption("text", "a reason", "reason for tripping it"),
  },
  examples: [
    "circuits",
    "circuits show sector-7/cluster-4",
    "circuits trip sector-7 --reason 'cooling failed'",
    "circuits trip service:auth",
    "circuits reset sector-7",
  ],
  changes: ({ action }) => action === "trip" || action === "reset",
  check: ({ action = "list", target, reason }, refuse) => {
    if (action !== "list" && target === undefined) refuse(`${action} needs a <target>`);
    if (action === "list" && target !== undefined) refuse("list takes no <target>; use show");
    if (action !== "trip" && reason !== undefined) refuse("--reason applies only to trip");
  },
  run: async ({ mesh }, { action = "list", target = "", reason }): Promise<Outcome> => {
    if (action === "list") return { circuits: trippedCircuits(mesh) };
    const before = mesh.circuits.state(target);
    if (action === "show") return { circuits: [before] };
    const after =
      action === "trip" ? mesh.circuits.trip(target, reason) : mesh.circuits.reset(target);
    return { circuits: [await after], before };
  },
  render: ({ circuits }, style) =>
    tableOf(circuits, "all circuits are closed", style, {
      CIRCUIT: ({ target }) => target,
      STATE: ({ state }) => styleState(state, style),
      SINCE: ({ sinceMs }) => formatMoment(sinceMs),
      FAILURES: { right: ({ failures }) => formatNumber(failures) },
      OPENED: { right: ({ openings }) => formatNumber(openings) },
      NEXT: ({ state, dueMs }) =>
        dueMs === undefined
          ? "–"
          : `${state === "OPEN" ? "probe" : "close"} at ${formatMoment(dueMs)}`,
      REASON: ({ reason }) => escapeControls(reason ?? "–"),
    }),
  inverse: ({ target }, { circuits: [after], before }) => {
    if (before?.state === "CLOSED" || (after.isAgent && !before?.isAgent))
      return { command: "circuits", args: { action: "reset", target } };
    const reason = before?.reason === undefined ? {} : { reason: before.reason };
    return { command: "circuits", args: { action: "trip", target, ...reason } };
  },
  changed: ({ circuits: [after], before }) =>
    after.state !== before?.state || after.target !== before.target,
});
