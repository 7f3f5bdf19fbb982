/** A worker's directory of named agents, as the rest of the thread sees it. Absent in a mesh without kinds. */
export interface NamedRouter {
  /** Takes charge of a message in custody whose target has no incarnation; false if it is for no named agent. */
  route(slot: number): boolean;
  /** The rows that a message sent to `target` may be in. */
  rowsBehind(target: number): Iterable<number>;
  /** Resolves when the store has this thread's agents. With `isFinal`, scheduled calls stop first. */
  flush(isFinal: boolean): Promise<void>;
  /** A sector arrives from another node: call it when its snapshots are here, and before its agents start. */
  adopt(sector: number): void;
  /** A sector has left for another node: call it after its agents have stopped. */
  release(sector: number): void;
}
