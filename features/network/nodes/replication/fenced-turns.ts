import { sectorOf } from "../../../../base/coordination/topology/topology.ts";
import { pauseOn } from "../../../../base/platform/promises.ts";
import type {
  LaterMessage,
  OrphanedJournal,
  UnfinishedMessage,
} from "../../../../storage/journal/orphaned-journal.ts";
import type { NodeEndpoint } from "../gateway/node-endpoint.ts";
import type { NodeParts } from "../node-parts.ts";

/** Interval between checks that the journal records the discarded messages as finished, ms. */
const CHECK_MS = 20;
/** Maximum number of checks. A message still queued in a worker after them is discarded when it reaches main. */
const CHECKS = 5;

/**
 * The position in this node's journal where its copy on the server ended. Other nodes may have continued from there.
 */
export interface Fence {
  /** The journal up to that point. */
  readonly before: OrphanedJournal;
  /**
   * Whether messages that other nodes sent after that point will be resent, because this node acknowledged none of
   * them.
   */
  readonly inboundIsResent: boolean;
  /** The messages that were open at that point and that another node has taken over. */
  readonly inherited: () => readonly UnfinishedMessage[];
}

/** What {@link FencedTurns} needs. */
export interface FencedTurnsPorts
  extends NodeParts<"endpoint" | "leases" | "tail" | "clock" | "later" | "log"> {
  /** Called when the rollback has finished, so that the journal may be copied again. */
  readonly onDone: () => void;
}

/**
 * Rolls back the turns that a node ran in sectors it had already lost, because it was paused or partitioned.
 *
 * The sector's next holder continues from the server's copy of the journal, and repeats every later turn that handled a
 * durable message. A repeated turn may see a different state and send different messages, so its sends cannot be
 * deduplicated against the original ones by id. Instead, the original sends never take effect. No durable send leaves a
 * node before the copy has its turn (`features/network/nodes/gateway/awaiting-journal.ts`), and copying does not resume before
 * this class has discarded those sends.
 */
export class FencedTurns {
  readonly #ports: FencedTurnsPorts;
  /** Sectors whose turns after the fence do not count. */
  readonly #lost = new Set<number>();
  #fence: Fence | undefined;
  #sinceMs = 0;
  #isRunning = false;

  constructor(ports: FencedTurnsPorts) {
    this.#ports = ports;
  }

  /**
   * Whether a rollback is due or running. Until it ends, the journal must not be copied and no sector may start here.
   */
  get isPending(): boolean {
    return this.#fence !== undefined;
  }

  /**
   * Schedules a rollback to `fence`, where the journal's copy ended. If one is already pending, its fence stays,
   * because nothing has been copied since.
   */
  begin(fence: Fence): void {
    if (this.isPending) return;
    this.#fence = fence;
    this.#sinceMs = this.#ports.clock.nowMs();
    this.#ports.leases.renewNow();
  }

  /** This node has stopped the agents of these sectors, and another holder continues without their last turns. */
  lost(sectors: readonly number[]): void {
    for (const sector of sectors) this.#lost.add(sector);
  }

  /** A sector starts on this node again, so its turns are valid. */
  regained(sector: number): void {
    this.#lost.delete(sector);
  }

  /** Called several times per lease. `isSettled`: every sector known to be lost has stopped on this node. */
  poll(isSettled: boolean): void {
    const { leases, clock, tail, log, onDone } = this.#ports;
    const fence = this.#fence;
    if (fence === undefined || this.#isRunning) return;
    // Wait for a lease renewal after the fence. Only that shows that the sectors still running here belong to this
    // node.
    if (!isSettled || leases.renewedMs < this.#sinceMs) {
      // If this takes longer than a lease, let the journal continue without waiting for replication.
      if (clock.nowMs() - this.#sinceMs > leases.longestMs) tail.copied(false);
      return;
    }
    this.#isRunning = true;
    this.#discard(fence).then(
      () => {
        this.#isRunning = false;
        this.#fence = undefined;
        this.#lost.clear();
        onDone();
      },
      (error) => {
        log.error({ error: String(error) }, "could not roll back the turns of lost sectors yet");
        this.#ports.later(leases.longestMs, () => {
          this.#isRunning = false;
        });
      },
    );
  }

  async #discard({ before, inboundIsResent, inherited }: Fence): Promise<void> {
    if (this.#lost.size === 0) return;
    const { endpoint, tail, later, log } = this.#ports;
    const isLost = lostAgents(endpoint, this.#lost);
    tail.copied(false);
    endpoint.discard(inherited().filter(({ target }) => isLost(target)));
    for (let check = 0; check < CHECKS; check++) {
      await endpoint.flushed();
      const open = before.openSince(tail.files);
      endpoint.dropLetters(handledAgain(before, open, isLost, inboundIsResent));
      const discarded = open.filter(
        (message) =>
          isSentAgain(message, isLost, inboundIsResent) ||
          // Also discard a message whose turn has already sent others: on redelivery that turn would skip those sends,
          // although they are discarded here. `SplitBrainRepair` delivers the message again.
          (message.hasSent && isLost(message.target)),
      );
      if (discarded.length === 0) return;
      if (check === 0)
        log.warn({ messages: discarded.length }, "rolled back the turns of lost sectors");
      endpoint.discard(discarded);
      await pauseOn(later, CHECK_MS);
    }
  }
}

/**
 * Returns a test of whether an agent was in one of `sectors`. Spawned children count as lost: they end with their
 * parents.
 */
export function lostAgents(
  { topology }: NodeEndpoint,
  sectors: ReadonlySet<number>,
): (agent: number) => boolean {
  return (agent) => agent >= topology.orchestrator || sectors.has(sectorOf(topology, agent));
}

/** The messages in `later` that another node handles again. A dead letter for one of them here would be a duplicate. */
export function handledAgain(
  before: OrphanedJournal,
  later: readonly LaterMessage[],
  isLost: (agent: number) => boolean,
  inboundIsResent: boolean,
): LaterMessage[] {
  return later.filter((message) => {
    const name = [message.origin as number, message.sequence] as const;
    if (before.isOpen(...name)) return isLost(message.target);
    return !before.isDead(...name) && isSentAgain(message, isLost, inboundIsResent);
  });
}

/** Whether a repeated turn or another node sends this message again, so that this node must not. */
export function isSentAgain(
  { provisional, sender, target }: LaterMessage,
  isLost: (agent: number) => boolean,
  inboundIsResent: boolean,
): boolean {
  if (provisional === "turn") return isLost(sender);
  return provisional === "node" && inboundIsResent && isLost(target);
}
