import { pauseOn } from "../../../platform/promises.ts";
import { FinishedMessages, type MessageNames } from "../../../storage/journal/finished-messages.ts";
import type { NodeParts } from "../node-parts.ts";
import { targetsOf } from "./sector-return.ts";

/** Requests within this time share one read of the journal, ms. Sectors usually move many at a time. */
const TOGETHER_MS = 10;
/** Read attempts, because compaction may delete a segment during a read. */
const TRIES = 3;

/** Lists the durable messages that a sector has finished; see {@link localFinished}. */
export type FinishedOfSector = (sector: number) => Promise<MessageNames>;

/**
 * Returns a function that lists, from this node's journal, the durable messages that a sector has finished. The
 * sector's agents must be idle. The function rejects if the journal cannot be written or read, because with an
 * incomplete list some messages would take effect twice.
 */
export function localFinished(parts: NodeParts<"tail" | "endpoint" | "later">): FinishedOfSector {
  let reading: Promise<FinishedMessages> | undefined;
  const { tail, endpoint, later } = parts;

  function read(): Promise<FinishedMessages> {
    reading ??= pauseOn(later, TOGETHER_MS).then(() => {
      reading = undefined;
      return FinishedMessages.of(tail.files);
    });
    return reading;
  }

  return async function finishedOf(sector: number): Promise<MessageNames> {
    for (let tries = 1; ; tries++) {
      try {
        await endpoint.flushed();
        return (await read()).between(...targetsOf(endpoint.topology, sector));
      } catch (error) {
        if (tries === TRIES) throw error;
      }
    }
  };
}
