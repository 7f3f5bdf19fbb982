/** Checks the option `tree`, and resolves it into a topology. */
import { checkWholeNumber, InvalidOptionError } from "../../base/api/actor/errors.ts";
import { knownOptions } from "../../base/api/actor/known-options.ts";
import type { MeshOptions } from "../../base/api/mesh/mesh-options.ts";
import type {
  Tree,
  TreeAgents,
  TreeChanges,
  TreeGroup,
  TreeRole,
} from "../../base/api/mesh/tree.ts";
import { defined, isRecord } from "../../base/coordination/primitives/values.ts";
import { IMPEDANCE_CLASSES } from "../../base/coordination/topology/impedance-class.ts";
import { MAX_AGENTS, MAX_SHAPE } from "../../base/coordination/topology/shape.ts";
import {
  clusterSizeOf,
  type GroupLayout,
  hasLivePlaces,
  type RoleLayout,
  shapeOfTree,
  type TreeLayout,
} from "../../base/coordination/topology/tree.ts";
import { checkKeysUnambiguous, readKeys } from "./role-keys.ts";

/** No part begins with a digit, so that the number in `pump-2` cannot belong to the name. */
const NAME = /^[A-Za-z_]\w*(?:-[A-Za-z_]\w*)*$/;
/** Words that already select something. */
const RESERVED = /^(?:all|auto|best_available|orchestrator|outside|CLASS_.*)$/;
/** With a number, these are addresses already. */
const RESERVED_FOR_GROUPS: readonly string[] = ["sector", "spawned", "worker"];

const MAX_GROUPS = 10_000;
const MAX_CLUSTERS = 1_000_000;
const GROUP_FIELDS = [
  "agents",
  "clusters",
  "max",
  "strategy",
  "restart",
  "intensity",
  "backoff",
  "whenExceeded",
];
const ROLE_FIELDS = ["count", "keys", "max", "class", "agent"];

/**
 * The options with the topology of their `tree`; unchanged without one, or if they have it already. Throws
 * InvalidOptionError with the path of a mistake.
 */
export function withTree(options: MeshOptions): MeshOptions {
  if (options?.treeChanges !== undefined) checkTreeChanges(options.treeChanges);
  if (options?.tree === undefined || options.topology?.tree !== undefined) return options;
  const { spawnCapacity, ...others } = options.topology ?? {};
  const [other] = Object.keys(defined(others));
  if (other !== undefined) {
    const expected = "only spawnCapacity, because the tree decides the size and the classes";
    throw new InvalidOptionError("topology", other, expected);
  }
  const layout = readTree(options.tree);
  if (options.nodes !== undefined && hasLivePlaces(layout))
    throw new InvalidOptionError("nodes", undefined, {
      problem:
        "a tree with max runs on a single node. Leave nodes out, declare the agents with keys, or use named agents",
    });
  const roles = layout.flatMap((group) =>
    group.roles.map(({ name }) => ({
      group,
      name,
      ...roleOptions(options.tree as Tree, group.name, name),
    })),
  );
  const exported = roles.find(({ agent }) => agent === undefined);
  if (exported !== undefined && options.agent === undefined) {
    const expected = `a module that exports ${exported.name}, for tree.${exported.group.name}.agents.${exported.name}`;
    throw new InvalidOptionError("agent", undefined, expected);
  }
  return {
    ...options,
    // Without it the mesh would count as one of named agents alone.
    agent: options.agent ?? roles[0].agent,
    topology: { ...shapeOfTree(layout), ...defined({ spawnCapacity }), tree: layout },
  };
}

