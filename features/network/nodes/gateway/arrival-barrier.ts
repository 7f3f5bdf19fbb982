import type { MeshError } from "../../../../base/api/actor/errors.ts";
import type { Scheduler } from "../../../../base/platform/scheduler.ts";
import type { UnfinishedMessage } from "../../../../storage/journal/orphaned-journal.ts";
import type { SendProgress } from "./sector-backlog.ts";

/** Interval at which a waiting barrier looks for new and lost nodes, ms. */
const POLL_MS = 50;

/** An open message from the journal of a lost node, whose clock was `offsetMs` ahead. */
export interface RecoveredMessage {
  readonly message: UnfinishedMessage;
  readonly offsetMs: number;
}

/** Where the messages that wait for an arriving sector are. */
export interface ArrivalSources {
  /** The keys of the other live nodes. */
  nodes(): readonly string[];
  readonly lostJournals: {
    /** Whether there is a lost node whose journal has not been read. */
    hasUnread(): boolean;
    /** Reads the sector's messages from those journals. Never rejects. */
    read(isWanted: () => boolean): Promise<RecoveredMessage[]>;
  };
  /** The barrier stops waiting once this is false. */
  isWanted(): boolean;
}

/** Dependencies of {@link ArrivalBarrier}. */
export interface ArrivalBarrierPorts extends ArrivalSources {
  /** Asks a node to send its messages for the sector. Rejects like a request between nodes. */
  ask(node: string, hasStarted: boolean): Promise<SendProgress>;
  readonly later: Scheduler;
}

/**
 * Collects the messages that have waited for a sector, so that no later message overtakes them. A live node sends its own,
 * however long that takes. The wait for a node otherwise ends only with its lease, and its messages are then read from
 * the copy of its journal. Nothing here rejects.
 */
export class ArrivalBarrier {
  readonly #ports: ArrivalBarrierPorts;
  readonly #asked = new Set<string>();
  /** The nodes that may have further messages. */
  readonly #sending = new Set<string>();
  #recovered: RecoveredMessage[] = [];
  #isAnyFull = false;
  #hasStarted = false;
  #isClosed = false;
  #wake = (): void => {};

  constructor(ports: ArrivalBarrierPorts) {
    this.#ports = ports;
    this.#askNewNodes();
    // Notes the journals that exist before any node answers.
    ports.lostJournals.hasUnread();
  }

  /** Whether every live node has sent its messages. */
  get isComplete(): boolean {
    return this.#sending.size === 0;
  }

  /** Resolves when the sector may start: all messages are here, or a node cannot send more before the start. */
  collect(): Promise<void> {
    return this.#waitUntil(() => this.isComplete || this.#isAnyFull);
  }

  /** Call when the sector has started without all messages. Resolves when the others are here. */
  collectRest(): Promise<void> {
    this.#hasStarted = true;
    return this.#waitUntil(() => this.isComplete);
  }

  /** Returns and forgets the messages that were read from the journals of lost nodes. */
  takeRecovered(): RecoveredMessage[] {
    return this.#recovered.splice(0);
  }

  close(): void {
    this.#isClosed = true;
  }

  readonly #isWanted = (): boolean => !this.#isClosed && this.#ports.isWanted();

  async #waitUntil(isDone: () => boolean): Promise<void> {
    const { lostJournals } = this.#ports;
    while (this.#isWanted()) {
      this.#askNewNodes();
      if (lostJournals.hasUnread()) {
        const messages = await lostJournals.read(this.#isWanted);
        this.#recovered = this.#recovered.concat(messages);
      } else if (isDone()) return;
      else await this.#nextChange();
    }
  }

  #nextChange(): Promise<void> {
    return new Promise((resolve) => {
      const cancel = this.#ports.later(POLL_MS, resolve);
      this.#wake = () => {
        cancel();
        resolve();
      };
    });
  }

  #askNewNodes(): void {
    for (const node of this.#ports.nodes())
      if (!this.#asked.has(node)) void this.#askUntilSent(node);
  }

  async #askUntilSent(node: string): Promise<void> {
    const { ask, nodes } = this.#ports;
    const onError = ({ code }: MeshError): SendProgress =>
      code === "MESH_NODE_SILENT" ? "sending" : "sent";
    this.#asked.add(node);
    this.#sending.add(node);
    while (this.#isWanted() && nodes().includes(node)) {
      const progress = await ask(node, this.#hasStarted).catch(onError);
      if (progress === "sent") break;
      this.#isAnyFull ||= progress === "full";
      this.#wake();
    }
    this.#sending.delete(node);
    this.#wake();
  }
}
