/** `trace`: shows a message's causal chain or an operation's paths, hop by hop with timings. */

import type { Hop, OperationTrace, Trace } from "../../../base/api/services/trace-api.ts";
import { defined } from "../../../base/coordination/primitives/values.ts";
import { type MeshCommand, meshCommand } from "../../command/command.ts";
import { NO_CHILD, NO_ROLE } from "../../command/name-sorts.ts";
import { addressArgument, addressOption, countOption } from "../../command/parameters.ts";
import { text } from "../../command/values.ts";
import { renderOperationTrace } from "../../reports/trace-page.ts";
import { formatMoment, formatMs } from "../../terminal/format.ts";
import type { Style } from "../../terminal/style.ts";
import { type Columns, tableOf } from "../../terminal/table.ts";

const COLUMNS: Columns<Hop> = {
  SENT: (hop) => formatMoment(Math.round(hop.sentMs)),
  AFTER: { right: (hop) => formatMs(hop.afterMs) },
  FROM: (hop) => hop.from,
  TO: (hop) => hop.to,
  MESSAGE: (hop) => hop.messageId,
};

/** Maximum of `--limit`. */
const MAX_PATHS = 10_000;
const NEWEST = "last";

/** `trace TARGET`. */
export const traceCommand: MeshCommand = meshCommand({
  name: "trace",
  help: "Trace a message's causes and effects, or an operation's paths down the tree and back.",
  details:
    "For an agent, traces the last message sent to it. AFTER is the time since the previous message was sent, " +
    "covering its transit, queueing and turn. Each thread remembers its last 16,384 sends. For an operation, " +
    "given by id or as `last`, shows the slowest paths from the orchestrator to sector, cluster and agent and " +
    "back, timed from the operation's start. Running operations and the last 60 finished ones can be traced.",
  parameters: {
    target: addressArgument(
      text("an address, or the id of a message or an operation"),
      "an agent, a message such as sector-1/cluster-1/agent-1#4711, an operation's id, or last",
      NO_ROLE,
    ),
    limit: countOption(
      1,
      MAX_PATHS,
      "for an operation: number of paths, slowest first (default: 20)",
    ),
    within: addressOption(
      "the address of a sector, a cluster or an agent",
      "for an operation: only paths to this sector, cluster or agent",
      NO_CHILD,
    ),
  },
  examples: [
    "trace sector-7/cluster-4/agent-12",
    "trace sector-7/cluster-4/agent-12#4711",
    "trace lamp:porch",
    "trace last --limit 5",
    "trace last --within sector-7/cluster-4 --json",
  ],
  changes: false,
  check: ({ target, limit, within }, refuse) => {
    const misplaced = limit === undefined ? within && "within" : "limit";
    if (isOperation(target) || misplaced === undefined) return;
    const expected = "requires an operation id or last";
    refuse(`${misplaced}: ${expected}, got ${target}`, misplaced);
  },
  run: ({ mesh }, { target, limit, within }): Promise<Trace | OperationTrace> => {
    if (!isOperation(target)) return mesh.traces.of(target);
    return mesh.traces.operation(target, defined({ limit, within }));
  },
  render: (trace, style) =>
    "paths" in trace ? renderOperationTrace(trace, style) : renderTrace(trace, style),
});

/** An operation id has three dash-separated parts (time, mesh, number), which no address has. */
function isOperation(target: string): boolean {
  return target === NEWEST || /^[0-9a-z]+-[0-9a-z]+-\d+$/.test(target);
}

function renderTrace({ hops, effects, reachedOrigin, elapsedMs }: Trace, style: Style): string {
  const lines = [
    ...(reachedOrigin ? [] : [style.yellow("earlier hops are no longer retained")]),
    tableOf(hops, "no hops recorded", style, COLUMNS),
    style.dim(`${formatMs(elapsedMs)} from the first hop to the last`),
  ];
  if (effects.length > 0) lines.push(style.bold("It led to"), tableOf(effects, "", style, COLUMNS));
  return lines.join("\n");
}
