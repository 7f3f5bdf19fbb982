/**
 * Whether the external system behind an agent can be reached. Unless it is `present`, the agent counts as offline;
 * tells and asks still reach its mailbox.
 *
 * - `unconfirmed`: not heard from, and only a message can tell. Operations are still sent to it, but forecasts expect
 *   no answer, and it gets a task only if no other agent can take it.
 * - `absent`: known to be away. Operations skip it as `offline`, and it gets no task.
 */
export type Presence = "present" | "unconfirmed" | "absent";

/**
 * What an agent tells the mesh about the external system that it stands for. It may be used between turns, and does
 * nothing after the incarnation has ended.
 */
export interface RemoteSystem {
  /**
   * Records a request and its answer, for the estimate of the external clock's offset and drift. `sentMs` and `heardMs`
   * are by the mesh clock, `receivedMs` and `answeredMs` by the external one. Returns false for impossible times.
   */
  exchanged(sentMs: number, receivedMs: number, answeredMs: number, heardMs: number): boolean;
  /** Converts a time of the external clock to the mesh clock, ms. Before the first exchange, it counts as a date. */
  toMeshMs(remoteMs: number): number;
  /** Makes the next measured latency and processing time replace the estimates, for example after a change of route. */
  resetTimes(): void;
  /**
   * An agent starts as `present`, and keeps its presence across restarts. Listings show `reason` as its last error. Throws
   * RangeError for another value.
   */
  setPresence(presence: Presence, reason?: string): void;
  /** Sets the number of messages that wait at the external system. Predictions add it to the agent's mailbox. */
  setQueueDepth(depth: number): void;
  /**
   * Says that the agent shares this number of connections with more agents than that, so that their requests take turns.
   * Operations then allow for the turns. 0, the default, means that each request has a connection.
   * With any other number, `act` must only fetch a report, because it may begin up to 10 s after the window.
   */
  setSharedConnections(connections: number): void;
  /**
   * Marks the time in which the turn waits for one of the mesh's own connections. That time is not learned as the agent's
   * delay, and a turn that waits for the report of an act gets that much longer, plus its usual round trip.
   */
  setQueued(isQueued: boolean): void;
  /**
   * In `receive` of a timed operation, for an external system that answers only after T: when its answer would have
   * arrived without the wait for T, ms of the mesh clock. With NaN, nothing is learned from the turn.
   */
  readyAt(meshMs: number): void;
  /**
   * In a turn of a timed operation: when the external system acted, ms of the mesh clock, or undefined if it has not
   * reported that. The last call of the turn counts, and replaces the mesh's own timing in results and KPIs.
   *
   * - Without a time, the agent is READY but has not acted.
   * - Called in `receive`, it is final, and `act` is not called.
   * - In `act`, call it with undefined before waiting for the report. If the operation ends first, the agent is
   *   TRANSIT.
   */
  actedAt(meshMs: number | undefined): void;
}
