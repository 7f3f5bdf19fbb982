/** What an open turn has sent durably. */
export interface TurnSends {
  readonly agent: number;
  readonly sequence: number;
  readonly createdMs: number;
  /** The turn's key in the journal: origin and sequence; undefined if a crash does not repeat the turn. */
  key: readonly [number, number] | undefined;
  /** Sends of an earlier try of the turn that this try has not repeated yet: counts by digest. */
  readonly left: Map<number, number>;
  /** Sent since the last commit. */
  fresh: number[];
  /** Custody slots of the send records; `place` is the position of the next one. */
  readonly slots: number[];
  place: number;
  isOver: boolean;
  /** It ended unfinished, and will be repeated. */
  isCutOff: boolean;
}
