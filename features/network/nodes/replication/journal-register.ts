import type { JournalKeeper, SharedConfig } from "../../../../base/api/mesh/node-api.ts";
import { backOffMs } from "../../../../base/platform/back-off.ts";
import { pauseOn } from "../../../../base/platform/promises.ts";
import type { NodeParts } from "../node-parts.ts";

/** First and maximum retry delay, ms. */
const BACK_OFF = { firstMs: 500, mostMs: 60_000 };
/** Polling interval while waiting for the lease, ms. */
const POLL_MS = 10;
/**
 * Maximum logs in `SharedConfig.movedLetters`. If a node returns with its disk after more takeovers, both it and its
 * successor list its dead letters.
 */
const MAX_MOVED_LOGS = 256;

type Journals = NonNullable<SharedConfig["journals"]>;

export interface JournalRegisterPorts
  extends NodeParts<"config" | "leases" | "clock" | "later" | "log"> {
  /** Whether a log belongs to this node's journal. */
  readonly owns: (log: string) => boolean;
  /**
   * Closes a log to further entries, and moves its open messages and dead letters into this node's journal. Resolves with false on
   * failure.
   */
  readonly inherit: (log: string) => Promise<boolean>;
}

/**
 * Records which node is responsible for the durable messages in each log. A log is the server's copy of one node's
 * journal, and is registered even if that node holds no sector. The responsible node is the log's writer while it
 * lives, then one successor, then another if the successor is lost too. A log is unregistered once its messages are in
 * another log.
 */
export class JournalRegister {
  readonly #ports: JournalRegisterPorts;
  /** Logs of lost nodes that this node is taking over. */
  readonly #claimed = new Set<string>();
  #retryAtMs = 0;
  #failures = 0;

  constructor(ports: JournalRegisterPorts) {
    this.#ports = ports;
  }

  get #journals(): Journals {
    return this.#ports.config.current.journals ?? {};
  }

  get #self(): Omit<JournalKeeper, "isHeir"> {
    const { name: node, incarnation } = this.#ports.leases;
    return { node, incarnation };
  }

  /** Whether another node is finishing, or has finished, the open messages of a log that this node had registered. */
  isInherited(log: string): boolean {
    return this.#journals[log]?.isHeir !== false;
  }

  /** Whether the shared record shows this node as responsible for the log. */
  has(log: string): boolean {
    return (
      !this.#ports.config.isLost && this.#journals[log]?.incarnation === this.#self.incarnation
    );
  }

  /** Registers a log, replacing this journal's earlier logs. Rejects if that is currently impossible. */
  async enter(log: string): Promise<void> {
    const { leases, clock, later } = this.#ports;
    const endMs = clock.nowMs() + leases.longestMs;
    // Without a valid lease, other nodes would treat the log as a dead node's.
    while (clock.nowMs() >= leases.validUntilMs) {
      if (clock.nowMs() > endMs)
        throw new Error("cannot register this node's journal, because its lease has expired");
      await pauseOn(later, POLL_MS);
    }
    const keeper = { ...this.#self, isHeir: false };
    await this.#change((journals) =>
      this.has(log) ? undefined : { ...this.#withoutLocal(journals), [log]: keeper },
    );
  }

  /** Unregisters this node's log, which must have no open messages. */
  async leave(log: string): Promise<void> {
    await this.#change((journals) => (this.has(log) ? this.#withoutLocal(journals) : undefined));
  }

  #withoutLocal(journals: Journals): Journals {
    const { owns } = this.#ports;
    const kept = Object.entries(journals).filter(([log, { isHeir }]) => isHeir || !owns(log));
    return Object.fromEntries(kept);
  }

  /** Takes over the open messages of the logs that no live node is responsible for. */
  poll(): void {
    const { clock, log, config } = this.#ports;
    if (config.current.frozen !== null || clock.nowMs() < this.#retryAtMs) return;
    for (const name of Object.keys(this.#journals)) {
      if (this.#claimed.has(name) || !this.#shouldInherit(name)) continue;
      this.#claimed.add(name);
      this.#inherit(name)
        .catch((error) => {
          this.#retryAtMs = clock.nowMs() + backOffMs(BACK_OFF, ++this.#failures);
          log.warn(
            { log: name, error: String(error) },
            "could not take over a lost node's journal yet",
          );
        })
        .finally(() => this.#claimed.delete(name));
    }
  }

  #shouldInherit(log: string): boolean {
    const keeper = this.#journals[log];
    if (keeper === undefined) return false;
    return this.has(log)
      ? keeper.isHeir
      : !this.#ports.leases.isUp(keeper.node, keeper.incarnation);
  }

  async #inherit(log: string): Promise<void> {
    const keeper = { ...this.#self, isHeir: true };
    await this.#ports.config.change(({ journals, movedLetters = [] }) => {
      if (!this.#shouldInherit(log) || this.has(log)) return undefined;
      return {
        journals: { ...journals, [log]: keeper },
        movedLetters: [...new Set([...movedLetters, log])].slice(-MAX_MOVED_LOGS),
      };
    });
    if (!this.has(log)) return;
    const isTaken = await this.#ports.inherit(log);
    // On failure, mark the log as unowned again.
    const left = isTaken ? {} : { [log]: { ...keeper, incarnation: "" } };
    await this.#change(({ [log]: _, ...others }) =>
      this.has(log) ? { ...others, ...left } : undefined,
    );
    if (!isTaken) throw new Error("this node's journal cannot be written");
    this.#failures = 0;
  }

  async #change(change: (journals: Journals) => Journals | undefined): Promise<void> {
    await this.#ports.config.change(({ journals: before = {} }) => {
      const journals = change(before);
      return journals && { journals };
    });
  }
}