/** Throws InvalidOptionError. The names are not compared with a tree, because entries may outlast their change. */
export function checkTreeChanges(changes: TreeChanges): void {
  const example = '{ renamed: { meter: "gauge" }, removed: ["line-5"] }';
  checkFields("treeChanges", changes, ["renamed", "removed"], `an object such as ${example}`);
  const { renamed = {}, removed = [] } = changes;
  if (!Array.isArray(removed) || removed.some((name) => typeof name !== "string"))
    throw new InvalidOptionError(
      "treeChanges.removed",
      removed,
      'a list of names, such as ["line-5"]',
    );
  if (!isRecord(renamed))
    throw new InvalidOptionError(
      "treeChanges.renamed",
      renamed,
      'new names by old, such as { meter: "gauge" }',
    );
  for (const [old, name] of Object.entries(renamed)) {
    const wrong = [old, name].filter((each) => typeof each !== "string" || !NAME.test(each));
    if (wrong.length > 0)
      throw new InvalidOptionError(
        "treeChanges.renamed",
        wrong[0],
        "the name of a role or a group, without a number",
      );
    const seen = new Set<string>();
    for (let next = old; Object.hasOwn(renamed, next); next = renamed[next]) {
      // A stored tree does not show whether two names have been swapped already.
      if (seen.has(next))
        throw new InvalidOptionError(
          `treeChanges.renamed.${next}`,
          renamed[next],
          `no rename that leads back to ${next}; delete the earlier entry, or swap names through a third one in two starts`,
        );
      seen.add(next);
    }
  }
}

/** The options of a role, also if it was given as a count or as keys. */
export function roleOptions(tree: Tree, group: string, role: string): TreeRole {
  return inFullForm(tree[group].agents[role]);
}

function inFullForm(given: TreeAgents): TreeRole {
  if (typeof given === "number") return { count: given };
  return Array.isArray(given) ? { keys: given } : (given as TreeRole);
}

/** The layout of a tree. Throws InvalidOptionError. Policies and modules are checked with the mesh's own. */
export function readTree(tree: Tree): TreeLayout {
  checkEntries("tree", tree, "groups by name, such as { office: { agents: { reader: 1 } } }");
  checkWholeNumber("tree: the number of groups", Object.keys(tree).length, 1, MAX_GROUPS);
  const layout = Object.entries(tree).map(([name, group]) => readGroup(name, group));
  for (const group of layout) checkUnambiguous(group, layout);
  checkKeysUnambiguous(layout);
  const { sectors, clustersPerSector, agentsPerCluster } = shapeOfTree(layout);
  const places = sectors * clustersPerSector * agentsPerCluster;
  if (places > MAX_AGENTS) {
    const expected = `at most ${MAX_AGENTS} places; every cluster takes as many as the largest, which has ${agentsPerCluster}`;
    throw new InvalidOptionError("tree", places, expected);
  }
  return layout;
}

function readGroup(name: string, group: TreeGroup): GroupLayout {
  const path = `tree.${name}`;
  checkName("tree", name, RESERVED_FOR_GROUPS);
  checkNotNested(name, group);
  checkFields(path, group, GROUP_FIELDS, "a group, such as { agents: { reader: 1 } }");
  checkEntries(`${path}.agents`, group.agents, "counts by role, such as { gateway: 1, pump: 9 }");
  if (group.max !== undefined && group.clusters !== undefined)
    throw new InvalidOptionError(
      `${path}.clusters`,
      group.clusters,
      "no clusters, because mesh.add adds those of a group with max",
    );
  const size = group.max === undefined ? "clusters" : "max";
  const layout = {
    name,
    clusters: checkWholeNumber(
      `${path}.${size}`,
      group.max === undefined ? (group.clusters ?? 1) : group.max,
      1,
      MAX_CLUSTERS,
    ),
    ...(size === "max" && { isLive: true as const }),
    roles: Object.entries(group.agents).map(([role, given]) =>
      readRole(`${path}.agents`, role, given),
    ),
  };
  if (clusterSizeOf(layout) > MAX_SHAPE.agentsPerCluster)
    throw tooLarge(`${path}.agents`, clusterSizeOf(layout));
  return layout;
}

/** Finds a group inside a group: directly, among its roles, or under a field such as `groups`. */
function checkNotNested(name: string, group: unknown): void {
  const entriesOf = (value: unknown): [string, unknown][] =>
    isRecord(value) ? Object.entries(value) : [];
  const check = (path: string, inner: string, value: unknown): void => {
    if (!isRecord(value) || !isRecord(value.agents)) return;
    const expected = `no group, because groups do not nest; declare ${path} as the group "${name}-${inner}" of the tree`;
    throw new InvalidOptionError(path, "a group", expected);
  };
  for (const [field, value] of entriesOf(group)) {
    if (field !== "agents") check(`tree.${name}.${field}`, field, value);
    for (const [inner, below] of entriesOf(value))
      check(`tree.${name}.${field}.${inner}`, inner, below);
  }
}

