/** Translates between rows and the addresses that users see, which for named agents are `kind:key`. */

import { UnknownActorError } from "../../base/api/actor/errors.ts";
import { kindOfName } from "../../base/api/named/name.ts";
import { addressOf, indexOfAddress } from "../../base/coordination/topology/address.ts";
import { isNamedRow, type Topology } from "../../base/coordination/topology/topology.ts";
import type { ChildNames } from "./child-names.ts";
import type { ThreadView } from "./memory.ts";
import type { NameTable } from "./name-table.ts";
import { sectorOfName } from "./names.ts";

/** The part of a thread's view that addresses need. */
export interface AddressView {
  readonly topology: Topology;
  readonly names?: NameTable | undefined;
  readonly childNames?: ChildNames | undefined;
}

/** Whether an address is `kind:key`. No other address contains a colon. */
export function isName({ names }: AddressView, address: unknown): address is `${string}:${string}` {
  return names !== undefined && typeof address === "string" && address.includes(":");
}

/**
 * The name of the agent in a row, or else the row's address, with a child's name after it. For display: rows are reused, so anything that must find
 * the same row again keeps `addressOf`.
 */
export function addressIn({ topology, names, childNames }: AddressView, row: number): string {
  return names?.nameOf(row) ?? addressOf(topology, row) + (childNames?.suffixOf(row) ?? "");
}

/** The row of an address or of an active named agent; −1 if there is none. */
export function rowIn(view: AddressView, address: string): number {
  return isName(view, address)
    ? (view.names as NameTable).rowOf(address)
    : indexOfAddress(view.topology, address);
}

/** The address of the row that a named agent has now. Throws UnknownActorError if it is not active. */
export function rowAddressOf(view: AddressView, name: string): string {
  const row = rowIn(view, name);
  if (row < 0) throw new UnknownActorError(name, "a named agent that is active");
  return addressOf(view.topology, row);
}

/** Whether an address is `wanted`, or of the kind that `wanted` selects as `kind:*`. */
export function isSelected(address: string, wanted: string): boolean {
  return address === wanted || (address.includes(":") && `${kindOfName(address)}:*` === wanted);
}

/** The coordinator that takes the calls of a named agent. */
export function coordinatorOfName(topology: Topology, name: string): number {
  return topology.coordinatorBase + sectorOfName(name, topology.sectors);
}

/** The address that a message was meant for. A call names its agent, and is sent to a coordinator or a named row. */
export function recipientOf(view: AddressView, target: number, message: unknown): string {
  const { topology } = view;
  const isCoordinator = target >= topology.coordinatorBase && target < topology.orchestrator;
  const takesCalls = isCoordinator || isNamedRow(topology, target);
  const name: unknown = takesCalls && Array.isArray(message) ? message[0] : undefined;
  return isName(view, name) ? name : addressIn(view, target);
}

/** The agent that a row waits for, then the agent that one waits for, and so on; at most 20, also in a cycle. */
export function waitChainOf(view: ThreadView, row: number): string[] {
  const { waitsOn } = view.registry;
  const chain: string[] = [];
  for (let next = waitsOn[row]; next >= 0 && chain.length < 20; next = waitsOn[next])
    chain.push(addressIn(view, next));
  return chain;
}

/** The `name` member of a report on a row in an operation that began at `atMs`; empty if no named agent is known. */
export function nameMember({ names }: AddressView, row: number, atMs: number): { name?: string } {
  const name = names?.nameSince(row, atMs);
  return name === undefined ? {} : { name };
}
