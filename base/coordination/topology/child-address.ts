/** Children are numbered per node, so another node's child has that node's name first: `two/spawned-3/job-2`. */

import { indexOfAddress } from "./address.ts";
import type { Topology } from "./topology.ts";

const CHILD = /^(?:([^/:]+)\/)?((spawned-\d+)(?:\/[^/:]+)?)$/;

/** A child's address on its own node, and that node if the text names one. */
export interface ChildAddress {
  readonly node: string | undefined;
  readonly address: string;
}

/** Whether a text has the form of a child's address. Only {@link parseChildAddress} knows whether it is one. */
export function hasChildAddressForm(text: string): boolean {
  return CHILD.test(text);
}

/**
 * Splits the address of a child; undefined for any other text. The agents of a role called `spawned` have names of the
 * same form, such as `shop/spawned-1`, and take precedence.
 */
export function parseChildAddress(topology: Topology, text: string): ChildAddress | undefined {
  const match = CHILD.exec(text);
  if (match === null) return undefined;
  const [, node, address, numbered] = match;
  const isOfTree = node !== undefined && indexOfAddress(topology, `${node}/${numbered}`) >= 0;
  return isOfTree ? undefined : { node, address };
}

/** What other nodes call the child that `node` reports as `address`. Any other address stays as it is. */
export function childAddressOn(node: string, address: string): string {
  return /^spawned-\d/.test(address) ? `${node}/${address}` : address;
}

/** `spawned-3` for `spawned-3/job-2`, as conflicts and tasks report a child. Any other address stays as it is. */
export function withoutChildName(address: string): string {
  return /^spawned-\d+(?=\/)/.exec(address)?.[0] ?? address;
}
