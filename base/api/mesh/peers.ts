import type { OperatingMode } from "../../coordination/safeguards/operating-mode.ts";
import type { CircuitFailure } from "../services/circuit-failure.ts";
import type { Trace } from "../services/trace-api.ts";
import type { MeshFreezer } from "./mesh-services.ts";
import type { ToldTasks } from "./task-api.ts";

/** What the local services need from other nodes. A result of `undefined` means that the caller acts locally. */
export interface Peers {
  /** Whether this node makes the mesh-wide decisions: the operating mode and the global circuit breaker. */
  isLeader(): boolean;
  /** Sets the mode on all nodes, and resolves when this node has applied it. */
  publishMode(mode: OperatingMode, forced: boolean): Promise<unknown> | undefined;
  /** Name of the node that runs a sector, or "unknown" while none does. */
  hostOfSector(sector: number): string | undefined;
  /** Forwards a failure to the node that runs its sector, best effort. */
  reportFailure(sector: number, failure: CircuitFailure): void;
  /** The tasks delegated through each other node. */
  tasks(): readonly ToldTasks[];
  /** Withdraws tasks, by ask number, from an agent on another node. Resolves to true if that ended a turn. */
  withdrawTasks(agent: string, asks: readonly number[]): Promise<boolean> | undefined;
  /**
   * Whether another node has, or has ended, a journaled operation whose `operationId` is `id`. If not, only this node may
   * resume it. Rejects if a node does not answer.
   */
  hasOperation(messageId: string, id: string): Promise<boolean>;
  /** Traces a message across nodes. */
  trace(messageId: string): Promise<Trace> | undefined;
  /** The freezer of all nodes. */
  freezer(): MeshFreezer | undefined;
}

/** The peers of a mesh that runs on one node: there are none. */
export const NO_PEERS: Peers = Object.freeze({
  isLeader: () => true,
  publishMode: () => undefined,
  hostOfSector: () => undefined,
  reportFailure() {},
  tasks: () => [],
  withdrawTasks: () => undefined,
  hasOperation: async () => false,
  trace: () => undefined,
  freezer: () => undefined,
});
