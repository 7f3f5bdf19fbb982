import type { Behavior } from "../../base/api/actor/behavior.ts";
import type { Topology } from "../../base/coordination/topology/topology.ts";
import { roleAt } from "../../base/coordination/topology/tree.ts";

/**
 * Stands for the behavior of a tree's module, whose exports are its roles. It is one module, so that it is configured once
 * and all roles are reloaded together. An agent runs what {@link behaviorAt} gives.
 */
export class RoleBehaviors implements Behavior {
  readonly byRole: ReadonlyMap<string, Behavior>;
  /** The exported behaviors that the tree leaves out, by name. */
  readonly unused: ReadonlyMap<string, Behavior>;
  /** Those of all roles. */
  readonly capabilities: readonly string[];
  /** Whether any role is durable. */
  readonly durable: boolean;

  constructor(
    byRole: ReadonlyMap<string, Behavior>,
    exported: ReadonlyMap<string, Behavior> = byRole,
  ) {
    const behaviors = [...byRole.values()];
    this.byRole = byRole;
    this.unused = new Map([...exported].filter(([name]) => !byRole.has(name)));
    this.capabilities = [...new Set(behaviors.flatMap(({ capabilities = [] }) => capabilities))];
    this.durable = behaviors.some(({ durable }) => durable === true);
  }

  init(): never {
    throw new Error("this place in the tree has no role");
  }

  receive(): never {
    return this.init();
  }
}

/** The behavior of the agent in a row, given that of its module. */
export function behaviorAt<Of>(ofModule: Of, { tree }: Topology, row: number): Of | Behavior {
  if (!(ofModule instanceof RoleBehaviors)) return ofModule;
  return ofModule.byRole.get(roleAt(tree, row)?.name ?? "") ?? ofModule;
}
