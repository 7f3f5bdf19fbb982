/** The option `tree`. */

import type { ImpedanceClass } from "../../coordination/topology/impedance-class.ts";
import type { AgentSource } from "./agent-api.ts";
import type { RegionSupervisionOptions } from "./supervision.ts";

/**
 * A supervision tree with names: its groups, by name. An agent is called `line-7/pump-2`, without a number where there is
 * only one: `office/reader`. With keys, it is `cab07/lamp-p17`. A name has letters, digits, `_` and `-`, and no part of it begins with a digit.
 *
 * Stored states, messages, dead letters and refs follow the names when a later start has another tree: see {@link TreeChanges}.
 *
 * With the type of the `agent` module as `Roles`, only its exports are roles. Add any role that has its own `agent`, as in
 * `typeof plant & { edge: unknown }`.
 */
export type Tree<Roles = object> = Readonly<Record<string, TreeGroup<Roles>>>;

/**
 * What has become of the names that a stored tree had. Adding and reordering need no entry. Data whose name is gone refuses
 * the start with MESH_JOURNAL_MISMATCH, unless it is covered here. An entry that no longer applies does nothing.
 */
export interface TreeChanges {
  /** New names of roles and groups, by their earlier names. An entry applies where the stored tree lacks the new name. */
  readonly renamed?: Readonly<Record<string, string>> | undefined;
  /** Roles, groups, clusters and agents of the stored tree. The data of their agents that are no longer in the tree is deleted. */
  readonly removed?: readonly string[] | undefined;
}

/** Clusters that have the same agents and the same supervision policy. Omitted fields of the policy are the mesh's. */
export interface TreeGroup<Roles = object> extends RegionSupervisionOptions {
  /** Its clusters are spread evenly over the workers, and each runs on one. Default 1. */
  readonly clusters?: number;
  /** Instead of `clusters`: the group starts empty, and `mesh.add("site", "oslo")` adds up to this many clusters, such as `site-oslo`. */
  readonly max?: number;
  /** The agents of each cluster, by role: at most 1,000 in all. `rest-for-one` follows their order. */
  readonly agents: [keyof Roles] extends [never]
    ? Readonly<Record<string, TreeAgents>>
    : { readonly [Role in keyof Roles]?: TreeAgents };
}

/** The agents of one role in a cluster. A number stands for `{ count }`, and a list for `{ keys }`. */
export type TreeAgents = number | readonly string[] | TreeRole;

/** The options of one role in a cluster. */
export interface TreeRole {
  /** Default 1. */
  readonly count?: number;
  /**
   * Instead of `count`: one agent for each key, such as `lamp-p17` for "p17". A key has up to 64 letters, digits, `_` and `-`.
   * Stored data follows the keys. A numbered agent has its number as its key, so `["1", "3"]` removes the second of three.
   */
  readonly keys?: readonly string[];
  /** Instead of `count`: the role starts empty, and `mesh.add("site-oslo/sensor", "SN7")` adds up to this many agents to a cluster. */
  readonly max?: number;
  /** Their impedance class, which predicts their delay until it is measured. Default `CLASS_A_EDGE`, except for people. */
  readonly class?: ImpedanceClass;
  /** An adapter, or another module. Default: the export of the mesh's `agent` module that has the role's name. */
  readonly agent?: AgentSource;
}

/** The result of `mesh.add`. */
export interface Added {
  /** The member's full name, such as `site-oslo/sensor-SN7`. */
  readonly name: string;
  /** False if it was a member already. Its state and its arguments are then unchanged. */
  readonly added: boolean;
}
