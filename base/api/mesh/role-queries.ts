/** `mesh.find` for the agents of a role. */

import type { Behavior } from "../actor/behavior.ts";
import type { IndexFields, IndexValue, Match, Where } from "../named/queries.ts";

/** An agent of a role that `find` has matched. `key` is that of a member, an agent's number, or a child's name. */
export interface RoleMatch<Fields = IndexFields> extends Match<Fields> {
  /** Its full name, such as `site-oslo/sensor-SN7`, which `tell`, `ask` and `inspect` take. */
  readonly address: string;
  /** For a child: the fixed agent or member that it descends from. */
  readonly childOf?: string;
  /** It is not running, so its fields are those of its last snapshot, if it has one. */
  readonly isDown?: true;
}

/** Options of `find` for a role. */
export interface RoleFindOptions<Fields = IndexFields> {
  /** Sorts by this field, and then by address. Without it the order is unspecified. */
  readonly orderBy?: (keyof Fields & string) | FieldPath;
  /** Sorts in descending order. */
  readonly reverse?: boolean;
  /** The cursor for paging, with `orderBy`: continues after this match, the last one of the previous page. */
  readonly after?: RoleMatch<Fields> | undefined;
  /** Maximum number of matches. Default: all. */
  readonly limit?: number;
  /** The longest wait for each answer of a worker, ms. Default 10,000. */
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal;
}

/** A nested field, such as `limits.high`. */
type FieldPath = `${string}.${string}`;

/** The members of a role's state that `find` can compare. */
type StateFields<Roles, Role> = Role extends keyof Roles
  ? Roles[Role] extends Behavior<infer State, infer _Message, infer _Answer>
    ? unknown extends State
      ? IndexFields
      : {
          [Name in keyof State as State[Name] extends IndexValue | undefined
            ? Name
            : never]: State[Name];
        }
    : IndexFields
  : IndexFields;

/** The queries of a mesh with a tree. `Roles` is the type of the `agent` module. */
export interface RoleQueries<Roles> {
  /**
   * Finds the agents of a role by their live states: fixed agents, members, and the children that run the export of that
   * name. It uses no index, and reads the states between turns. Each match has the fields of the query, and up to 16 others.
   *
   * Iterating over it rejects with MESH_NO_ANSWER if a worker is blocked or a sector is between nodes for `timeoutMs`, with
   * MESH_STOPPED once the agents stop, with MESH_UNKNOWN_KIND for an unknown role, and with InvalidOptionError for a field
   * that no agent has.
   *
   * @example
   * const mesh = await createMesh({ agent: "./agents.js", tree: { site: { agents: { sensor: 100 } } } });
   * for await (const { address } of mesh.find("sensor", { status: "silent" })) console.log(address);
   */
  find<Role extends [keyof Roles] extends [never] ? string : keyof Roles & string>(
    role: Role,
    where?: Where<StateFields<Roles, Role>> & Where<Record<FieldPath, IndexValue>>,
    options?: RoleFindOptions<StateFields<Roles, Role>>,
  ): AsyncGenerator<RoleMatch<StateFields<Roles, Role>>, void, void>;
}
