import { pauseOn } from "../../../../base/platform/promises.ts";
import type { RecoveredMessage } from "../gateway/arrival-barrier.ts";
import type { NodeParts } from "../node-parts.ts";
import type { JournalReplicator } from "./journal-replicator.ts";
import type { OrphanedJournals } from "./orphaned-journals.ts";
import { targetsOf } from "./sector-return.ts";

/** Retry delay after a log could not be read, ms. */
const RETRY_MS = 250;
/** Attempts to read a log while the store is up. One unreadable log must not keep every sector from starting. */
const MAX_TRIES = 40;

/** Dependencies of {@link LostMessages}. */
export interface LostMessagesPorts
  extends NodeParts<"bus" | "endpoint" | "leases" | "config" | "later" | "log"> {
  readonly orphans: OrphanedJournals;
  /** The copy of this node's journal; undefined without a data directory. */
  readonly copy: JournalReplicator | undefined;
}

/**
 * Reads the messages that lost nodes had accepted for an arriving sector. The successor of such a node sends them too,
 * but possibly after later calls. The sector's node keeps the first copy of each.
 */
export class LostMessages {
  readonly #ports: LostMessagesPorts;
  readonly #sector: number;
  /** The logs that have been registered at some time since the sector was gained. */
  readonly #seen = new Set<string>();
  /** The logs that need no reading any more. */
  readonly #read = new Set<unknown>();

  constructor(ports: LostMessagesPorts, sector: number) {
    this.#ports = ports;
    this.#sector = sector;
    // The messages of this log come with the sector's states.
    this.#read.add(ports.leases.statesOf(sector));
  }

  /** Whether there is a lost node whose journal has not been read. */
  hasUnread(): boolean {
    return this.#unread().length > 0;
  }

  /** Reads the sector's messages from those journals, for as long as `isWanted`. Never rejects. */
  async read(isWanted: () => boolean): Promise<RecoveredMessage[]> {
    const logs = this.#unread();
    for (const log of logs) this.#read.add(log);
    return (await Promise.all(logs.map((log) => this.#readLog(log, isWanted)))).flat();
  }

  #unread(): string[] {
    const { config, leases, copy, endpoint } = this.#ports;
    if (copy === undefined || endpoint.topology.named === 0) return [];
    const { journals = {}, movedLetters: inherited = [] } = config.current;
    for (const log of Object.keys(journals)) this.#seen.add(log);
    return [...this.#seen].filter((log) => {
      if (this.#read.has(log) || log === copy.name) return false;
      const keeper = journals[log];
      // A successor may have taken the log's messages after it had answered the sector's node.
      if (keeper === undefined) return inherited.includes(log);
      return keeper.isHeir || !(copy.owns(log) || leases.isUp(keeper.node, keeper.incarnation));
    });
  }

  async #readLog(name: string, isWanted: () => boolean): Promise<RecoveredMessage[]> {
    const { orphans, endpoint, bus, later, log } = this.#ports;
    const { topology } = endpoint;
    for (let tries = 1; isWanted(); tries += Number(bus.isStoreUp)) {
      try {
        const { orphan, offsetMs } = await orphans.open(name);
        // The rows differ only after a full stop. The start then waits until the successor has all messages.
        if (orphan.topology?.named !== topology.named) return [];
        if (orphan.topology.sectors !== topology.sectors) return [];
        const messages = orphan.messagesFor(...targetsOf(topology, this.#sector));
        return messages.map((message) => ({ message, offsetMs }));
      } catch (error) {
        if (tries >= MAX_TRIES) {
          log.error(
            { sector: this.#sector + 1, log: name, error: String(error) },
            "a sector starts before the calls in a lost node's journal, which cannot be read",
          );
          break;
        }
        await pauseOn(later, RETRY_MS);
      }
    }
    return [];
  }
}
