import type { Log } from "../../../api/actor/ports.ts";
import { coordinatorOf } from "../../../coordination/topology/topology.ts";
import type { Scheduler } from "../../../platform/scheduler.ts";
import { FinishedMessages, type MessageNames } from "../../../storage/journal/finished-messages.ts";
import type { JournalTail } from "../../../storage/journal/journal-tail.ts";
import type { NodeEndpoint } from "../gateway/node-endpoint.ts";

/** Requests within this time share one read of the journal, ms. Sectors usually move many at a time. */
const TOGETHER_MS = 10;
/** Read attempts, because compaction may delete a segment during a read. */
const TRIES = 3;

/** Finds in this node's journal the durable messages that its sectors have finished. */
export class LocalFinished {
  readonly #tail: JournalTail;
  readonly #endpoint: NodeEndpoint;
  readonly #later: Scheduler;
  readonly #log: Log;
  #reading: Promise<FinishedMessages> | undefined;

  constructor(tail: JournalTail, endpoint: NodeEndpoint, later: Scheduler, log: Log) {
    this.#tail = tail;
    this.#endpoint = endpoint;
    this.#later = later;
    this.#log = log;
  }

  /** The finished messages of a sector whose agents are idle. Empty if the journal cannot be read. */
  async of(sector: number): Promise<MessageNames> {
    const { topology } = this.#endpoint;
    const from = sector * topology.agentsPerSector;
    const to = from + topology.agentsPerSector;
    for (let tries = 1; ; tries++) {
      try {
        await this.#endpoint.flushed();
        return (await this.#read()).between(from, to, coordinatorOf(topology, sector));
      } catch (error) {
        if (tries < TRIES) continue;
        const found = { sector: sector + 1, error: String(error) };
        this.#log.warn(found, "could not determine which durable messages a sector has finished");
        return [];
      }
    }
  }

  #read(): Promise<FinishedMessages> {
    this.#reading ??= new Promise<void>((resolve) => this.#later(TOGETHER_MS, resolve)).then(() => {
      this.#reading = undefined;
      return FinishedMessages.of(this.#tail.files);
    });
    return this.#reading;
  }
}
