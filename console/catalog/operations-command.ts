/** `operations`: lists and cancels the operations that wait for their T or run, and resets a schedule. */
import { InvalidOptionError, MeshError } from "../../base/api/actor/errors.ts";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { CancelResult } from "../../base/api/mesh/operation-api.ts";
import { type MeshCommand, meshCommand } from "../command/command.ts";
import { choiceArgument, textArgument } from "../command/parameters.ts";
import { describeT } from "../reports/open-operations.ts";
import { type OperationList, renderOperationList } from "../reports/operations-table.ts";
import { formatCount, formatDay, present } from "../terminal/format.ts";
import { escapeControls } from "../terminal/text-width.ts";

interface Reset {
  /** The schedule's name. */
  readonly reset: string;
}

type Outcome = OperationList | CancelResult | Reset;

/** `operations [list|cancel ID|reset NAME]`. */
export const operationsCommand: MeshCommand = meshCommand({
  name: "operations",
  help: "List the cascades and scatters that wait for their T or run, cancel one, or reset a schedule.",
  details:
    "The list is in the order of T, and includes the operations of the app and those that a restart has resumed. " +
    "STORED says whether one survives a restart. LAST is a schedule's last result, in the row of its next occurrence. " +
    "A cancellation is final, and reports the agents for which it came too late. `reset` continues a schedule from " +
    "now, after a wrong clock has let it run ahead: the occurrences that ran under that clock run again. " +
    "`history` lists the operations that have ended.",
  parameters: {
    action: choiceArgument(["list", "cancel", "reset"], "list (default), cancel or reset"),
    id: textArgument(
      "the id of an operation, or the name of a schedule",
      "the operation to cancel, or the name of the schedule to reset",
    ),
  },
  examples: ["operations", "operations cancel shed-0412", "operations reset dim"],
  changes: ({ action = "list" }) => action !== "list",
  touches: () => null,
  warnings: ({ action, id }, mesh) => {
    if (id === undefined) return [];
    return [action === "reset" ? describeReset(mesh, id) : describeCancellation(mesh, id)];
  },
  check: ({ action = "list", id }, refuse) => {
    if (action === "list" && id !== undefined) refuse("list takes no <id>", "id");
    if (action === "cancel" && id === undefined)
      refuse("cancel needs an <id>; operations lists them", "id");
    if (action === "reset" && id === undefined)
      refuse("reset needs a schedule's name as <id>; health names those that need it", "id");
  },
  run: async ({ mesh: { operations } }, { action, id }): Promise<Outcome> => {
    if (id === undefined)
      return { operations: operations.list(), schedules: operations.schedules() };
    if (action === "cancel") return operations.cancel(id);
    await operations.resetSchedule(id);
    return { reset: id };
  },
  render: (outcome, style) => {
    if ("operations" in outcome) return renderOperationList(outcome, style);
    if ("reset" in outcome) return `reset ${outcome.reset}; it continues from now`;
    const late = style.yellow(`it came too late for ${formatCount(outcome.acted, "agent")}`);
    return `cancelled ${outcome.id}; ${outcome.acted === 0 ? "no agent has acted" : late}`;
  },
});

function describeCancellation({ operations }: Mesh, id: string): string {
  const found = operations.list().find((operation) => operation.id === id);
  if (found === undefined)
    throw new MeshError(
      "MESH_UNKNOWN_OPERATION",
      `id: no operation ${JSON.stringify(id)} waits or runs; operations lists the others`,
    );
  const agents = formatCount(found.selected, "agent");
  const { select, message } = found;
  const what = present([select && `; to: ${select}`, message && `; message: ${message}`]).join("");
  return `cancels ${id}, a ${found.kind} of ${agents}; T: ${describeT(found)}${escapeControls(what)}`;
}

function describeReset({ operations }: Mesh, name: string): string {
  const found = operations.schedules().find((schedule) => schedule.name === name);
  if (found === undefined)
    throw new InvalidOptionError("schedule", name, "a declared schedule (operations lists them)");
  // A schedule that is less than a day ahead can be reset too, but its status does not show that.
  if (found.silentUntilMs === undefined)
    return `${name} is not over a day ahead of the clock; the reset is refused unless it has run ahead by less`;
  return `continues ${name} from now; its occurrences until ${formatDay(found.silentUntilMs)} run, even those that have run before`;
}
