/**
 * The time that an operation needs for its joined agents. Each one's message and reports pass through a socket of the
 * main thread, which takes far longer than a turn in the process and cannot be spread over the workers.
 */
import { PRESENT } from "./presence.ts";
import { FLAG_LATENCY_REPORTED, type Registry } from "./registry.ts";
import { isNamedRow, type Topology } from "./topology.ts";

/** Devices that a node sends to, or hears from, in a millisecond without falling behind. */
export const DEVICES_PER_MS = 40;
/** Time that a device is given beyond its predicted lead, ms. It holds until T, so an early message costs nothing. */
export const DEVICE_MARGIN_MS = 100;

/** Whether a row has a named agent that is reached over a network. */
export function isDeviceRow(topology: Topology, registry: Registry, row: number): boolean {
  if (!isNamedRow(topology, row)) return false;
  return (registry.flags[row] & FLAG_LATENCY_REPORTED) !== 0 || registry.presence[row] !== PRESENT;
}

/** The time to send to the online devices among these agents, or to take their reports, ms. */
export function deviceTrafficMs(
  { topology, registry }: { readonly topology: Topology; readonly registry: Registry },
  agents: Int32Array,
): number {
  if (topology.named === 0) return 0;
  let devices = 0;
  for (const agent of agents)
    if (registry.presence[agent] === PRESENT && isDeviceRow(topology, registry, agent)) devices++;
  return devices / DEVICES_PER_MS;
}
