import type { Effect } from "../agents/agent-plant.ts";

/** The agents of `agent-plant.ts`, and what their acts do. */
export interface PlantSetup {
  readonly lines: number;
  readonly effect: Effect;
  readonly aheadMs: number;
}

/** One cascade, as its caller sees it. */
export interface Cascaded {
  /** T, ms since the epoch. */
  readonly arrivalMs: number;
  /** The number of valves that were ready to act. */
  readonly ready: number;
}

/** What agents and listeners have noted. Each list is: round, ms after T, round, … */
export interface PlantReports {
  readonly acts: readonly number[][];
  readonly effects: readonly number[][];
}

/** The running plant of a working day, on a mesh or on a peer in Node. */
export interface Plant extends AsyncDisposable {
  /** Collects the garbage of each thread, as V8 does over a long pause. */
  collect(): Promise<void>;
  /** Makes all valves act at a T of the plant's choice, and resolves after their acts. */
  cascade(round: number): Promise<Cascaded>;
  /** Ends the day. Throws if a message was lost. */
  reports(): Promise<PlantReports>;
}
