/**
 * Reads the arrival predictor's state in its first format. Each agent keeps its number of samples, its lead times and
 * the cost of its load, and each class what it knows of first messages and of load. The rest is learned again.
 *
 * ```
 * classes (425 floats each) | clusters (3 floats) | agents (6 floats) | agents (13 shorts) | agents (64 shorts)
 * ```
 */

import { decodeShort } from "../primitives/short-float.ts";
import { adoptMargins, beginAgent } from "./agent-arrivals.ts";
import {
  arrivalColumns,
  CLASS_FLOATS,
  CLASSES,
  COUNT,
  clusterSlots,
  FIRST_COUNT,
  FIRST_LN_MEAN,
  FIRST_SPREAD,
  FLOATS,
  LEVEL,
  MODE,
  QUEUE_COST,
  QUEUE_GAIN,
  SECOND_SCALE,
  WEIGHT_GAIN,
} from "./arrival-columns.ts";

const OLD_CLASS = {
  floats: 425,
  lnMean: 0,
  lnSpread: 1,
  count: 2,
  scale: 3,
  loadFrom: 35,
  loadTo: 357,
};
const OLD_CLUSTER_FLOATS = 3;
const OLD_AGENT = { floats: 6, count: 0, level: 1, scale: 2, centre: 3, queueGain: 4 };
const OLD_SHORTS = { length: 13, margins: 0, weightGain: 11, gainUnit: 1 / 10_000 };
const OLD_SAMPLE = 64;
/** Margins were stored from this many observations on. */
const OLD_SETTLED = 18;
/** No stored sample has this code. As the last short of a buffer, it says that the buffer has been upgraded. */
const UPGRADED = -0x8000;

/** Length of one agent's old state in floats, when its floats, shorts and sample follow each other. */
export const OLD_AGENT_FLOATS: number =
  OLD_AGENT.floats + Math.ceil((OLD_SHORTS.length + OLD_SAMPLE) / 2);

/** Fills `row`, a zeroed row of floats, from one agent's old state of {@link OLD_AGENT_FLOATS} floats. */
export function upgradeAgent(old: Float32Array, row: Float32Array): void {
  const shorts = new Int16Array(old.buffer, old.byteOffset + OLD_AGENT.floats * 4);
  convert(old, shorts, row);
}

/**
 * Upgrades the state of `agents` agents in place, if `buffer` has the old length, which is greater than today's.
 * Returns whether it has that length. A second call changes nothing.
 */
export function upgradeArrivals(buffer: ArrayBufferLike, agents: number): boolean {
  const agentsAt = CLASSES * OLD_CLASS.floats + clusterSlots(agents) * OLD_CLUSTER_FLOATS;
  const floatCount = agentsAt + agents * OLD_AGENT.floats;
  const shortCount = agents * (OLD_SHORTS.length + OLD_SAMPLE);
  if (buffer.byteLength !== floatCount * 4 + shortCount * 2) return false;
  const whole = new Int16Array(buffer);
  if (whole[whole.length - 1] === UPGRADED) return true;
  const old = whole.slice().buffer;
  whole.fill(0);
  whole[whole.length - 1] = UPGRADED;
  const floats = new Float32Array(old, 0, floatCount);
  const shorts = new Int16Array(old, floatCount * 4);
  const into = arrivalColumns(buffer, agents);
  for (let at = 0; at < CLASSES; at++)
    convertClass(floats.subarray(at * OLD_CLASS.floats), into.classes.subarray(at * CLASS_FLOATS));
  for (let agent = 0; agent < agents; agent++) {
    convert(
      floats.subarray(agentsAt + agent * OLD_AGENT.floats),
      shorts.subarray(agent * OLD_SHORTS.length),
      into.floats.subarray(agent * FLOATS),
    );
  }
  return true;
}

function convertClass(old: Float32Array, row: Float32Array): void {
  row[FIRST_LN_MEAN] = old[OLD_CLASS.lnMean];
  row[FIRST_SPREAD] = Math.exp(old[OLD_CLASS.lnMean]) * Math.expm1(old[OLD_CLASS.lnSpread]);
  row[FIRST_COUNT] = old[OLD_CLASS.count];
  row[SECOND_SCALE] = old[OLD_CLASS.scale];
  row.set(old.subarray(OLD_CLASS.loadFrom, OLD_CLASS.loadTo), QUEUE_COST);
}

function convert(floats: Float32Array, shorts: Int16Array, row: Float32Array): void {
  const count = floats[OLD_AGENT.count];
  if (!(count > 0)) return;
  beginAgent(row, 0, Math.max(0, floats[OLD_AGENT.centre]), floats[OLD_AGENT.scale]);
  row[COUNT] = count;
  row[LEVEL] = row[MODE] = floats[OLD_AGENT.level];
  row[QUEUE_GAIN] = floats[OLD_AGENT.queueGain];
  row[WEIGHT_GAIN] = shorts[OLD_SHORTS.weightGain] * OLD_SHORTS.gainUnit;
  const codes = shorts.subarray(OLD_SHORTS.margins, OLD_SHORTS.margins + 3);
  adoptMargins(row, 0, count < OLD_SETTLED ? [] : Array.from(codes, decodeShort));
}
