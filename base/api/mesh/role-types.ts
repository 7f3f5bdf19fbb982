/** What the compiler can tell from a name or a selection. `Roles` is the type of a tree's `agent` module, and `object` if that is not given. */

import type { Behavior } from "../actor/behavior.ts";
import type { DeclaredEvents } from "../actor/declared-events.ts";
import type { EventValue } from "../actor/event-type.ts";
import type { ActorRef } from "../actor/ref.ts";
import type { EmittedEvent } from "./mesh-events.ts";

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

/** Whether an agent's own name is a pattern that may have a role. `pmup-${string}` is none, because its first word begins no role. */
type IsUndecided<Roles, Agent extends string> = Agent extends `${infer Word}-${string}`
  ? [IsPattern<Word>, Extract<keyof Roles, Word | `${Word}-${string}`>] extends [false, never]
    ? false
    : IsPattern<Agent>
  : IsPattern<Agent>;

/** Addresses that have no role: numeric ones, those of children, and the names of named agents. */
type OtherAddress =
  | `${"sector" | "spawned"}-${number}/${string}`
  | `${string}/${string}/${string}`
  | `${string}:${string}`;

/** `Target` itself, unless it is an agent's name without a role of `Roles`. Then the names that were expected. */
export type Checked<Roles, Target> = Target extends OtherAddress
  ? Target
  : Target extends `${string}/${infer Agent}`
    ? [keyof Roles, IsUndecided<Roles, Agent>] extends [never, boolean] | [unknown, true]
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
export type TypesOf<Roles, Target> = [Target] extends [ActorRef<infer Message, infer Answer>]
  ? [Message, Answer]
  : [RoleIn<Roles, Target> | Extract<Target, keyof Roles>] extends [never]
    ? [unknown, unknown]
    : TypesOfBehavior<Roles[RoleIn<Roles, Target> | Extract<Target, keyof Roles>]>;

/** As {@link TypesOf}, and also for the short name of a member: `sensor-SN7`. In a selection, such a name may be a cluster's. */
export type TargetTypes<Roles, Target> = TypesOf<Roles, FullName<Roles, Target>>;

/** Puts a cluster before a name that may be a member's short one. */
type FullName<Roles, Target> = Target extends
  | keyof Roles
  | `${string}${"/" | ":"}${string}`
  | `${"sector" | "spawned"}-${number}`
  ? Target
  : Target extends `${string}-${string}`
    ? `cluster/${Target}`
    : Target;

/** `Part` itself, unless it names a cluster's role that `Roles` lacks. Then the names that were expected. */
export type CheckedPart<Roles, Part> = Part extends `${string}/${infer Role}`
  ? [keyof Roles, IsPattern<Role>] extends [never, boolean] | [unknown, true]
    ? Part
    : Role extends RoleName<Roles>
      ? Part
      : `${string}/${RoleName<Roles>}`
  : Part;

/** The last parameter of `add`: required if the role in `Part` declares `ctx.args` that cannot be undefined. */
export type AddArguments<Roles, Part> =
  Part extends `${string}/${infer Role extends keyof Roles & string}`
    ? ArgumentsOf<Roles[Role]>
    : [args?: unknown];

type ArgumentsOf<Role> =
  Required<Role> extends { readonly argsType: [infer Args] }
    ? undefined extends Args
      ? [args?: Args]
      : [args: Args]
    : [args?: unknown];

/** The roles of a module: its behaviors, and the names that were added as `unknown`. */
export type RoleName<Roles> = {
  [Name in keyof Roles & string]: unknown extends Roles[Name]
    ? Name
    : Roles[Name] extends Behavior<infer _State, infer _Message, infer _Answer>
      ? Name
      : never;
}[keyof Roles & string];

/** The messages that at least one role takes. */
export type AnyMessage<Roles> = {
  [Role in RoleName<Roles>]: TypesOfBehavior<Roles[Role]>[0];
}[RoleName<Roles>];

/** The selections of one role: in the whole tree, within a group or cluster, or one of its agents. */
export type RoleSelection<Role extends string> =
  Role | `${string}/${Role}` | `${string}/${Role}-${string}`;

/** The selections whose roles are not known. A name that ends in a digit is taken for a group, a cluster or an address. */
export type PlaceSelection =
  "all" | `CLASS_${string}` | `${string}${0 | 1 | 2 | 3 | 4 | 5 | 6 | 7 | 8 | 9}`;

/** The selections of named agents. */
export type KindSelection = `${string}:${string}`;

/** Each entry that a selection may have. */
export type SelectionEntry<Roles> = RoleSelection<RoleName<Roles>> | PlaceSelection | KindSelection;

type EntriesOf<Select> = Select extends readonly (infer Entry)[] ? Entry : Select;

/** The entries of a selection that are known to name nothing. */
type WrongEntries<Roles, Entry> =
  Entry extends SelectionEntry<Roles>
    ? Checked<Roles, Entry> extends Entry
      ? never
      : Entry
    : IsPattern<Entry & string> extends true
      ? never
      : Entry;

/** `Select` itself, unless it has a wrong entry. Then the roles that were expected. */
export type CheckedSelection<Roles, Select> = [keyof Roles] extends [never]
  ? Select
  : [WrongEntries<Roles, EntriesOf<Select>>] extends [never]
    ? Select
    : RoleName<Roles> | readonly RoleName<Roles>[];

/** The message for one entry of a selection. */
type MessageOfEntry<Roles, Entry> = [RoleIn<Roles, Entry> | Extract<Entry, keyof Roles>] extends [
  never,
]
  ? Entry extends KindSelection
    ? unknown
    : Entry extends PlaceSelection
      ? AnyMessage<Roles>
      : unknown
  : TypesOf<Roles, Entry>[0];

/** Has one member for each entry, so that inferring its parameter gives the message that all entries take. */
type Receivers<Roles, Entry> = Entry extends unknown
  ? (message: MessageOfEntry<Roles, Entry>) => void
  : never;

/** The messages that each role of a selection takes. Where its roles are not known, those that any role takes. */
export type MessageFor<Roles, Select> = [keyof Roles] extends [never]
  ? unknown
  : Receivers<Roles, EntriesOf<Select>> extends (message: infer Message) => void
    ? Message
    : unknown;

type EventsOf<Role> = Role extends { readonly events: infer Events extends DeclaredEvents }
  ? {
      [Name in keyof Events & string]: Omit<EmittedEvent, "name" | "value"> & {
        readonly name: Name;
        readonly value: EventValue<Events[Name]>;
      };
    }[keyof Events & string]
  : never;

type EventsOfRoles<Roles> = { [Role in keyof Roles]: EventsOf<Roles[Role]> }[keyof Roles];

/** The events that the roles declare; any event if none declares one. */
export type RoleEvent<Roles> = [EventsOfRoles<Roles>] extends [never]
  ? EmittedEvent
  : EventsOfRoles<Roles>;
