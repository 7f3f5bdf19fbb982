/** `add` and `remove`: the members of a tree's groups and roles with `max`. */

import { MeshError, UnknownActorError } from "../../../base/api/actor/errors.ts";
import type { Mesh } from "../../../base/api/mesh/mesh-api.ts";
import type { Added } from "../../../base/api/mesh/tree.ts";
import { addressOf, indexOfAddress } from "../../../base/coordination/topology/address.ts";
import { hasAgentAt, type PlacedTree } from "../../../base/coordination/topology/tree.ts";
import {
  checkRemovable,
  livePartOf,
  ownNameOf,
} from "../../../supervisors/members/member-names.ts";
import { type OperationsMet, operationsMet } from "../../command/blast-radius.ts";
import { type MeshCommand, meshCommand } from "../../command/command.ts";
import { jsonArgument } from "../../command/json-argument.ts";
import { addressArgument, argument, flagOption } from "../../command/parameters.ts";
import { memberName, text, treeName } from "../../command/values.ts";
import {
  type MemberPlaces,
  placesInWords,
  placesOf,
  rowsOfCluster,
} from "../../reports/member-places.ts";
import { usageError } from "../../terminal/exit.ts";
import { formatCount } from "../../terminal/format.ts";

/** The result of `add`. In a dry run, `added` is what would happen, and `places` are as they are now. */
interface AddOutcome extends Added {
  readonly dryRun: boolean;
  /** Absent if the member's cluster has been removed meanwhile. */
  readonly places: MemberPlaces | undefined;
}

/** The result of `remove`. A dry run also has the operations that it would affect. */
interface RemoveOutcome extends Partial<OperationsMet> {
  readonly name: string;
  /** Only for a cluster: the number of its agents. */
  readonly agents?: number;
  readonly dryRun: boolean;
}

/** `add PART KEY [ARGS]`. */
export const addCommand: MeshCommand = meshCommand({
  name: "add",
  help: "Add a member to a group or role that has max in the tree.",
  details:
    "Returns when the member is stored and its init has ended. Adding an existing member changes nothing, not even " +
    "its arguments. A role's keys are unique in the mesh, so other commands take the short name, such as sensor-SN7.",
  parameters: {
    part: {
      ...argument(
        treeName("a group such as site, or a cluster's role such as site-oslo/sensor"),
        "a group, or a role in one cluster",
      ),
      complete: "part",
    },
    key: argument(
      text('a key as text, such as "SN7" or "17"'),
      "letters, digits and _, with single hyphens between them",
    ),
    args: jsonArgument("add", "args", "JSON, which becomes the member's ctx.args"),
    dryRun: flagOption("check the part, the key and the free places without changing anything"),
  },
  examples: ["add site oslo", `add site-oslo/sensor SN7 '{"limit": 8}'`],
  changes: true,
  run: async ({ mesh }, { part, key, args, dryRun = false }): Promise<AddOutcome> => {
    const tree = treeWithMembers(mesh, "add");
    const result = dryRun ? planAdd(mesh, tree, part, key) : await mesh.add(part, key, args);
    return { ...result, dryRun, places: placesOf(mesh.topology, part).at(0) };
  },
  render: ({ name, added, dryRun, places }, style) => {
    const fill = places === undefined ? "" : ` (${placesInWords(places)}${dryRun ? " now" : ""})`;
    return added
      ? `${style.green(dryRun ? "Would add" : "Added")} ${name}${fill}`
      : `${name} is a member already; its state and arguments stay as they are`;
  },
  changed: ({ added }) => added,
});

/** `remove NAME`. */
export const removeCommand: MeshCommand = meshCommand({
  name: "remove",
  help: "Remove a member, or a cluster with all its agents, and delete their states permanently.",
  details:
    "Asks first, unless --yes is given. There is no undo: a key that is added again starts empty. Messages that " +
    "were sent before get 5 s, and the rest become dead letters. Exit code 1 if there is no such member.",
  parameters: {
    name: addressArgument(memberName(), "a member, such as sensor-SN7 or site-oslo"),
    yes: flagOption("do not ask"),
    dryRun: flagOption("show what would be deleted, without changing anything"),
  },
  examples: ["remove sensor-SN7", "remove site-oslo --dry-run", "remove site-oslo --yes"],
  changes: true,
  destroys: true,
  needsYes: true,
  run: async ({ mesh }, { name, dryRun = false }): Promise<RemoveOutcome> => {
    const tree = treeWithMembers(mesh, "remove");
    const row = indexOfAddress(mesh.topology, name);
    checkRemovable(mesh.topology, name, row);
    const unknown = (): Error => new UnknownActorError(name, "a member that exists; see tree");
    if (row < 0) throw unknown();
    const rows = rowsOfCluster(tree, name);
    const agents = rows.filter((each) => hasAgentAt(tree, each)).length;
    const outcome = { name, ...(rows.length > 0 && { agents }), dryRun };
    if (dryRun) return { ...outcome, ...operationsMet(mesh, [name]) };
    if (!(await mesh.remove(name))) throw unknown();
    return outcome;
  },
  render: ({ name, agents, dryRun, notes = [] }) => {
    const [remove, erase] = dryRun ? ["Would remove", "delete"] : ["Removed", "deleted"];
    const what =
      agents === undefined
        ? `and ${erase} its state`
        : agents === 0
          ? "which has no agents"
          : `with its ${formatCount(agents, "agent")}, and ${erase} ${agents === 1 ? "its state" : "their states"}`;
    return [`${remove} ${name}${agents === 0 ? "," : ""} ${what}`, ...notes].join("\n");
  },
});

/** Without `max`, the line is wrong usage. At the prompt it may then be a sentence, such as "add more agents". */
function treeWithMembers({ topology: { tree } }: Mesh, command: string): PlacedTree {
  if (tree?.members !== undefined) return tree;
  throw usageError(
    command,
    "this mesh has no members; give a group or role of its tree a max, or use scale without a tree",
  );
}

/** What `mesh.add` would return now. Throws as it would for the part, the key and a lack of room. */
function planAdd({ topology }: Mesh, tree: PlacedTree, part: string, key: string): Added {
  const own = ownNameOf(tree, part, key);
  const { index, role } = livePartOf(tree, part);
  const name = role === undefined ? own : `${tree.clusterNames[index]}/${own}`;
  if (indexOfAddress(topology, name) >= 0) return { name, added: false };
  const other = tree.members?.rowsOfName(own)[0] ?? indexOfAddress(topology, own);
  if (other >= 0)
    throw new MeshError(
      "MESH_KEY_TAKEN",
      `add: key: ${addressOf(topology, other)} has the name ${own}; remove it first, or use another key`,
    );
  const [{ free, max }] = placesOf(topology, part);
  if (free > 0) return { name, added: true };
  throw new MeshError(
    "MESH_NO_ROOM",
    `add: ${part} has its max of ${max} members; remove one, or raise max in the tree`,
  );
}
