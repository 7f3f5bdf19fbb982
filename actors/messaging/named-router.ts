import type { AgentCell } from "../cell/cell.ts";
import type { NamedRequest, NamedRow } from "../thread/control-requests.ts";
import type { OperationPart } from "./operation-part.ts";

/** A worker's directory of named agents, as the rest of the thread sees it. Absent in a mesh without kinds. */
export interface NamedRouter {
  /** Takes charge of a message in custody whose target has no incarnation; false if it is for no named agent. */
  route(slot: number): boolean;
  /** The rows that a message sent to `target` may be in. */
  rowsBehind(target: number): Iterable<number>;
  /**
   * Removes the first match from the calls to `target` that wait for a row, and returns what it has removed.
   * `withCopies` also removes the copies of that call which earlier attempts of the same run have sent.
   */
  takeWaiting(target: number, matches: (entry: number) => boolean, withCopies: boolean): number[];
  /** Whether a waiting message has acted before its turn or in an earlier one, so that no timeout may drop it. */
  hasActed(row: number, slot: number): boolean;
  /** Whether the row's run is idle, and every call in its mailbox is a repeat that waits for that run's result. */
  hasOnlyRepeats(row: number): boolean;
  /** The first line of the MESH_STATE_UNREADABLE of the agent in `cell`, until a load succeeds. */
  unreadableStateOf(cell: AgentCell): string | undefined;
  /** Makes an idle agent, given by its cell's state, READY for `part` without a turn. False if it needs one. */
  prepareAtOnce(part: OperationPart, state: unknown): boolean;
  /** Called when the operation in `slot` has been put behind an open turn or another message of any row. */
  onBusy(row: number, slot: number): void;
  /** Called when the ask of a row's open turn has been withdrawn. The turn continues, and its sender may ask again. */
  onSpared(row: number): void;
  /**
   * Called when the caller of a waiting ask has aborted it. Returns true if the ask must get its turn anyway, because it may
   * already have had an effect. If it `isWithdrawn`, what it has begun is not cancelled.
   */
  keepsAborted(row: number, slot: number, isWithdrawn: boolean): boolean;
  /** Called after the turn of any row has kept the thread for as long as `ms`. */
  onBlocked(row: number, ms: number): void;
  /** Called at each heartbeat: follows a step of the wall clock. */
  checkClock(): void;
  /** Carries out a control request that was sent to `target`, and returns its reply or a promise of it. */
  onControl(request: NamedRequest, target: number): unknown;
  /** Addresses a call that leaves this thread by name again, because its agent's row is not the same elsewhere. */
  readdress(slot: number): void;
  /**
   * A sector arrives from another node: call it before its agents start. Without `hasStates`, the snapshots here are
   * stale. With `holdSinceMs`, new calls wait for a `release-calls` request. Repeating it does nothing.
   */
  adopt(sector: number, hasStates: boolean, holdSinceMs: number | undefined): void;
  /** The active agents in the rows [from, to). */
  namesIn(from: number, to: number): NamedRow[];
  /** Keeps these agents' rows for them when the rows [from, to) arrive. */
  expect(from: number, to: number, names: readonly NamedRow[]): void;
  /** A sector leaves for another node: call it after its agents have halted. Repeating it does nothing. */
  release(sector: number): void;
}
