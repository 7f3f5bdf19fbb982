/**
 * The part of a transaction that only an awaiting action needs. It is apart because thousands of transactions are open
 * at T, and a garbage collection then copies each of them.
 */
export class ActionWaits {
  /** The number of calls and model requests in progress. */
  open = 0;
  /** When the latest wait ends or ended, ms of the mesh clock. */
  untilMs = 0;
  /** The action's deadline, which can end its turn. */
  deadline: { endTurn(reason: unknown): void } | undefined = undefined;
  /** When the action's time is up, ms since the epoch. Set only for a kind that declares `deadlineMs`. */
  deadlineAtMs: number | undefined = undefined;
  /** Its kind's deadline has passed. */
  isPastDeadline = false;
  /** The latest of the commits made meanwhile, such as a step's result. They run one at a time. */
  sideCommits: Promise<unknown> | undefined = undefined;

  /** Notes a wait that lasts until `untilMs` of the mesh clock. */
  extendTo(untilMs: number): void {
    this.untilMs = Math.max(this.untilMs, untilMs);
  }
}
