/** `reassign`: moves agents' delegated tasks to other agents. */

import type { Reassignment, ReassignResult } from "../../../base/api/mesh/task-api.ts";
import { defined } from "../../../base/coordination/primitives/values.ts";
import { hasChildAddressForm } from "../../../base/coordination/topology/child-address.ts";
import { type MeshCommand, meshCommand } from "../../command/command.ts";
import { NO_ROLE } from "../../command/name-sorts.ts";
import { addressArgument, durationOption } from "../../command/parameters.ts";
import { addresses } from "../../command/values.ts";
import { DAY_MS, formatNumber } from "../../terminal/format.ts";
import { shownAddress } from "../../terminal/names.ts";
import type { Style } from "../../terminal/style.ts";

/** Maximum agents per command, and (below) tasks shown in the text report. */
const MAX_AGENTS = 20;
const SHOWN = 10;

/** `reassign <agent[,agent…]>`. */
export const reassignCommand: MeshCommand = meshCommand({
  name: "reassign",
  help: "Move delegated tasks from stuck agents to the next best agents.",
  details:
    "The delegator gets its answer from the new agent. A turn that is running such a task is aborted, and its " +
    "agent continues from its last snapshot, or from its initial state. A task that no other agent can take " +
    "stays where it is. Exit code 1 if a task did not finish.",
  parameters: {
    agents: addressArgument(
      addresses(MAX_AGENTS),
      "addresses such as sector-7/cluster-4/agent-12 or service:auth, separated by commas",
      NO_ROLE,
    ),
    timeout: durationOption(1, DAY_MS, "how long to wait for the tasks (default: 60s)"),
  },
  examples: ["reassign sector-7/cluster-4/agent-12,sector-7/cluster-4/agent-19"],
  changes: true,
  touches: ({ agents }) => agents,
  warnings: ({ agents }, mesh) =>
    mesh.tasks
      .list()
      .filter(
        ({ agent, idempotent }) => agents.some((name) => isNameOf(agent, name)) && !idempotent,
      )
      .map(
        ({ agent }) =>
          `Warning: ${shownAddress(agent)} already has its task, which is not idempotent, so it may run twice`,
      ),
  run: ({ mesh }, { agents, timeout }): Promise<ReassignResult> =>
    mesh.tasks.reassign(agents, defined({ timeoutMs: timeout })),
  render: renderReassigned,
  failed: ({ tasks }) => tasks.some(({ state }) => state !== 1),
  changed: ({ tasks, released }) => released.length > 0 || tasks.some(({ to }) => to !== undefined),
});

/** A task has the address of a child without the child's name. */
function isNameOf(agent: string, name: string): boolean {
  return name === agent || (hasChildAddressForm(agent) && name.startsWith(`${agent}/`));
}

function renderReassigned({ tasks, released }: ReassignResult, style: Style): string {
  if (tasks.length === 0) return "They have no delegated tasks: nothing to reassign";
  const lines = tasks.slice(0, SHOWN).map((task) => `- ${taskLine(task, style)}`);
  if (tasks.length > SHOWN) lines.push(`- and ${formatNumber(tasks.length - SHOWN)} more`);
  if (released.length > 0) lines.push(`- Turn ended: ${released.join(", ")}`);
  return lines.join("\n");
}

function taskLine({ from, to, state, elapsedMs }: Reassignment, style: Style): string {
  if (to === undefined)
    return `${style.red("No other agent")} can take the task of ${from}: not reassigned`;
  const given = `Task of ${from} reassigned to ${style.green(to)}`;
  const after = `${(elapsedMs / 1_000).toFixed(elapsedMs < 100 ? 3 : 1)} seconds`;
  switch (state) {
    case 1:
      return `${given}, completed in ${after}`;
    case -1:
      return `${given}, ${style.red("CONFLICT")} after ${after}`;
    case 0:
      return `${given}, ${style.yellow("TRANSIT")} after ${after}`;
    default:
      return `${given}, not finished within ${after}`;
  }
}
