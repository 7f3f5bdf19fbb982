import type { Behavior } from "../../base/api/actor/behavior.ts";
import { InvalidOptionError, UnknownActorError } from "../../base/api/actor/errors.ts";
import { getOrCreate } from "../../base/coordination/primitives/bounded-map.ts";
import { listAgents } from "../../base/coordination/topology/address.ts";
import { clusterOf, type Topology } from "../../base/coordination/topology/topology.ts";
import {
  hasAgentAt,
  type PlacedTree,
  roleNamesOf,
  rowsOfPart,
  rowsOfRoleIn,
} from "../../base/coordination/topology/tree.ts";
import { RoleBehaviors } from "./role-behaviors.ts";

/** Finds the agents of a tree by their role, for `ctx.find`, `ctx.findAll` and `ctx.delegate`. */
export class RoleFinder {
  readonly #topology: Topology;
  /** The roles of each behavior. Those of a version before a reload stay, because its children may still run. */
  readonly #rolesOf = new WeakMap<Behavior, Set<string>>();
  /** By role: its rows in the whole mesh. Thousands of agents may look for the same one as they start. */
  readonly #rows = new Map<string, readonly number[] | undefined>();
  /** The exported behaviors that the tree leaves out, by name. Only for errors. */
  readonly #unused = new Map<string, Behavior>();

  constructor(topology: Topology) {
    this.#topology = topology;
  }

  /** Notes the behaviors that the roles have now. */
  learn(behaviorOf: (row: number) => Behavior): void {
    const { tree } = this.#topology;
    for (const [group, roles] of tree?.roles.entries() ?? []) {
      const first = (tree?.clustersOf[group][0] ?? 0) * this.#topology.agentsPerCluster;
      for (const [place, { name }] of roles.entries()) {
        const behavior = behaviorOf(first + place);
        this.#rolesOf.set(behavior, (this.#rolesOf.get(behavior) ?? new Set<string>()).add(name));
      }
    }
  }

  /** Notes the exports of a module's behavior that no agent runs. */
  learnUnused(ofModule: Behavior): void {
    if (!(ofModule instanceof RoleBehaviors)) return;
    for (const [name, behavior] of ofModule.unused) this.#unused.set(name, behavior);
  }

  /** The name of the role that runs a behavior. Throws InvalidOptionError unless there is exactly one. */
  nameOf(behavior: Behavior, field: string): string {
    const names = [...(this.#rolesOf.get(behavior) ?? [])];
    if (names.length === 1) return names[0];
    if (names.length > 1)
      throw new InvalidOptionError(
        field,
        "a behavior of several roles",
        `the name of one of ${names.join(", ")}`,
      );
    const [unused] = [...this.#unused].find(([, each]) => each === behavior) ?? [];
    throw new InvalidOptionError(
      field,
      unused ?? (typeof behavior === "object" ? "another behavior" : behavior),
      this.#expected(unused),
    );
  }

  /** The only agent of a role in the cluster of `from`, or else in the mesh. Throws with the candidates. */
  find(from: number, role: Behavior | string): number {
    const topology = this.#topology;
    const name = typeof role === "string" ? role : this.nameOf(role, "role");
    const near = this.findAll(from, name);
    const rows = near.length > 0 ? near : this.#occupied(this.#rowsOf(name) ?? []);
    if (rows.length === 1) return rows[0];
    if (rows.length === 0)
      throw new UnknownActorError(name, "a role with one agent, but it has no member");
    const candidates = listAgents(topology, rows);
    throw new UnknownActorError(
      name,
      `a role with one agent, but it has ${candidates}; name one with ctx.ref, or list those of this cluster with ctx.findAll`,
    );
  }

  /** The agents of a role in the cluster of `from`. Throws if the tree has no such role. */
  findAll(from: number, role: Behavior | string): number[] {
    const topology = this.#topology;
    const { tree } = topology;
    const name = typeof role === "string" ? role : this.nameOf(role, "role");
    const near = tree === undefined ? [] : rowsOfRoleIn(tree, clusterOf(topology, from), name);
    if (near.length === 0 && this.#rowsOf(name) === undefined)
      throw new UnknownActorError(name, this.#expected(name));
    return this.#occupied(near);
  }

  #occupied(rows: readonly number[]): number[] {
    return rows.filter((row) => hasAgentAt(this.#topology.tree as PlacedTree, row));
  }

  #rowsOf(role: string): readonly number[] | undefined {
    const { tree } = this.#topology;
    if (!this.#rows.has(role) && !roleNamesOf(tree?.layout ?? []).includes(role)) return undefined;
    return getOrCreate(this.#rows, role, () => rowsOfPart(tree, role));
  }

  #expected(given: string = ""): string {
    const { tree } = this.#topology;
    if (tree === undefined) return "a role, but this mesh has no tree";
    const roles = `a role of the tree: ${roleNamesOf(tree.layout).join(", ")}`;
    if (!this.#unused.has(given))
      return `${roles} (to add one, export its behavior from the agent module, and list it in the agents of a group)`;
    return `${roles} (the module exports ${given}, but no group has it: add ${given}: 1 to the agents of a group)`;
  }
}
