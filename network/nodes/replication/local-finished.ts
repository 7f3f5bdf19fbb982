import { pauseOn } from "../../../platform/promises.ts";
import { FinishedMessages, type MessageNames } from "../../../storage/journal/finished-messages.ts";
import type { NodeParts } from "../node-parts.ts";
import { targetsOf } from "./sector-return.ts";

/** Requests within this time share one read of the journal, ms. Sectors usually move many at a time. */
const TOGETHER_MS = 10;
/** Read attempts, because compaction may delete a segment during a read. */
const TRIES = 3;

type Parts = NodeParts<"tail" | "endpoint" | "later" | "log">;

/** Finds in this node's journal the durable messages that its sectors have finished. */
export class LocalFinished {
  readonly #parts: Parts;
  #reading: Promise<FinishedMessages> | undefined;

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  /** The finished messages of a sector whose agents are idle. Empty if the journal cannot be read. */
  async of(sector: number): Promise<MessageNames> {
    const { endpoint, log } = this.#parts;
    for (let tries = 1; ; tries++) {
      try {
        await endpoint.flushed();
        return (await this.#read()).between(...targetsOf(endpoint.topology, sector));
      } catch (error) {
        if (tries < TRIES) continue;
        const found = { sector: sector + 1, error: String(error) };
        log.warn(found, "could not determine which durable messages a sector has finished");
        return [];
      }
    }
  }

  #read(): Promise<FinishedMessages> {
    this.#reading ??= pauseOn(this.#parts.later, TOGETHER_MS).then(() => {
      this.#reading = undefined;
      return FinishedMessages.of(this.#parts.tail.files);
    });
    return this.#reading;
  }
}