function readRole(parent: string, name: string, given: TreeAgents): RoleLayout {
  const path = `${parent}.${name}`;
  checkName(parent, name, []);
  const role = inFullForm(given);
  checkFields(
    path,
    role,
    ROLE_FIELDS,
    `a count, a list of keys, or an object with any of ${ROLE_FIELDS.join(", ")}`,
  );
  const pathOf = (field: string): string => (role === given ? `${path}.${field}` : path);
  if (role.keys !== undefined && role.count !== undefined)
    throw new InvalidOptionError(
      `${path}.count`,
      role.count,
      "no count, because there is one agent for each key",
    );
  const isLive = role.max === undefined ? undefined : (true as const);
  const declared = (["count", "keys"] as const).find((field) => role[field] !== undefined);
  if (isLive && declared !== undefined)
    throw new InvalidOptionError(
      `${path}.${declared}`,
      role[declared],
      `no ${declared}, because mesh.add adds the agents of a role with max`,
    );
  const keys = role.keys === undefined ? undefined : readKeys(pathOf("keys"), role.keys);
  const {
    count = isLive ? (role.max as number) : (keys?.length ?? 1),
    class: chosen,
    agent,
  } = role;
  if (count > MAX_SHAPE.agentsPerCluster) throw tooLarge(path, count);
  checkWholeNumber(pathOf(isLive ? "max" : "count"), count, 1, MAX_SHAPE.agentsPerCluster);
  const classes = IMPEDANCE_CLASSES.map((each) => each.name);
  if (chosen !== undefined && !classes.includes(chosen))
    throw new InvalidOptionError(`${path}.class`, chosen, `one of ${classes.join(", ")}`);
  const usual = isRecord(agent) && "human" in agent ? "CLASS_F_HUMAN" : undefined;
  return { name, count, ...defined({ keys, isLive, class: chosen ?? usual }) };
}

function tooLarge(path: string, count: number): InvalidOptionError {
  const expected = `at most ${MAX_SHAPE.agentsPerCluster} agents in a cluster; for more, raise the group's clusters or max, or add groups`;
  return new InvalidOptionError(path, count, expected);
}

function checkName(path: string, name: string, reserved: readonly string[]): void {
  if (!NAME.test(name)) {
    const expected = "names of letters, digits, _ and -, in which no part begins with a digit";
    throw new InvalidOptionError(path, name, expected);
  }
  if (RESERVED.test(name) || reserved.includes(name))
    throw new InvalidOptionError(path, name, "another name, because the mesh uses this one itself");
}

/** A selection names a group or a role, so the two may share a name only if they are the same agents. */
function checkUnambiguous(group: GroupLayout, layout: TreeLayout): void {
  const other = layout.find(
    (each) =>
      each.roles.some(({ name }) => name === group.name) &&
      (each !== group || each.roles.length > 1),
  );
  if (other === undefined) return;
  const expected = `a name that differs from the role tree.${other.name}.agents.${group.name}`;
  throw new InvalidOptionError("tree", group.name, expected);
}

function checkEntries(path: string, value: unknown, expected: string): void {
  if (!isRecord(value)) throw new InvalidOptionError(path, value, expected);
  if (Object.keys(value).length === 0) throw new InvalidOptionError(path, "{}", expected);
}

function checkFields(
  path: string,
  value: unknown,
  known: readonly string[],
  expected: string,
): void {
  if (!isRecord(value)) throw new InvalidOptionError(path, value, expected);
  // A behavior would otherwise be reported by its first hook.
  if (typeof value.receive === "function")
    throw new InvalidOptionError(
      path,
      "a behavior",
      `${expected}; export the behavior from the agent module`,
    );
  knownOptions(path, value, known);
}
