/** The types that a tree gives to a mesh and to its options. */

import type { AskOptions, TellOptions } from "../actor/context.ts";
import type { Receipt } from "../actor/receipt.ts";
import type { ActorRef, RoleRef } from "../actor/ref.ts";
import type { Answer } from "../actor/result.ts";
import type { BroadcastOptions, BroadcastResult } from "./broadcast-api.ts";
import type { MeshEvents } from "./mesh-events.ts";
import type {
  AgentSelection,
  AskGroups,
  AskSelection,
  CascadeOptions,
  CascadeResult,
  GatherOptions,
  GatherResult,
  Operation,
} from "./operation-api.ts";
import type { RoleQueries } from "./role-queries.ts";
import type {
  AddArguments,
  AnyMessage,
  Checked,
  CheckedPart,
  CheckedSelection,
  KindSelection,
  MessageFor,
  PlaceSelection,
  RoleEvent,
  RoleName,
  RoleSelection,
  SelectionEntry,
  TargetTypes,
  TypesOf,
} from "./role-types.ts";
import type { CascadeSchedule } from "./schedule-api.ts";
import type { Added, Tree } from "./tree.ts";

/** The methods of a mesh whose types follow from its tree. `Roles` is the type of the `agent` module. */
export interface TreeAccess<Roles> {
  /** As `Mesh.tell`. The message is checked against the role in the target's name, also in a member's short one. */
  tell<Target extends string | ActorRef>(
    target: Checked<Roles, Target>,
    message: TargetTypes<Roles, Target>[0],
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
    message: TargetTypes<Roles, Target>[0],
    options?: AskOptions,
  ): Promise<Answer<TargetTypes<Roles, Target>[1]>>;
  /** The ref of an agent, with the types of its role. Throws UnknownActorError. */
  ref<Name extends string>(
    name: Checked<Roles, Name>,
  ): RoleRef<TargetTypes<Roles, Name>[0], TargetTypes<Roles, Name>[1]>;
  /** The refs of a role, with its types, or of any other selection. */
  select<Name extends string>(
    selection: Name,
  ): readonly RoleRef<TypesOf<Roles, Name>[0], TypesOf<Roles, Name>[1]>[];
  /** As `Mesh.add`. The role in `site-oslo/sensor` is checked against the roles, and `args` against that role's `ctx.args`. */
  add<Part extends string>(
    part: CheckedPart<Roles, Part>,
    key: string,
    ...args: AddArguments<Roles, Part>
  ): Promise<Added>;
  /** As `Mesh.remove`. The role in `site-oslo/sensor-SN7` is checked against the roles. */
  remove<Name extends string>(name: Checked<Roles, Name>): Promise<boolean>;
  /** As `Mesh.cascade`. The selection is checked against the roles, and the payload against the selected roles. */
  cascade<const Select extends AgentSelection = "all">(
    operation: Operation<MessageFor<Roles, Select>>,
    options?: Selecting<CascadeOptions, Roles, Select>,
  ): Promise<CascadeResult>;
  /** As `Mesh.scatterGather`, checked as a cascade is. */
  scatterGather<const Select extends AgentSelection = "all">(
    operation: Operation<MessageFor<Roles, Select>>,
    options?: Selecting<GatherOptions, Roles, Select>,
  ): Promise<GatherResult>;
  /** As `Mesh.broadcast`, checked as a cascade is. */
  broadcast<const Select extends AgentSelection = "all">(
    message: MessageFor<Roles, Select>,
    options?: Selecting<BroadcastOptions, Roles, Select>,
  ): Promise<BroadcastResult>;
  /** As `Mesh.on`. Once a role declares `events`, only the declared names and values are expected. */
  on(event: "emit", listener: (detail: RoleEvent<Roles>) => void): () => void;
  /** As `Mesh.on`. */
  on<E extends keyof MeshEvents>(event: E, listener: (detail: MeshEvents[E]) => void): () => void;
}

type Selecting<Options, Roles, Select> = Omit<Options, "select"> & {
  readonly select?: CheckedSelection<Roles, Select>;
};

/** A mesh of the type `Base`, whose messages are checked against the roles of its tree. */
export type WithTree<Base, Roles> = Omit<Base, keyof TreeAccess<Roles>> &
  TreeAccess<Roles> &
  RoleQueries<Roles>;

/** A schedule whose selection and payload are checked against the roles. For a list, some role must take the payload. */
export type TreeSchedule<Roles = object> = [keyof Roles] extends [never]
  ? CascadeSchedule
  : Omit<CascadeSchedule, "select" | "payload"> &
      (
        | {
            [Role in RoleName<Roles>]: { readonly select: RoleSelection<Role> } & Sending<
              MessageFor<Roles, Role>
            >;
          }[RoleName<Roles>]
        | ({ readonly select?: PlaceSelection | readonly SelectionEntry<Roles>[] } & Sending<
            AnyMessage<Roles>
          >)
        | ({ readonly select: KindSelection | readonly KindSelection[] } & Sending<
            readonly unknown[]
          >)
      );

interface Sending<Message> {
  readonly payload: unknown extends Message
    ? CascadeSchedule["payload"]
    : Message | ((at: Date) => Message);
}

/** The options `Base` of a mesh, with a `tree` and `schedules` that are checked against the roles. */
export type WithTreeOptions<Base, Roles> = Omit<Base, "tree" | "schedules"> & {
  readonly tree: Tree<Roles>;
  readonly schedules?: Readonly<Record<string, TreeSchedule<Roles>>>;
};
