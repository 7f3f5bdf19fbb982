/**
 * What a journaled operation keeps of its agents in other processes, because a crash loses it. A device gets another row
 * in the next process, so it is found by its name. An adapter's agent must be told T by its own clock before it can be
 * measured again.
 */

import type { ThreadView } from "../../actors/thread/memory.ts";
import { isNamedRow } from "../../base/coordination/topology/topology.ts";

/** A clock that is off by less is not stored, ms. */
const MIN_CLOCK_ERROR_MS = 2;
/** Upper bounds of the encoded size of a clock, and of a name without its text, bytes. */
const [CLOCK_BYTES, NAME_BYTES] = [32, 8];

/** Stored with an operation. Either list is left out if it is empty, or if the record has no room for it. */
export interface OutsideRecord {
  /** A bit for each row of a device or service of this node. */
  readonly deviceMap?: Uint8Array;
  /** Their names, in the order of their rows. */
  readonly devices?: readonly string[];
  /** How far the clocks of adapters' agents are ahead of the wall clock, ms. */
  readonly clocks?: readonly (readonly [row: number, errorMs: number])[];
}

type View = Pick<ThreadView, "topology" | "names" | "remoteSigns" | "placement">;

/** The record of an operation on `agents`, whose lists have at most `roomBytes`; undefined if none of them needs one. */
export function outsideRecordOf(
  view: View,
  agents: Int32Array,
  roomBytes: () => number,
): OutsideRecord | undefined {
  const { topology, names, remoteSigns, placement } = view;
  const rows: number[] = [];
  const clocks: [number, number][] = [];
  for (const agent of agents) {
    if (remoteSigns.hasRemote[agent] === 0 || placement[agent] === 0) continue;
    const errorMs = Math.round(remoteSigns.clockErrorMs[agent]);
    if (isNamedRow(topology, agent)) rows.push(agent);
    else if (Math.abs(errorMs) >= MIN_CLOCK_ERROR_MS) clocks.push([agent, errorMs]);
  }
  if (rows.length + clocks.length === 0) return undefined;
  const deviceMap = new Uint8Array(rows.length === 0 ? 0 : Math.ceil(topology.agents / 8));
  for (const row of rows) deviceMap[row >>> 3] |= 1 << (row & 7);
  let leftBytes = roomBytes();
  const hasClocks = clocks.length > 0 && CLOCK_BYTES * clocks.length <= leftBytes;
  if (hasClocks) leftBytes -= CLOCK_BYTES * clocks.length;
  // Reading the names takes time, which a large fleet would spend in vain.
  const named = 2 * NAME_BYTES * rows.length <= leftBytes ? rows.sort((a, b) => a - b) : [];
  const devices = named.map((row) => names?.nameOf(row) ?? "");
  const bytes = devices.reduce((sum, name) => sum + NAME_BYTES + Buffer.byteLength(name), 0);
  return {
    ...(rows.length > 0 && { deviceMap }),
    ...(devices.length > 0 && bytes <= leftBytes && { devices }),
    ...(hasClocks && { clocks }),
  };
}

/** Gives the agents whose clocks have not been measured since the start the errors that were stored. */
export function restoreClocks({ remoteSigns }: View, { clocks = [] }: OutsideRecord): void {
  for (const [row, errorMs] of clocks) remoteSigns.clockErrorMs[row] ||= errorMs;
}

/** The agents of a stored operation, with each device at its present row. `lost` devices could not be given one. */
export async function withPresentRows(
  agents: Int32Array,
  { deviceMap, devices = [] }: OutsideRecord,
  rowsOfDevices: (names: readonly string[]) => Promise<readonly number[]>,
): Promise<{ readonly agents: Int32Array; readonly lost: number }> {
  const isDevice = (row: number): boolean =>
    ((deviceMap?.[row >>> 3] ?? 0) & (1 << (row & 7))) !== 0;
  const names = new Map<number, string>();
  for (let row = 0; names.size < devices.length && row < 8 * (deviceMap?.length ?? 0); row++)
    if (isDevice(row)) names.set(row, devices[names.size]);
  const wanted = [...agents].filter(isDevice);
  const rows = await rowsOfDevices(wanted.flatMap((row) => names.get(row) ?? []));
  const all = new Set([...agents.filter((agent) => !isDevice(agent)), ...rows]);
  return { agents: Int32Array.from(all).sort(), lost: wanted.length - rows.length };
}
