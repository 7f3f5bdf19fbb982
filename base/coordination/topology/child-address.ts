/** Children are numbered per node, so another node's child has that node's name first: `two/spawned-3/job-2`. */

const CHILD = /^(?:([^/:]+)\/)?(spawned-\d+(?:\/[^/:]+)?)$/;

/** A child's address on its own node, and that node if the text names one. */
export interface ChildAddress {
  readonly node: string | undefined;
  readonly address: string;
}

/** Splits the address of a child; undefined for any other text. */
export function parseChildAddress(text: string): ChildAddress | undefined {
  const match = CHILD.exec(text);
  return match === null ? undefined : { node: match[1], address: match[2] };
}

/** What other nodes call the child that `node` reports as `address`. Any other address stays as it is. */
export function childAddressOn(node: string, address: string): string {
  return /^spawned-\d/.test(address) ? `${node}/${address}` : address;
}
