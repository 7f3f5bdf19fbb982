import type { AskOptions } from "../actor/context.ts";
import type { Target } from "../actor/ref.ts";
import type { Answer } from "../actor/result.ts";
import type { Mesh } from "./mesh-api.ts";
import type { AgentSelection, AskGroups, AskSelection } from "./operation-api.ts";
import type { MeshStatus } from "./status-api.ts";

/** Freezes, thaws and snapshots a mesh. */
export interface MeshFreezer extends Pick<Mesh, "freeze" | "thaw" | "cut" | "liveCut"> {
  /** Whether the whole mesh is frozen. A pause for a live mesh snapshot does not count. */
  readonly isFrozen: boolean;
}

/** Messages to actors from outside the mesh, and administrative actions on actors and workers. */
export interface ActorAccess extends Pick<Mesh, "tell" | "why" | "restart" | "kill"> {
  inspect(address: string): ReturnType<Mesh["inspect"]>;
  ask(
    target: Target | AskSelection<AgentSelection>,
    message: unknown,
    options?: AskOptions,
  ): Promise<Answer | AskGroups>;
}

/** A child as its own node knows it. */
export interface FoundChild {
  /** This and `row` are valid only on that node. */
  readonly ref: number;
  readonly row: number;
  /** The row of its fixed ancestor, which runs on the same thread. */
  readonly home: number;
}

/** The names of fixed agents and children, and the states behind them. */
export interface AgentNames extends Pick<Mesh, "resolveName" | "browse"> {
  /** What this node calls the child of the fixed agent `ancestor` that the child's own node reports as `address`. */
  addressOfChild(address: string, ancestor: string): string;
  /** Finds a child by its address or path; undefined if it has ended. Rejects like `resolveName`. */
  findChild(name: string): Promise<FoundChild | undefined>;
}

/** Figures and incidents. */
export interface MeshReports extends Pick<Mesh, "kpis" | "incidents" | "listAgents"> {
  /** The status of the whole mesh, given the status of this node. */
  meshStatus(local: MeshStatus): MeshStatus;
}

/**
 * The parts of the `Mesh` API that work differently on several nodes. A mesh chooses the local or the distributed
 * implementation once, when it is created.
 */
export interface MeshServices
  extends Pick<
    Mesh,
    | "conflicts"
    | "quarantine"
    | "inbox"
    | "circuits"
    | "threats"
    | "roles"
    | "scale"
    | "delegate"
    | "tasks"
    | "operations"
    | "deadLetters"
    | "route"
    | "traces"
  > {
  readonly actors: ActorAccess;
  readonly names: AgentNames;
  readonly reports: MeshReports;
  readonly freezer: MeshFreezer;
  readonly healer: Pick<Mesh, "heal">;
  readonly reloads: Pick<Mesh, "reload">;
  readonly events: Pick<Mesh, "on">;
}
