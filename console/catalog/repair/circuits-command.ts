/** `circuits`: lists, trips and resets circuit breakers. */

import type { CircuitStatus } from "../../../api/services/circuit-api.ts";
import { type MeshCommand, meshCommand } from "../../command/command.ts";
import { choiceArgument } from "../../command/parameters.ts";
import { text } from "../../command/values.ts";
import { UsageError } from "../../terminal/exit.ts";
import { formatMoment, formatNumber } from "../../terminal/format.ts";
import { type Style, styleState } from "../../terminal/style.ts";
import { type Column, table } from "../../terminal/table.ts";
import { escapeControls } from "../../terminal/text-width.ts";

const ACTIONS = ["list", "show", "trip", "reset"] as const;

const COLUMNS: readonly Column[] = [
  { heading: "CIRCUIT" },
  { heading: "STATE" },
  { heading: "SINCE" },
  { heading: "FAILURES", align: "right" },
  { heading: "OPENED", align: "right" },
  { heading: "NEXT" },
  { heading: "REASON" },
];

interface Outcome {
  readonly circuits: readonly CircuitStatus[];
  /** The breaker's status before it was tripped or reset. */
  readonly before?: CircuitStatus;
}

/** `circuits [list|show TARGET|trip TARGET|reset TARGET]`. */
export const circuitsCommand: MeshCommand = meshCommand({
  name: "circuits",
  help: "List circuit breakers that are not closed, or show, trip or reset one.",
  details: "A target is the address of a cluster or a sector, or `orchestrator` for the mesh.",
  parameters: {
    action: choiceArgument(ACTIONS, "list (default), show, trip or reset"),
    target: {
      schema: text("an address such as sector-7 or sector-7/cluster-4").optional(),
      help: "a cluster, a sector or the orchestrator",
      place: "positional",
      complete: "address",
    },
    reason: { schema: text("a reason").optional(), help: "reason for tripping it", value: "text" },
  },
  examples: [
    "circuits",
    "circuits show sector-7/cluster-4",
    "circuits trip sector-7 --reason 'cooling failed'",
    "circuits reset sector-7",
  ],
  changes: ({ action }) => action === "trip" || action === "reset",
  check: ({ action = "list", target, reason }) => {
    if (action !== "list" && target === undefined)
      throw new UsageError(`circuits: ${action} needs a <target>`, "circuits");
    if (action === "list" && target !== undefined)
      throw new UsageError("circuits: list takes no <target>; use show", "circuits");
    if (action !== "trip" && reason !== undefined)
      throw new UsageError("circuits: --reason applies only to trip", "circuits");
  },
  run: async ({ mesh }, { action = "list", target = "", reason }): Promise<Outcome> => {
    switch (action) {
      case "list":
        return { circuits: mesh.circuits.list() };
      case "show":
        return { circuits: [mesh.circuits.state(target)] };
      case "trip": {
        const before = mesh.circuits.state(target);
        return { circuits: [await mesh.circuits.trip(target, reason)], before };
      }
      case "reset": {
        const before = mesh.circuits.state(target);
        return { circuits: [await mesh.circuits.reset(target)], before };
      }
    }
  },
  render: ({ circuits }, style) => renderCircuits(circuits, style),
  inverse: ({ target }, { before }) => {
    if (before?.state === "CLOSED")
      return { command: "circuits", args: { action: "reset", target } };
    const reason = before?.reason === undefined ? {} : { reason: before.reason };
    return { command: "circuits", args: { action: "trip", target, ...reason } };
  },
  changed: ({ circuits: [after], before }) => after.state !== before?.state,
});

function renderCircuits(circuits: readonly CircuitStatus[], style: Style): string {
  const rows = circuits.map((circuit) => [
    circuit.target,
    styleState(circuit.state, style),
    formatMoment(circuit.sinceMs),
    formatNumber(circuit.failures),
    formatNumber(circuit.openings),
    circuit.dueMs === undefined ? "–" : `${nextOf(circuit)} at ${formatMoment(circuit.dueMs)}`,
    escapeControls(circuit.reason ?? "–"),
  ]);
  return table(COLUMNS, rows, "all circuits are closed", style);
}

function nextOf({ state }: CircuitStatus): string {
  return state === "OPEN" ? "probe" : "close";
}
