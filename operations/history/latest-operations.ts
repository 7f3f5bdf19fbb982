import { operationIdOf } from "../../actors/sending/shared-payloads.ts";
import type { LatestOperation } from "../../base/api/services/live-api.ts";
import type { Gather } from "../orchestrator/gather.ts";
import { targetMsOf } from "../orchestrator/waiting.ts";

interface Entry extends LatestOperation {
  /** Ms of the mesh clock. */
  readonly dueMs: number;
}

/** For each row, the operation with the latest T among those that have selected it. */
export class LatestOperations {
  readonly #rows: number;
  /** Allocated when the first operation ends. */
  #ended: (Entry | undefined)[] | undefined;

  constructor(rows: number) {
    this.#rows = rows;
  }

  /** Records an operation that has ended at `nowMs` of the mesh clock. */
  add(gather: Gather, endedCount: number, nowMs: number): void {
    this.#ended ??= new Array(this.#rows).fill(undefined);
    write(this.#ended, gather, { ...entryOf(gather), endedCount }, nowMs);
  }

  /** The entries of `rows`. An operation of `open` replaces any that has ended. */
  read(rows: Int32Array, open: readonly Gather[]): (LatestOperation | undefined)[] {
    const unended = new Array<Entry | undefined>(this.#rows);
    for (const gather of open) write(unended, gather, entryOf(gather), Infinity);
    return Array.from(rows, (row) => unended[row] ?? this.#ended?.[row]);
  }
}

function entryOf(gather: Gather): LatestOperation {
  return { id: operationIdOf(gather.plan.facts), kind: gather.request?.kind };
}

/** An operation that is cancelled before its T counts as due at `endMs`. */
function write(
  entries: (Entry | undefined)[],
  gather: Gather,
  operation: LatestOperation,
  endMs: number,
): void {
  const entry = { ...operation, dueMs: Math.min(targetMsOf(gather), endMs) };
  const note = (row: number): void => {
    if ((entries[row]?.dueMs ?? 0) <= entry.dueMs) entries[row] = entry;
  };
  for (const share of gather.shares.values()) {
    const first = share.sector * share.agents;
    for (let bit = 0; bit < share.agents; bit++) if (share.addresses(bit)) note(first + bit);
  }
  for (const row of gather.request?.shut ?? []) note(row);
}
