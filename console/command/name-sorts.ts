/** The sorts of agents that a name can stand for, and why a command does not apply to some of them. */
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import { kindOfName } from "../../base/api/named/name.ts";
import { indexOfAddress, isTreeSelection } from "../../base/coordination/topology/address.ts";
import { parseChildAddress } from "../../base/coordination/topology/child-address.ts";

/** A `role` may also be a group of several clusters. */
export type NameSort = "fixed" | "child" | "named" | "role";

/** For each sort that a parameter does not take: the reason, and what to do instead. */
export interface Refusals extends Readonly<Partial<Record<NameSort, string>>> {
  /** Whether to look for an export first, because the command would take it for a name that nothing matches. */
  readonly export?: true;
}

const SORTS: Readonly<Record<NameSort, string>> = {
  fixed: "a fixed agent",
  child: "a child",
  named: "a named agent",
  role: "a role or a group",
};

/** For a filter, which reports no error for a name that nothing matches. */
export const NO_EXPORT: Refusals = { export: true };

/** For a parameter that takes one agent at a time. */
export const NO_ROLE: Refusals = {
  role: "this takes single agents; `agents` with that name lists them",
};

/** For the selection of an operation. */
export const NO_CHILD: Refusals = {
  child:
    "operations select no children; select its fixed ancestor, or use tell or ask with its name",
};

/** For a command about signing identities, which stay with the rows of fixed agents. */
export const NO_IDENTITY: Refusals = {
  named:
    "a named agent has no signing identity; restrict its callers with the kind's allow, or shut a device out with devices revoke",
  child:
    "a child has no signing identity; name its fixed ancestor, which `agents --json` shows as childOf",
  ...NO_ROLE,
  export: true,
};

/** For a command that applies only to named agents, devices or services. */
export function onlyNamed(reason: string): Refusals {
  return { fixed: reason, child: reason, role: reason, export: true };
}

/** Why a parameter does not take a name that the mesh has resolved; undefined if it does. */
export function refusalOf(mesh: Mesh, refusals: Refusals, name: string): string | undefined {
  const sort = sortOf(mesh, name);
  if (sort === undefined) return undefined;
  const reason = refusals[sort];
  return reason && `${name} is ${SORTS[sort]}: ${reason}`;
}

/** Undefined for any other text, such as a cluster, a kind or a capability. */
function sortOf({ topology, named }: Mesh, name: string): NameSort | undefined {
  const isKind = (word: string): boolean =>
    named?.kinds.some((kind) => kind.name === word) === true;
  if (name.includes(":")) return isKind(kindOfName(name)) ? "named" : undefined;
  if (isKind(name)) return undefined;
  if (parseChildAddress(topology, name) !== undefined) return "child";
  if (isTreeSelection(topology, name)) return "role";
  const row = indexOfAddress(topology, name);
  return row >= 0 && row < topology.agents ? "fixed" : undefined;
}
