/** `operations`: lists and cancels the operations that wait for their T, or run. */
import { MeshError } from "../../api/actor/errors.ts";
import type { Mesh } from "../../api/mesh/mesh-api.ts";
import type { CancelResult, OpenOperation } from "../../api/mesh/operation-api.ts";
import { type MeshCommand, meshCommand } from "../command/command.ts";
import { choiceArgument, textArgument } from "../command/parameters.ts";
import { describeT, renderOpenOperations } from "../reports/open-operations.ts";
import { formatCount } from "../terminal/format.ts";

interface Listed {
  readonly operations: readonly OpenOperation[];
}

type Outcome = Listed | CancelResult;

/** `operations [list|cancel ID]`. */
export const operationsCommand: MeshCommand = meshCommand({
  name: "operations",
  help: "List the cascades and scatters that wait for their T or run, or cancel one.",
  details:
    "The list is in the order of T, and includes the operations of the app and those that a restart has resumed. " +
    "STORED says whether one survives a restart. A cancellation is final, and reports the agents for which it " +
    "came too late. `history` lists the operations that have ended.",
  parameters: {
    action: choiceArgument(["list", "cancel"], "list (default) or cancel"),
    id: textArgument("the id of an operation", "the operation to cancel"),
  },
  examples: ["operations", "operations cancel shed-0412"],
  changes: ({ action }) => action === "cancel",
  touches: () => null,
  warnings: ({ id = "" }, mesh) => {
    const found = openOperation(mesh, id);
    const agents = formatCount(found.selected, "agent");
    return [`cancels ${id}, a ${found.kind} of ${agents}; T: ${describeT(found)}`];
  },
  check: ({ action = "list", id }, refuse) => {
    if (action === "list" && id !== undefined) refuse("list takes no <id>", "id");
    if (action === "cancel" && id === undefined)
      refuse("cancel needs an <id>; operations lists them", "id");
  },
  run: ({ mesh }, { id }): Outcome | Promise<Outcome> =>
    id === undefined ? { operations: mesh.operations.list() } : mesh.operations.cancel(id),
  render: (outcome, style) => {
    if ("operations" in outcome) return renderOpenOperations(outcome.operations, style);
    const late = style.yellow(`it came too late for ${formatCount(outcome.acted, "agent")}`);
    return `cancelled ${outcome.id}; ${outcome.acted === 0 ? "no agent has acted" : late}`;
  },
});

function openOperation({ operations }: Mesh, id: string): OpenOperation {
  const found = operations.list().find((operation) => operation.id === id);
  if (found !== undefined) return found;
  throw new MeshError(
    "MESH_UNKNOWN_OPERATION",
    `id: no operation ${JSON.stringify(id)} waits or runs; operations lists the others`,
  );
}
