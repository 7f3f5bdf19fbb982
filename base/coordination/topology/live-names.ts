/** What the text of a name says about members, also about those that were removed or have yet to be added. */
import type { PlacedTree } from "./tree.ts";

function isKeyed(name: string, part: { readonly name: string; readonly isLive?: true }): boolean {
  return part.isLive === true && name.startsWith(`${part.name}-`);
}

/** Whether `mesh.add` could give this name to an agent or a cluster. An agent's may be its short one. */
export function couldBeMember({ layout, clusterNamed }: PlacedTree, name: string): boolean {
  const [head, own, ...more] = name.split("/") as [string, string | undefined];
  const hasRole = layout.some(({ roles }) => roles.some((role) => isKeyed(own ?? head, role)));
  const hasGroup = layout.some((group) => isKeyed(head, group));
  if (own === undefined) return hasRole || hasGroup;
  return hasRole && more.length === 0 && (hasGroup || clusterNamed.has(head));
}

/** Whether a selection is valid, or would be if a member were added. */
export function couldSelectMembers(tree: PlacedTree | undefined, selection: string): boolean {
  if (tree?.members === undefined) return false;
  const [head, own, ...more] = selection.split("/");
  const group = more.length > 0 ? -1 : tree.layout.findIndex((each) => isKeyed(head, each));
  const isOfGroup = tree.roles[group]?.some(
    ({ name }, place) => own === name || (own !== "" && own === tree.agentNames[group][place]),
  );
  return isOfGroup === true || couldBeMember(tree, selection);
}

/** The names that select a member or an agent of one: its own, and its cluster's, role's and group's. None for any other name. */
export function namesOfMember(tree: PlacedTree | undefined, name: string): string[] {
  if (tree?.members === undefined) return [];
  const [head, own = head] = name.split("/");
  const groups = tree.layout.filter((group) => isKeyed(head, group));
  const roles = (groups.length > 0 ? groups : tree.layout)
    .flatMap((group) => group.roles)
    .filter((role) => (role.isLive || groups.length > 0) && `${own}-`.startsWith(`${role.name}-`));
  const parts = [...groups, ...roles].map((part) => part.name);
  const within = roles.map((role) => `${head}/${role.name}`);
  return parts.length === 0 ? [] : [head, own, ...parts, ...within];
}
