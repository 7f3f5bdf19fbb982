/**
 * The time that an operation needs for its joined agents. Each one's message and reports pass through a socket of the
 * main thread, which takes far longer than a turn in the process and cannot be spread over the workers.
 */
import { PRESENT } from "../registry/presence.ts";
import { FLAG_LATENCY_REPORTED, type Registry } from "../registry/registry.ts";
import { isNamedRow, type Topology } from "../topology/topology.ts";

/** Devices that a node sends to, or hears from, in a millisecond without falling behind. */
export const DEVICES_PER_MS = 8;
/** The time for each frame of a burst until a node has measured its own, ms. A late T is better than late acts. */
export const FIRST_FRAME_MS = 0.15;
/** Devices that a node adds to frames in a millisecond. */
const GROUPED_PER_MS = 200;
/** Time that a device is given beyond its predicted lead, ms. It holds until T, so an early message costs nothing. */
export const DEVICE_MARGIN_MS = 100;

/** Whether a row has a named agent that is reached over a network. */
export function isDeviceRow(topology: Topology, registry: Registry, row: number): boolean {
  if (!isNamedRow(topology, row)) return false;
  return (registry.flags[row] & FLAG_LATENCY_REPORTED) !== 0 || registry.presence[row] !== PRESENT;
}

type Rows = { readonly topology: Topology; readonly registry: Registry };

/** The connections of a node, and the agents that have joined on them. */
export interface DeviceConnections {
  readonly connections: number;
  readonly agents: number;
  /** The node's time for each frame of a burst, ms. */
  readonly frameMs: number;
}

/** The time to take the reports of the online devices among these agents, ms. */
export function deviceTrafficMs(view: Rows, agents: Int32Array): number {
  return countOnline(view, agents) / DEVICES_PER_MS;
}

/** The least time to tell them of an operation, ms. That is enough to act at T, even if their READY arrives later. */
export function deviceSendMs(view: Rows, agents: Int32Array, local?: DeviceConnections): number {
  const devices = countOnline(view, agents);
  const elsewhere = Math.max(0, devices - (local?.agents ?? 0));
  const frames = Math.min(devices, (local?.connections ?? 0) + elsewhere);
  return frames * (local?.frameMs ?? FIRST_FRAME_MS) + devices / GROUPED_PER_MS;
}

function countOnline({ topology, registry }: Rows, agents: Int32Array): number {
  if (topology.named === 0) return 0;
  let devices = 0;
  for (const agent of agents)
    if (registry.presence[agent] === PRESENT && isDeviceRow(topology, registry, agent)) devices++;
  return devices;
}
