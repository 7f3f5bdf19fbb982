/** The option `tree`, and the types that it gives to a mesh. */

import type { ImpedanceClass } from "../../coordination/topology/impedance-class.ts";
import type { Behavior } from "../actor/behavior.ts";
import type { AskOptions, TellOptions } from "../actor/context.ts";
import type { Receipt } from "../actor/receipt.ts";
import type { ActorRef, RoleRef } from "../actor/ref.ts";
import type { Answer } from "../actor/result.ts";
import type { AgentSource } from "./agent-api.ts";
import type { AgentSelection, AskGroups, AskSelection } from "./operation-api.ts";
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
  /** Their impedance class, which predicts their delay until it is measured. Default `CLASS_A_EDGE`, except for people. */
  readonly class?: ImpedanceClass;
  /** An adapter, or another module. Default: the export of the mesh's `agent` module that has the role's name. */
  readonly agent?: AgentSource;
}

/** Those of the roles `Role` with which an agent's own name begins. */
type RolesBeginning<Agent, Role extends string> = Role extends unknown
  ? Agent extends Role | `${Role}-${string}`
    ? Role
    : never
  : never;

/** The role that no other one extends: `lamp-big`, of `lamp` and `lamp-big`. */
type Longest<Role extends string, All = Role> = Role extends unknown
  ? [Extract<All, `${Role}-${string}`>] extends [never]
    ? Role
    : never
  : never;

/** The role in an agent's name, among those of `Roles`; `never` if the name is not known to have one. */
type RoleIn<Roles, Name> = Name extends `${string}/${infer Agent}`
  ? Extract<Longest<RolesBeginning<Agent, keyof Roles & string>>, keyof Roles>
  : never;

/** Whether a text's type has no single value, as `string` and `pump-${string}` have none. */
type IsPattern<Text extends string> =
  Record<never, never> extends Record<Text, true> ? true : false;

/** Addresses that have no role: numeric ones, those of children, and the names of named agents. */
type OtherAddress =
  | `${"sector" | "spawned"}-${number}/${string}`
  | `${string}/${string}/${string}`
  | `${string}:${string}`;

/** `Target` itself, unless it is an agent's name without a role of `Roles`. Then the names that were expected. */
type Checked<Roles, Target> = Target extends OtherAddress
  ? Target
  : Target extends `${string}/${infer Agent}`
    ? [keyof Roles, IsPattern<Agent>] extends [never, boolean] | [unknown, true]
      ? Target
      : [RoleIn<Roles, Target>] extends [never]
        ? `${string}/${keyof Roles & string}${"" | `-${string}`}`
        : Target
    : Target;

/** The message and answer types of a behavior. */
type TypesOfBehavior<Role> = [Role] extends [Behavior<infer _State, infer Message, infer Answer>]
  ? [Message, Answer]
  : [unknown, unknown];

/** The message and answer types of a ref, of an agent's name or of a role's name; `unknown` for any other target. */
type TypesOf<Roles, Target> = [Target] extends [ActorRef<infer Message, infer Answer>]
  ? [Message, Answer]
  : [RoleIn<Roles, Target> | Extract<Target, keyof Roles>] extends [never]
    ? [unknown, unknown]
    : TypesOfBehavior<Roles[RoleIn<Roles, Target> | Extract<Target, keyof Roles>]>;

/** The methods of a mesh whose types follow from its tree. `Roles` is the type of the `agent` module. */
export interface TreeAccess<Roles> {
  /** As `Mesh.tell`. The message is checked against the role in the target's name. */
  tell<Target extends string | ActorRef>(
    target: Checked<Roles, Target>,
    message: TypesOf<Roles, Target>[0],
    options?: TellOptions,
  ): Receipt;
  /** Asks a sample of a selection, as `Mesh.ask` does. */
  ask<Value = unknown>(
    selection: AskSelection<AgentSelection>,
    message: unknown,
    options?: AskOptions,
  ): Promise<AskGroups<Value>>;
  /** As `Mesh.ask`. The message and the answer have the types of the role in the target's name. */
  ask<Target extends string | ActorRef>(
    target: Checked<Roles, Target>,
    message: TypesOf<Roles, Target>[0],
    options?: AskOptions,
  ): Promise<Answer<TypesOf<Roles, Target>[1]>>;
  /** The ref of an agent, with the types of its role. Throws UnknownActorError. */
  ref<Name extends string>(
    name: Checked<Roles, Name>,
  ): RoleRef<TypesOf<Roles, Name>[0], TypesOf<Roles, Name>[1]>;
  /** The refs of a role, with its types, or of any other selection. */
  select<Name extends string>(
    selection: Name,
  ): readonly RoleRef<TypesOf<Roles, Name>[0], TypesOf<Roles, Name>[1]>[];
}

/** A mesh of the type `Base`, whose messages are checked against the roles of its tree. */
export type WithTree<Base, Roles> = Omit<Base, keyof TreeAccess<Roles>> & TreeAccess<Roles>;
