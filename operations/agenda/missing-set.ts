import { deflateRawSync, inflateRawSync } from "node:zlib";
import { bytesOfRows, rowsOfBytes } from "../../base/coordination/primitives/bitmap.ts";
import type { MissingAgents } from "./agenda-record.ts";

/** The agents that have yet to catch up on one operation. A named agent is kept by its name, because rows are reused. */
export class MissingSet {
  readonly rows: Set<number> = new Set();
  readonly names: Set<string> = new Set();

  /** Reads the stored form. */
  static from({ rows, names }: Pick<MissingAgents, "rows" | "names">): MissingSet {
    const set = new MissingSet();
    for (const row of rowsOfBytes(rows)) set.rows.add(row);
    for (const name of JSON.parse(inflateRawSync(names).toString())) set.names.add(name);
    return set;
  }

  get size(): number {
    return this.rows.size + this.names.size;
  }

  /** `name` is undefined for a fixed agent. */
  add(row: number, name: string | undefined): void {
    if (name === undefined) this.rows.add(row);
    else this.names.add(name);
  }

  delete(row: number, name: string | undefined): boolean {
    return name === undefined ? this.rows.delete(row) : this.names.delete(name);
  }

  has(row: number, name: string | undefined): boolean {
    return name === undefined ? this.rows.has(row) : this.names.has(name);
  }

  /** The stored form, for a topology of this many agents. */
  encode(agents: number): Pick<MissingAgents, "rows" | "names"> {
    const rows = bytesOfRows(this.rows, agents);
    return { rows, names: new Uint8Array(deflateRawSync(JSON.stringify([...this.names].sort()))) };
  }
}
