import { sectorOf } from "../../../coordination/topology/topology.ts";
import { pauseOn } from "../../../platform/promises.ts";
import type {
  LaterMessage,
  OrphanedJournal,
  UnfinishedMessage,
} from "../../../storage/journal/orphaned-journal.ts";
import type { NodeEndpoint } from "../gateway/node-endpoint.ts";
import type { NodeParts } from "../node-parts.ts";

/** Between two checks that the discarded messages have ended in the journal, ms. */
const CHECK_MS = 20;
/** Maximum number of checks. A message still queued in a worker after them is discarded when it reaches main. */
const CHECKS = 5;

/** The point in this node's journal from which other nodes may have continued. */
export interface Fence {
  /** The journal up to that point. */
  readonly before: OrphanedJournal;
  /** Whether the senders of later messages from other nodes still have them: none was acknowledged. */
  readonly inboundIsResent: boolean;
  /** The messages of `before` that another node has taken over. */
  readonly inherited: () => readonly UnfinishedMessage[];
}

/** What {@link FencedTurns} needs. */
export interface FencedTurnsPorts
  extends NodeParts<"endpoint" | "leases" | "tail" | "clock" | "later" | "log"> {
  /** The rollback is over, and the journal may be copied again. */
  readonly onDone: () => void;
}

/**
 * Rolls back the turns that a node ran in sectors it had already lost, because it was paused or partitioned.
 *
 * The sector's next holder continues from the server's copy of the journal and repeats every later turn of a durable
 * message. The repeated turn finds another state and may send something else, so its sends cannot be matched with the
 * first ones by id. Instead the first ones never take effect: no durable send leaves a node before the copy has its
 * turn (`network/nodes/gateway/awaiting-journal.ts`), and the copy does not resume before this class has discarded them.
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

  /** While true, the journal must not be copied and no sector may begin. */
  get isPending(): boolean {
    return this.#fence !== undefined;
  }

  /** The copy has ended at `fence`. Of several fences the first counts: nothing was copied between them. */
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
    // Only a renewal after the fence shows that the sectors which still run here are this node's.
    if (!isSettled || leases.renewedMs < this.#sinceMs) {
      // Treat it like an unresponsive server: the journal must not wait for replication indefinitely.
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
          // Its next turn would skip the sends that are discarded here. `SplitBrainRepair` delivers it again.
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

/** Whether an agent was in one of these sectors. Spawned children count as lost: they end with their parents. */
export function lostAgents(
  { topology }: NodeEndpoint,
  sectors: ReadonlySet<number>,
): (agent: number) => boolean {
  return (agent) => agent >= topology.orchestrator || sectors.has(sectorOf(topology, agent));
}

/** Those of the `later` messages that another node handles again, so that their dead letters here would be repeats. */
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
