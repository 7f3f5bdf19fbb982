/**
 * Agents' capabilities, as 64 bits per row. A table maps each of the mesh's capability names to a bit. The same names
 * in the same order give the same table on every thread.
 */
import type { Registry } from "./registry.ts";

/** Most capability names in a mesh, one bit each. */
export const MAX_CAPABILITIES = 64;

/** The capability names of a mesh, by bit. */
export interface CapabilityTable {
  readonly names: readonly string[];
  /** The bit (0–63) of a name, or −1 if no agent in the mesh has it. */
  bitOf(name: string): number;
}

/** A table that takes the names which joined agents bring. */
export interface GrowingCapabilityTable extends CapabilityTable {
  /** Gives a new name the next bit. RangeError for an empty name and for the 65th. */
  add(name: string): void;
}

/** Makes a table of the distinct names, in order. RangeError for an empty name and for the 65th. */
export function createCapabilityTable(names: Iterable<string>): GrowingCapabilityTable {
  const bits = new Map<string, number>();
  let list: readonly string[] = Object.freeze([]);
  const add = (name: string): void => {
    if (name === "") throw new RangeError("capability: expected a name, got an empty string");
    if (bits.has(name)) return;
    if (bits.size === MAX_CAPABILITIES) {
      throw new RangeError(
        `capabilities: expected at most ${MAX_CAPABILITIES} names in a mesh, got a 65th: ${JSON.stringify(name)}`,
      );
    }
    bits.set(name, bits.size);
    list = Object.freeze([...list, name]);
  };
  for (const name of names) add(name);
  return Object.freeze({
    get names() {
      return list;
    },
    add,
    bitOf: (name: string) => bits.get(name) ?? -1,
  });
}

/** Sets a row's capabilities. Throws RangeError for a name that is not in the table. */
export function setCapabilities(
  registry: Registry,
  row: number,
  table: CapabilityTable,
  names: Iterable<string>,
): void {
  const unknown = (name: string): string =>
    `capability: expected one of ${table.names.join(", ")}, got ${JSON.stringify(name)}`;
  const [low, high] = bitsOf(table, names, unknown);
  registry.capabilitiesLow[row] = low;
  registry.capabilitiesHigh[row] = high;
}

/** Whether a row has the capability with this bit (0–63). Always false for a negative bit (an unknown name). */
export function hasCapability(registry: Registry, row: number, bit: number): boolean {
  if (bit < 0) return false;
  const word = bit < 32 ? registry.capabilitiesLow[row] : registry.capabilitiesHigh[row];
  return (word & (1 << (bit & 31))) !== 0;
}

/** Names of a row's capabilities, in the order of the table. */
export function capabilitiesOf(registry: Registry, row: number, table: CapabilityTable): string[] {
  return table.names.filter((_, bit) => hasCapability(registry, row, bit));
}

/** Bits of several capabilities. RangeError, with the text of `unknown`, for a name that no agent of the mesh has. */
export function bitsOf(
  table: CapabilityTable,
  names: Iterable<string>,
  unknown = (name: string): string =>
    `requiresCapabilities: expected some of ${table.names.join(", ") || "none"}, got ${name}`,
): readonly [low: number, high: number] {
  let low = 0;
  let high = 0;
  for (const name of names) {
    const bit = table.bitOf(name);
    if (bit < 0) throw new RangeError(unknown(name));
    if (bit < 32) low |= 1 << bit;
    else high |= 1 << (bit - 32);
  }
  return [low, high];
}
