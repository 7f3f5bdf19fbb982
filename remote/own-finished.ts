import type { Log } from "../actors/ports.ts";
import { FinishedMessages, type MessageNames } from "../runtime/journal/finished-messages.ts";
import type { JournalTail } from "../runtime/journal/journal-tail.ts";
import type { Later } from "../runtime/machine/later.ts";
import type { NodeSide } from "../runtime/nodes/node-side.ts";

/** Sectors come and go many at a time: the journal is read once for all that ask within this time, ms. */
const TOGETHER_MS = 10;
/** A segment may be cleaned away while it is read. */
const TRIES = 3;

/** Which durable messages the sectors of this node have finished, by its own journal. */
export class OwnFinished {
  readonly #tail: JournalTail;
  readonly #side: NodeSide;
  readonly #later: Later;
  readonly #log: Log;
  #reading: Promise<FinishedMessages> | undefined;

  constructor(tail: JournalTail, side: NodeSide, later: Later, log: Log) {
    this.#tail = tail;
    this.#side = side;
    this.#later = later;
    this.#log = log;
  }

  /** Of a sector whose agents do nothing; none when the journal cannot say. */
  async of(post: number): Promise<MessageNames> {
    const { agentsPerSector } = this.#side.topology;
    const from = post * agentsPerSector;
    for (let tries = 1; ; tries++) {
      try {
        await this.#side.flushed();
        return (await this.#read()).between(from, from + agentsPerSector);
      } catch (error) {
        if (tries < TRIES) continue;
        const found = { sector: post + 1, error: String(error) };
        this.#log.warn(found, "it is not known which durable messages a sector has finished");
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
