import { getOrCreate } from "../../base/coordination/primitives/bounded-map.ts";
import { impedanceClassName } from "../../base/coordination/topology/impedance-class.ts";
import type { Topology } from "../../base/coordination/topology/topology.ts";
import { hash32 } from "../demo/synthetic-traces.ts";
import type { TraceMix } from "../demo/traces.ts";
import type { LivePicture } from "./live-picture.ts";

/** The round trip when the traces have none, as within one data centre. */
const NEAR_MS = 1;
const START_BITS = 20;

/** An agent's measured times, ms. Its trace is scaled to vary around these. */
export interface Measured {
  readonly rttMs: number;
  readonly processingMs: number;
}

/** A trace's values and their scale factor. */
interface Replay {
  readonly values: Float32Array;
  readonly scale: number;
  /** Used in place of 0, and when there are no values, ms. */
  readonly instead: number;
}

const NO_VALUES = new Float32Array(0);

/**
 * The latency and processing times of the remote systems: the traces that each agent replays, and its position in them.
 * It uses columns and shared replays, because every agent is queried every few seconds.
 */
export class Replays {
  readonly #roundTrips: Replay[] = [];
  readonly #works: Replay[] = [];
  readonly #cursors: Uint32Array;

  /** With `live`, each agent's traces are scaled to its measurements in a running mesh. */
  constructor(traces: TraceMix, { agents, classOf }: Topology, live: LivePicture | undefined) {
    this.#cursors = new Uint32Array(agents);
    const roundTrips = new Map<Float32Array, Replay>();
    const processing = new Map<Float32Array, Replay>();
    for (let agent = 0; agent < agents; agent++) {
      const { paths, works } = traces[impedanceClassName(classOf[agent])];
      const path = paths.length === 0 ? undefined : paths[hash32(agent, 1) % paths.length];
      const isOwnWork = path !== undefined && path.processingMs.length > 0;
      const work = isOwnWork || works.length === 0 ? path : works[hash32(agent, 2) % works.length];
      this.#roundTrips.push(replayOf(roundTrips, path?.rttMs, NEAR_MS, live?.rttMs[agent]));
      this.#works.push(replayOf(processing, work?.processingMs, 0, live?.processingMs[agent]));
      this.#cursors[agent] = hash32(agent, 3) >>> (32 - START_BITS);
    }
  }

  /** Advances to the agent's next message. */
  next(agent: number): void {
    this.#cursors[agent]++;
  }

  roundTripMs(agent: number): number {
    return valueAt(this.#roundTrips[agent], this.#cursors[agent]);
  }

  processingMs(agent: number): number {
    return valueAt(this.#works[agent], this.#cursors[agent]);
  }
}

function valueAt({ values, scale, instead }: Replay, cursor: number): number {
  return (values.length === 0 ? 0 : values[cursor % values.length] * scale) || instead;
}

/** `shared` caches the replays of agents without measurements. */
function replayOf(
  shared: Map<Float32Array, Replay>,
  values: Float32Array = NO_VALUES,
  instead: number,
  measuredMs: number | undefined,
): Replay {
  if (measuredMs !== undefined) {
    const usualMs = medianOf(values);
    if (usualMs === 0) return { values: NO_VALUES, scale: 1, instead: measuredMs };
    return { values, scale: measuredMs / usualMs, instead: Math.min(instead, measuredMs) };
  }
  return getOrCreate(shared, values, () => ({ values, scale: 1, instead }));
}

const medians = new WeakMap<Float32Array, number>();

/** 0 for an empty array. */
function medianOf(values: Float32Array): number {
  return getOrCreate(
    medians,
    values,
    () => Float32Array.from(values).sort()[values.length >> 1] ?? 0,
  );
}
